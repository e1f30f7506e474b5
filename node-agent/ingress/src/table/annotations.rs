//! What an Ingress asks for by annotations: those of ingress-nginx, which most manifests have.
//!
//! Each is acted on, or told of. One that would keep people out (a login, addresses that are refused) and is not understood here closes its
//! Ingress: served without it, the Ingress would let in whom its author keeps out.

mod affinity;
mod canary;
mod cors;
mod external_auth;
mod guards;
mod login;
mod rate_limits;
mod redirects;
mod snippet;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use http::uri::Authority;
use ipnetwork::IpNetwork;
use xebec_api::StringMap;

use super::backends::Protocol;
use super::filters::Filters;
use super::rewrite::Rewrite;
use super::values::{ValueError, boolean, names, protocol, ranges, seconds, size};
pub use affinity::Affinity;
use canary::CanaryOptions;
use cors::CorsOptions;
pub use external_auth::ExternalAuth;
use guards::Scope;
pub use login::Login;
pub(crate) use rate_limits::Rate;
use rate_limits::RateLimits;
pub use redirects::Redirects;

pub(super) const FAMILY: &str = "nginx.ingress.kubernetes.io/";
/// How nginx buffers. Here nothing is buffered, so there is nothing to set.
const OF_BUFFERS: [&str; 8] = [
    "client-body-buffer-size",
    "proxy-buffer-size",
    "proxy-buffering",
    "proxy-buffers-number",
    "proxy-busy-buffers-size",
    "proxy-http-version",
    "proxy-max-temp-file-size",
    "proxy-request-buffering",
];

/// What an Ingress' annotations ask for. Times are those of ingress-nginx where they say nothing.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// Over HTTP, a host with a certificate is sent to HTTPS.
    pub ssl_redirect: bool,
    /// One without is, too.
    pub force_ssl_redirect: bool,
    /// Bytes of a request's body; absent: as many as there are.
    pub largest_body: Option<u64>,
    /// For a connection to a pod.
    pub connect_timeout: Duration,
    /// For a pod to take more of a request.
    pub send_timeout: Duration,
    /// For a pod to say more of its answer.
    pub read_timeout: Duration,
    /// Who may ask; absent: everybody.
    pub sources: Option<Vec<IpNetwork>>,
    /// Nobody may ask: the Ingress wants a protection that is not there.
    pub is_closed: bool,
    /// That protection is for whole hosts, so the other Ingresses of its hosts are closed too.
    pub(super) closes_hosts: bool,
    /// Who is let in by a password.
    pub login: Login,
    /// Who is let in by another service.
    pub external_auth: ExternalAuth,
    /// Where clients are sent instead.
    pub redirects: Redirects,
    /// Who stays with a pod.
    pub affinity: Affinity,
    pub(crate) rate_limits: RateLimits,
    pub(super) protocol: Option<Protocol>,
    pub(super) rewrite: Option<Rewrite>,
    pub(super) use_regex: bool,
    pub(super) cors: CorsOptions,
    /// The host that pods are asked for.
    pub(super) upstream_host: Option<String>,
    pub(super) canary: CanaryOptions,
    /// More names of its first host.
    pub(super) aliases: Vec<String>,
    /// Who asks for a host with `www.` is sent to the one without, or the other way round.
    pub(super) has_www: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            ssl_redirect: true,
            force_ssl_redirect: false,
            largest_body: None,
            connect_timeout: Duration::from_secs(5),
            send_timeout: Duration::from_secs(60),
            read_timeout: Duration::from_secs(60),
            sources: None,
            is_closed: false,
            closes_hosts: false,
            rate_limits: RateLimits::default(),
            protocol: None,
            rewrite: None,
            use_regex: false,
            login: Login::default(),
            external_auth: ExternalAuth::default(),
            redirects: Redirects::default(),
            affinity: Affinity::default(),
            cors: CorsOptions::default(),
            upstream_host: None,
            canary: CanaryOptions::default(),
            aliases: Vec::new(),
            has_www: false,
        }
    }
}

impl Options {
    /// Whether a client may ask.
    pub fn lets_in(&self, client: IpAddr) -> bool {
        let client = client.to_canonical();
        self.sources.as_ref().is_none_or(|sources| sources.iter().any(|range| range.contains(client)))
    }

