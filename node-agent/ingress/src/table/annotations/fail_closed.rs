//! Decides whether an unsupported annotation is ignored or makes its Ingress fail closed, because it may be meant to
//! restrict access. This also covers annotations of other ingress controllers that a manifest may still carry.

use super::snippet;

/// Substrings of annotation names that indicate access control, for any controller and in misspelt names.
const ACCESS_CONTROL_WORDS: [&str; 26] = [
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
/// Names that contain such a substring but only refine or relax access control that another annotation enables.
const NOT_ACCESS_CONTROL: [&str; 11] = [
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
/// Annotations of ingress-nginx that keep requests from reaching the pod, or confine them to some of its paths.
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
/// Substrings of the annotation prefixes of other controllers.
const CONTROLLERS: [&str; 12] = [
    "apisix", "citrix", "contour", "haproxy", "higress", "ingress", "konghq", "nginx", "ngrok", "traefik", "tyk",
    "zalando",
];
/// Substrings of annotation names with which other controllers serve only some networks or requests.
const EXPOSURE_WORDS: [&str; 12] = [
    "conditions.",
    "headers.",
    "http-header-match",
    "internal",
    "mtls",
    "predicate",
    "private",
    "restrict",
    "route-acl",
    "skipper-routes",
    "ssl-profile",
    "traffic-policy",
];
/// Values that select a private load balancer or listener.
const PRIVATE_VALUES: [&str; 4] = ["cluster-local", "internal", "intranet", "private"];
/// Common names of Traefik's entry points on the public ports 80 and 443.
const PUBLIC_ENTRY_POINTS: [&str; 7] = ["external", "http", "https", "public", "web", "web-secure", "websecure"];
const DISABLED_VALUES: [&str; 5] = ["", "0", "false", "none", "off"];

/// What fails closed because of an unsupported annotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FailClosedScope {
    /// The paths of its Ingress.
    Ingress,
    /// All paths of its hosts, because ingress-nginx applies the annotation to the whole server.
    Hosts,
}

/// Returns what fails closed for an unknown or invalid ingress-nginx annotation. `name` has no prefix.
pub(super) fn scope_for_nginx(name: &str, value: &str) -> Option<FailClosedScope> {
    let fails_closed = if name.contains("snippet") {
        snippet::first_unknown(value).is_some()
    } else if CONFINING.contains(&name) {
        !value.is_empty()
    } else {
        // An invalid access control value is an error even if it is empty: a template may have failed to fill it in.
        let is_toggle = name.starts_with("enable-") || name.ends_with("-verify");
        suggests_access_control(name) && !(is_toggle && is_disabled(value))
    };
    let is_for_hosts = name.starts_with("server-snippet") || name.starts_with("auth-tls-");
    fails_closed.then_some(if is_for_hosts { FailClosedScope::Hosts } else { FailClosedScope::Ingress })
}

/// Returns what fails closed for an annotation of another controller.
pub(super) fn scope_for_other_controller(key: &str, value: &str) -> Option<FailClosedScope> {
    let (prefix, name) = key.split_once('/')?;
    // Their redirects and rewrites often accompany equivalent ingress-nginx annotations.
    let is_controller_prefix = CONTROLLERS.iter().any(|controller| prefix.contains(controller));
    if !is_controller_prefix || is_disabled(value) || CONFINING.contains(&name) {
        return None;
    }
    let is_policy = prefix.contains("pomerium") && name == "policy";
    scope_for_nginx(name, value).or((is_policy || limits_exposure(name, value)).then_some(FailClosedScope::Ingress))
}

/// Whether another controller would serve the Ingress only to some networks, or only for some requests.
fn limits_exposure(name: &str, value: &str) -> bool {
    let value = value.to_ascii_lowercase();
    if name.ends_with("entrypoints") || name.ends_with("entry-points") {
        return !value.split(',').any(|entry_point| PUBLIC_ENTRY_POINTS.contains(&entry_point.trim()));
    }
    EXPOSURE_WORDS.iter().any(|word| name.contains(word))
        || name == "methods"
        || (name.starts_with("actions.") && value.contains("fixed-response"))
        || PRIVATE_VALUES.contains(&value.as_str())
}

fn suggests_access_control(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ACCESS_CONTROL_WORDS.iter().any(|word| name.contains(word))
        && !name.contains("cors")
        && !NOT_ACCESS_CONTROL.contains(&&*name)
}

fn is_disabled(value: &str) -> bool {
    DISABLED_VALUES.iter().any(|disabled| value.eq_ignore_ascii_case(disabled))
}
