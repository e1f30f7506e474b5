//! Decides what an annotation that is not understood does to its Ingress: nothing, or it closes it, because the annotation may have been
//! meant to keep somebody out. That holds for annotations of other ingress controllers too, which a manifest may still carry.

use super::snippet;

/// Parts of names that indicate a guard, in any controller's annotations and in misspelt ones.
const GUARD_WORDS: [&str; 26] = [
    "access-control",
    "allow",
    "app-protect",
    "auth",
    "black",
    "block",
    "cidr",
    "client-ca",
    "config-backend",
    "csrf",
    "deny",
    "filter",
    "jwt",
    "middleware",
    "modsecurity",
    "oidc",
    "owasp",
    "plugin",
    "policies",
    "security-group",
    "source-range",
    "ssl-verify",
    "tls.options",
    "verify-ca",
    "waf",
    "white",
];
/// Names with such a word that only refine a guard which another annotation asks for, or relax one.
const NOT_GUARDS: [&str; 11] = [
    "allow-http",
    "auth-always-set-cookie",
    "auth-request-redirect",
    "auth-signin",
    "auth-tls-error-page",
    "auth-tls-pass-certificate-to-upstream",
    "auth-tls-verify-depth",
    "limit-allowlist",
    "limit-whitelist",
    "modsecurity-transaction-id",
    "proxy-ssl-verify-depth",
];
/// Annotations of ingress-nginx that keep requests from the pod, or confine them to some of its paths.
const CONFINING: [&str; 8] = [
    "force-ssl-redirect",
    "global-rate-limit",
    "limit-connections",
    "limit-rpm",
    "limit-rps",
    "permanent-redirect",
    "rewrite-target",
    "temporal-redirect",
];
/// Parts of the prefixes of other controllers' annotations.
const CONTROLLERS: [&str; 11] =
    ["apisix", "citrix", "contour", "haproxy", "higress", "ingress", "konghq", "nginx", "traefik", "tyk", "zalando"];
const SWITCHED_OFF: [&str; 5] = ["", "0", "false", "none", "off"];

/// What an annotation that is not understood closes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    /// The paths of its Ingress.
    Ingress,
    /// All paths of its hosts, as ingress-nginx applies it to the whole server.
    Hosts,
}

/// For an annotation of ingress-nginx, given without its prefix, that is unknown or has a bad value.
pub(super) fn of_nginx(name: &str, value: &str) -> Option<Scope> {
    let closes = if name.contains("snippet") {
        snippet::first_unknown(value).is_some()
    } else if CONFINING.contains(&name) {
        !value.is_empty()
    } else {
        // A bad value of a guard is a mistake even if it is empty: a template may have failed to fill it in.
        let is_off = name.starts_with("enable-") || name.ends_with("-verify");
        has_guard_word(name) && !(is_off && is_switched_off(value))
    };
    let is_for_hosts = name.starts_with("server-snippet") || name.starts_with("auth-tls-");
    closes.then_some(if is_for_hosts { Scope::Hosts } else { Scope::Ingress })
}

/// For any other annotation.
pub(super) fn of_other_controller(key: &str, value: &str) -> Option<Scope> {
    let (prefix, name) = key.split_once('/')?;
    // Their redirects and rewrites often stand beside those for ingress-nginx, and say the same.
    let is_of_controller = CONTROLLERS.iter().any(|controller| prefix.contains(controller));
    if !is_of_controller || is_switched_off(value) || CONFINING.contains(&name) {
        return None;
    }
    let is_policy = prefix.contains("pomerium") && name == "policy";
    of_nginx(name, value).or(is_policy.then_some(Scope::Ingress))
}

fn has_guard_word(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    GUARD_WORDS.iter().any(|word| name.contains(word)) && !name.contains("cors") && !NOT_GUARDS.contains(&&*name)
}

fn is_switched_off(value: &str) -> bool {
    SWITCHED_OFF.iter().any(|off| value.eq_ignore_ascii_case(off))
}