    /// Whether some clients are kept out.
    pub(super) fn is_guarded(&self) -> bool {
        self.is_closed || self.sources.is_some() || self.login.is_wanted || self.external_auth.is_wanted()
    }

    /// Whether these keep out somebody whom `other` lets in.
    pub(super) fn has_guard_beyond(&self, other: &Options) -> bool {
        !other.is_closed
            && (self.is_closed
                || (self.sources.is_some() && other.sources.is_none())
                || (self.login.is_wanted && !other.login.is_wanted)
                || (self.external_auth.is_wanted() && !other.external_auth.is_wanted()))
    }

    /// The same, but nobody is let in.
    pub(super) fn closed(&self) -> Arc<Options> {
        Arc::new(Options { is_closed: true, ..self.clone() })
    }

    /// Whether a rule with this path makes all paths of its host regular expressions.
    pub(super) fn uses_regex_for(&self, path: &str) -> bool {
        self.use_regex || self.rewrite.as_ref().is_some_and(|rewrite| !rewrite.is_idle(path))
    }

    /// What is changed on the way.
    pub(super) fn filters(&self) -> Option<Arc<Filters>> {
        let filters = Filters { cors: self.cors.policy(), host: self.upstream_host.clone(), ..Filters::default() };
        (filters.cors.is_some() || filters.host.is_some()).then(|| Arc::new(filters))
    }
}

/// What the annotations ask for, and what is wrong with them: a word and a sentence for each.
pub(super) fn read(annotations: &StringMap) -> (Options, Vec<(&'static str, String)>) {
    let (mut options, mut problems) = (Options::default(), Vec::new());
    let mut may_use_regex = false;
    for (key, value) in annotations.iter() {
        let value = value.trim();
        let (wrong, closes) = match key.strip_prefix(FAMILY) {
            Some(name) => {
                let Err(wrong) = set(&mut options, name, value) else { continue };
                may_use_regex |= name == "use-regex" || name == "rewrite-target";
                (wrong, guards::of_nginx(name, value))
            }
            None if has_nginx_twin(annotations, key) => continue,
            None => {
                let Some(scope) = guards::of_other_controller(key, value) else { continue };
                (ValueError::Unknown, Some(scope))
            }
        };
        options.is_closed |= closes.is_some();
        options.closes_hosts |= closes == Some(Scope::Hosts);
        problems.push(problem(key, value, &wrong, closes));
    }
    // Taken literally, a guarded pattern would match nothing, and its requests would go to another rule.
    options.use_regex |= may_use_regex && options.is_guarded();
    (options, problems)
}

/// Charts often repeat an annotation with the prefixes of several controllers.
fn has_nginx_twin(annotations: &StringMap, key: &str) -> bool {
    key.split_once('/').is_some_and(|(_, name)| annotations.get(&format!("{FAMILY}{name}")) == annotations.get(key))
}

fn problem(key: &str, value: &str, wrong: &ValueError, closes: Option<Scope>) -> (&'static str, String) {
    let effect = match closes {
        Some(Scope::Ingress) => "its Ingress is closed, since it would let in too many without it",
        Some(Scope::Hosts) => "the hosts of its Ingress are closed, since they would let in too many without it",
        None if key.ends_with("/cors-allow-origin") => "what is no site is left out",
        None => "it is ignored",
    };
    let directive = key.contains("snippet").then(|| snippet::first_unknown(value)).flatten();
    let detail = directive.map(|name| format!(" (it has {name:.64})")).unwrap_or_default();
    match wrong {
        ValueError::Unknown => ("UnknownAnnotation", format!("{key} is not understood{detail}: {effect}")),
        ValueError::Value(expected) => ("BadAnnotation", format!("{key} must be {expected}: {effect}")),
    }
}

fn set(options: &mut Options, name: &str, value: &str) -> Result<(), ValueError> {
    match name {
        "ssl-redirect" => options.ssl_redirect = boolean(value)?,
        "force-ssl-redirect" => options.force_ssl_redirect = boolean(value)?,
        "use-regex" => options.use_regex = boolean(value)?,
        "rewrite-target" => {
            let rewrite = Rewrite::parse(value);
            options.rewrite =
                Some(rewrite.ok_or(ValueError::Value("a path, with $1 to $9 for the groups of the rule's path"))?);
        }
        "proxy-body-size" => options.largest_body = size(value)?,
        "proxy-connect-timeout" => options.connect_timeout = seconds(value)?,
        "proxy-send-timeout" => options.send_timeout = seconds(value)?,
        "proxy-read-timeout" => options.read_timeout = seconds(value)?,
        "backend-protocol" => options.protocol = protocol(value)?,
        "whitelist-source-range" | "allowlist-source-range" => options.sources = Some(ranges(value)?),
        "upstream-vhost" => options.upstream_host = Some(host(value)?),
        "server-alias" => options.aliases = names(value)?,
        "from-to-www-redirect" => options.has_www = boolean(value)?,
        // They say that there is no protection.
        "enable-global-auth" | "enable-modsecurity" if !boolean(value)? => {}
        "auth-tls-verify-client" if value == "off" => {}
        name if OF_BUFFERS.contains(&name) => {}
        "auth-type" | "auth-secret" | "auth-secret-type" | "auth-realm" => options.login.set(name, value)?,
        name if name.starts_with("auth-") => options.external_auth.set(name, value)?,
        name if name.starts_with("limit-") => options.rate_limits.set(name, value)?,
        name if name.starts_with("canary") => options.canary.set(name, value)?,
        name if name.starts_with("affinity") || name.starts_with("session-cookie") => {
            options.affinity.set(name, value)?
        }
        name if name.contains("cors") => options.cors.set(name, value)?,
        name => options.redirects.set(name, value)?,
    }
    Ok(())
}

fn host(value: &str) -> Result<String, ValueError> {
    let is_host = value.parse::<Authority>().is_ok_and(|host| !host.as_str().contains(['@', '$']));
    is_host.then(|| value.to_owned()).ok_or(ValueError::Value("a host, without variables"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(annotations: &[(&str, &str)]) -> (Options, Vec<(&'static str, String)>) {
        read(&annotations.iter().map(|(name, value)| (format!("{FAMILY}{name}"), (*value).to_owned())).collect())
    }

    fn check(name: &str, value: &str, change: impl FnOnce(&mut Options)) {
        let mut expected = Options::default();
        change(&mut expected);
        assert_eq!(options(&[(name, value)]), (expected, vec![]), "{name}: {value}");
    }

    #[test]
    fn each_annotation_sets_what_it_says() {
        check("ssl-redirect", "false", |options| options.ssl_redirect = false);
        check("force-ssl-redirect", "true", |options| options.force_ssl_redirect = true);
        check("use-regex", "true", |options| options.use_regex = true);
        check("rewrite-target", "/$1", |options| options.rewrite = Rewrite::parse("/$1"));
        check("proxy-body-size", "8m", |options| options.largest_body = Some(8 << 20));
        check("proxy-body-size", "100", |options| options.largest_body = Some(100));
        check("proxy-body-size", "0", |_| {});
        check("proxy-connect-timeout", "1", |options| options.connect_timeout = Duration::from_secs(1));
        check("proxy-read-timeout", "3600", |options| options.read_timeout = Duration::from_secs(3600));
        check("proxy-send-timeout", "3600", |options| options.send_timeout = Duration::from_secs(3600));
        check("backend-protocol", "GRPC", |options| options.protocol = Some(Protocol::H2c));
        check("backend-protocol", "HTTP", |_| {});
        check("proxy-buffering", "off", |_| {});
        check("canary", "false", |_| {});
        check("canary", "true", |options| options.canary.is_canary = true);
        check("upstream-vhost", "b.example:80", |options| options.upstream_host = Some("b.example:80".to_owned()));
        check("server-alias", "B.example, *.c.example", |options| {
            options.aliases = ["b.example", "*.c.example"].map(str::to_owned).to_vec();
        });
        check("from-to-www-redirect", "true", |options| options.has_www = true);
        check("enable-global-auth", "false", |_| {});
        check("enable-modsecurity", "false", |_| {});
        check("auth-tls-verify-client", "off", |_| {});
    }

    #[test]
    fn who_may_ask_is_said_by_ranges() {
        let (options, problems) = options(&[("whitelist-source-range", "10.0.0.0/8, 192.0.2.7")]);
        assert_eq!(problems, []);
        let lets_in = |address: &str| options.lets_in(address.parse().unwrap());
        assert_eq!(
            ["10.1.2.3", "::ffff:10.1.2.3", "192.0.2.7", "192.0.2.8", "::1"].map(lets_in),
            [true, true, true, false, false]
        );
        assert!(Options::default().lets_in("192.0.2.8".parse().unwrap()));
    }

    #[test]
    fn what_is_not_understood_is_told() {
        let (options, problems) =
            options(&[("mirror-target", "x"), ("proxy-body-size", "much"), ("proxy-read-timeout", "0")]);
        assert_eq!(options, Options::default());
        let expected = [
            ("UnknownAnnotation", "nginx.ingress.kubernetes.io/mirror-target is not understood: it is ignored"),
            ("BadAnnotation", "nginx.ingress.kubernetes.io/proxy-body-size must be a size such as 8m: it is ignored"),
            (
                "BadAnnotation",
                "nginx.ingress.kubernetes.io/proxy-read-timeout must be a number of seconds: it is ignored",
            ),
        ];
        assert_eq!(problems, expected.map(|(reason, message)| (reason, message.to_owned())));
    }

    #[test]
    fn a_protection_that_is_not_there_closes_the_door() {
        for (name, value) in [
            ("auth-url", "login.example"),
            ("auth-type", "digest"),
            ("auth-tls-secret", "shop/clients"),
            ("enable-modsecurity", "true"),
            ("whitelist-source-range", "office"),
            ("whitelist-source-range", ""),
            ("whitelist-source-ranges", "10.0.0.0/8"),
            ("denylist-source-range", "10.0.0.0/8"),
            ("auth-response-headers", "X User"),
            ("auth-proxy-set-headers", "shop/headers"),
            ("auth-tls-match-cn", "CN=jane"),
            ("enable-owasp-core-rules", "true"),
            ("modsecurity-snippet", "SecRuleEngine On"),
            ("proxy-ssl-verify", "on"),
            ("limit-rps", "ten"),
            ("global-rate-limit", "100"),
            ("force-ssl-redirect", "yes"),
            ("permanent-redirect", "https://b.example/$1"),
            ("rewrite-target", "/public?page=$1"),
            ("server-snippet", "location /private { internal; }"),
            ("configuration-snippet", "if ($uri ~ ^/private) { return  403; }"),
            ("server-snippet", "location /metrics { deny all; }"),
            ("configuration-snippet", "if ($http_x_key != 'k') { return 403; }"),
        ] {
            let (options, problems) = options(&[(name, value)]);
            assert!(options.is_closed && problems.len() == 1, "{name}");
        }
        for (name, value) in [
            ("configuration-snippet", "add_header X-Frame-Options deny;"),
            ("enable-owasp-core-rules", "false"),
            ("proxy-ssl-verify", "off"),
            ("cors-allow-credentials", "maybe"),
            ("auth-signin", "/login"),
        ] {
            assert!(!options(&[(name, value)]).0.is_closed, "{name}");
        }
    }

    #[test]
    fn guards_of_other_controllers_close_the_ingress() {
        for (key, value, expected) in [
            ("traefik.ingress.kubernetes.io/router.middlewares", "shop-login@kubernetescrd", true),
            ("ingress.kubernetes.io/whitelist-source-range", "10.0.0.0/8", true),
            ("haproxy.org/allow-list", "10.0.0.0/8", true),
            ("nginx.org/location-snippets", "deny all;", true),
            ("konghq.com/plugins", "key-auth", true),
            ("alb.ingress.kubernetes.io/auth-type", "oidc", true),
            ("alb.ingress.kubernetes.io/auth-type", "none", false),
            ("traefik.ingress.kubernetes.io/router.entrypoints", "websecure", false),
            ("example.org/author", "jane", false),
        ] {
            let (options, problems) = read(&StringMap::from([(key.to_owned(), value.to_owned())]));
            assert_eq!((options.is_closed, problems.len()), (expected, usize::from(expected)), "{key}");
        }
    }
}
