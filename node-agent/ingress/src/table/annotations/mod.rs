//! Parses the ingress-nginx annotations of an Ingress, which most manifests use.
//!
//! Each annotation is either applied or reported. An unsupported annotation that restricts access (authentication,
//! denied addresses) makes its Ingress fail closed, because serving without it would admit clients that its author
//! wants to exclude.

mod affinity;
mod basic_auth;
mod canary;
mod cors;
mod error_pages;
mod external_auth;
mod fail_closed;
mod hashing;
mod rate_limits;
mod redirects;
mod snippet;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

pub use affinity::Affinity;
pub use basic_auth::BasicAuth;
use canary::CanaryOptions;
pub(super) use canary::cookie;
use cors::CorsOptions;
use error_pages::ErrorPages;
pub use external_auth::ExternalAuth;
use fail_closed::FailClosedScope;
use hashing::Hashing;
use http::uri::Authority;
use ipnetwork::IpNetwork;
pub(crate) use rate_limits::Rate;
use rate_limits::RateLimits;
pub use redirects::Redirects;
use xebec_model::StringMap;

use super::backends::Protocol;
use super::filters::Filters;
use super::rewrite::Rewrite;
use super::template::Template;
use super::values::{ValueError, boolean, host_names, protocol, ranges, seconds, size};

pub(super) const NGINX_PREFIX: &str = "nginx.ingress.kubernetes.io/";
/// Annotations for nginx's buffering. They are accepted and ignored, because this proxy does not buffer.
const BUFFER_ANNOTATIONS: [&str; 8] = [
    "client-body-buffer-size",
    "proxy-buffer-size",
    "proxy-buffering",
    "proxy-buffers-number",
    "proxy-busy-buffers-size",
    "proxy-http-version",
    "proxy-max-temp-file-size",
    "proxy-request-buffering",
];

/// The options set by the annotations of an Ingress. Timeouts default to those of ingress-nginx.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// Redirect HTTP to HTTPS for hosts that have a certificate.
    pub ssl_redirect: bool,
    /// Redirect HTTP to HTTPS even without a certificate.
    pub force_ssl_redirect: bool,
    /// Maximum request body size in bytes; `None` is unlimited.
    pub largest_body: Option<u64>,
    /// Timeout for connecting to a pod.
    pub connect_timeout: Duration,
    /// Timeout for a pod to read more of the request.
    pub send_timeout: Duration,
    /// Timeout for a pod to send more of the response.
    pub read_timeout: Duration,
    /// Allowed client address ranges; `None` allows all.
    pub sources: Option<Vec<IpNetwork>>,
    /// Reject all requests, because the Ingress requires access control that is not available.
    pub is_closed: bool,
    /// That access control applies to whole hosts, so other Ingresses with the same hosts also fail closed.
    pub(super) hosts_fail_closed: bool,
    /// Basic authentication.
    pub login: BasicAuth,
    /// Authentication by an external service.
    pub external_auth: ExternalAuth,
    pub redirects: Redirects,
    /// Session affinity.
    pub affinity: Affinity,
    pub(super) hashing: Hashing,
    pub(crate) error_pages: ErrorPages,
    /// Pass the TLS connections for the hosts to the pods, without terminating them.
    pub(super) ssl_passthrough: bool,
    pub(crate) rate_limits: RateLimits,
    pub(super) protocol: Option<Protocol>,
    pub(super) rewrite: Option<Rewrite>,
    pub(super) use_regex: bool,
    pub(super) cors: CorsOptions,
    /// The host sent to pods (`upstream-vhost`).
    pub(super) upstream_host: Option<String>,
    /// Set instead of `upstream_host` if that has variables.
    pub(super) upstream_host_template: Option<Template>,
    /// The `X-Forwarded-Prefix` header of rewritten requests.
    pub(super) forwarded_prefix: Option<Template>,
    pub(super) canary: CanaryOptions,
    /// Additional names for the first host.
    pub(super) aliases: Vec<String>,
    /// Redirect from the host with `www.` to the host without it, or vice versa.
    pub(super) www_redirect: bool,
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
            hosts_fail_closed: false,
            hashing: Hashing::default(),
            error_pages: ErrorPages::default(),
            ssl_passthrough: false,
            rate_limits: RateLimits::default(),
            protocol: None,
            rewrite: None,
            use_regex: false,
            login: BasicAuth::default(),
            external_auth: ExternalAuth::default(),
            redirects: Redirects::default(),
            affinity: Affinity::default(),
            cors: CorsOptions::default(),
            upstream_host: None,
            upstream_host_template: None,
            forwarded_prefix: None,
            canary: CanaryOptions::default(),
            aliases: Vec::new(),
            www_redirect: false,
        }
    }
}

impl Options {
    /// Whether the client address is allowed.
    pub fn allows(&self, client: IpAddr) -> bool {
        let client = client.to_canonical();
        self.sources.as_ref().is_none_or(|allowed_ranges| allowed_ranges.iter().any(|range| range.contains(client)))
    }

    /// Whether access is restricted.
    pub(super) fn is_restricted(&self) -> bool {
        self.is_closed || self.sources.is_some() || self.login.is_wanted || self.external_auth.is_enabled()
    }

    /// Whether these options have an access restriction that `other` lacks.
    pub(super) fn is_more_restricted_than(&self, other: &Options) -> bool {
        !other.is_closed
            && (self.is_closed
                || (self.sources.is_some() && other.sources.is_none())
                || (self.login.is_wanted && !other.login.is_wanted)
                || (self.external_auth.is_enabled() && !other.external_auth.is_enabled()))
    }

    pub(super) fn is_sticky(&self) -> bool {
        self.affinity.is_enabled || self.hashing.key.is_some()
    }

    /// Returns a copy that rejects all requests.
    pub(super) fn failing_closed(&self) -> Arc<Options> {
        Arc::new(Options { is_closed: true, ..self.clone() })
    }

    /// Returns a copy for the path of an ACME challenge, which a CA requests over HTTP and without credentials.
    pub(super) fn for_acme_challenge(&self) -> Arc<Options> {
        Arc::new(Options {
            ssl_redirect: false,
            force_ssl_redirect: false,
            login: BasicAuth::default(),
            external_auth: ExternalAuth::default(),
            ..self.clone()
        })
    }

    /// Whether a rule with this path makes all paths of its host regular expressions.
    pub(super) fn uses_regex_for(&self, path: &str) -> bool {
        self.use_regex || self.rewrite.as_ref().is_some_and(|rewrite| !rewrite.is_noop(path))
    }

    /// Returns the filters (CORS, upstream host) that the options imply.
    pub(super) fn filters(&self) -> Option<Arc<Filters>> {
        let filters = Filters { cors: self.cors.policy(), host: self.upstream_host.clone(), ..Filters::default() };
        (filters.cors.is_some() || filters.host.is_some()).then(|| Arc::new(filters))
    }
}

/// Parses annotations. Returns the options, and an event reason and message for each problem.
pub(super) fn read(annotations: &StringMap) -> (Options, Vec<(&'static str, String)>) {
    let (mut options, mut problems) = (Options::default(), Vec::new());
    let mut may_use_regex = false;
    for (key, value) in annotations.iter() {
        let value = value.trim();
        let (error, closed_scope) = match key.strip_prefix(NGINX_PREFIX) {
            Some(name) => {
                let Err(error) = set(&mut options, name, value) else { continue };
                may_use_regex |= name == "use-regex" || name == "rewrite-target";
                (error, fail_closed::scope_for_nginx(name, value))
            }
            None if has_nginx_equivalent(annotations, key) => continue,
            None => {
                let Some(scope) = fail_closed::scope_for_other_controller(key, value) else { continue };
                (ValueError::Unknown, Some(scope))
            }
        };
        options.is_closed |= closed_scope.is_some();
        options.hosts_fail_closed |= closed_scope == Some(FailClosedScope::Hosts);
        problems.push(problem(key, value, &error, closed_scope));
    }
    // Matched literally, an access-restricted pattern would match nothing, and its requests would fall through to
    // another rule.
    options.use_regex |= may_use_regex && options.is_restricted();
    if options.forwarded_prefix.is_some() && options.rewrite.is_none() {
        problems
            .push(("BadAnnotation", format!("{NGINX_PREFIX}x-forwarded-prefix needs rewrite-target: it is ignored")));
    }
    (options, problems)
}

/// Whether an ingress-nginx annotation has the same name and value. Charts often repeat an annotation with the prefixes
/// of several controllers.
fn has_nginx_equivalent(annotations: &StringMap, key: &str) -> bool {
    key.split_once('/')
        .is_some_and(|(_, name)| annotations.get(&format!("{NGINX_PREFIX}{name}")) == annotations.get(key))
}

fn problem(
    key: &str,
    value: &str,
    error: &ValueError,
    closed_scope: Option<FailClosedScope>,
) -> (&'static str, String) {
    let effect = match closed_scope {
        Some(FailClosedScope::Ingress) => {
            "the Ingress rejects all requests, because ignoring the annotation would bypass access control"
        }
        Some(FailClosedScope::Hosts) => {
            "the hosts of the Ingress reject all requests, because ignoring the annotation would bypass \
             access control"
        }
        None if key.ends_with("/cors-allow-origin") => "invalid origins are ignored",
        None => "it is ignored",
    };
    let directive = key.contains("snippet").then(|| snippet::first_unknown(value)).flatten();
    let detail = directive.map(|name| format!(" (it uses {name:.64})")).unwrap_or_default();
    match error {
        ValueError::Unknown => ("UnknownAnnotation", format!("{key} is not supported{detail}: {effect}")),
        ValueError::Expected(expected) => ("BadAnnotation", format!("{key} must be {expected}: {effect}")),
    }
}

fn set(options: &mut Options, name: &str, value: &str) -> Result<(), ValueError> {
    match name {
        "ssl-redirect" => options.ssl_redirect = boolean(value)?,
        "force-ssl-redirect" => options.force_ssl_redirect = boolean(value)?,
        "use-regex" => options.use_regex = boolean(value)?,
        "rewrite-target" => {
            let rewrite = Rewrite::parse(value);
            options.rewrite = Some(rewrite.ok_or(ValueError::Expected(
                "a path or a URL, with supported variables or $1 to $9 for the groups of the rule's path",
            ))?);
        }
        "proxy-body-size" => options.largest_body = size(value)?,
        "proxy-connect-timeout" => options.connect_timeout = seconds(value)?,
        "proxy-send-timeout" => options.send_timeout = seconds(value)?,
        "proxy-read-timeout" => options.read_timeout = seconds(value)?,
        "backend-protocol" => options.protocol = protocol(value)?,
        // Annotations are read in alphabetical order, and the newer name takes precedence.
        "whitelist-source-range" if options.sources.is_some() => {}
        "whitelist-source-range" | "allowlist-source-range" => options.sources = Some(ranges(value)?),
        "x-forwarded-prefix" if value.is_empty() => {}
        "x-forwarded-prefix" => options.forwarded_prefix = Some(template(value)?),
        "upstream-vhost" if value.contains('$') => options.upstream_host_template = Some(template(value)?),
        "upstream-vhost" => options.upstream_host = Some(host(value)?),
        "server-alias" => options.aliases = host_names(value)?,
        "from-to-www-redirect" => options.www_redirect = boolean(value)?,
        "ssl-passthrough" => options.ssl_passthrough = boolean(value)?,
        "default-backend" | "custom-http-errors" | "disable-proxy-intercept-errors" => {
            options.error_pages.set(name, value)?
        }
        name if name.starts_with("upstream-hash-by") => options.hashing.set(name, value)?,
        // The proxy always behaves like this.
        "preserve-trailing-slash" | "auth-always-set-cookie" if boolean(value)? => {}
        // These values turn the protection off.
        "enable-global-auth" | "enable-modsecurity" if !boolean(value)? => {}
        "auth-tls-verify-client" if value == "off" => {}
        name if BUFFER_ANNOTATIONS.contains(&name) => {}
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
    let is_host = value.parse::<Authority>().is_ok_and(|host| !host.as_str().contains('@'));
    is_host.then(|| value.to_owned()).ok_or(ValueError::Expected("a host"))
}

fn template(value: &str) -> Result<Template, ValueError> {
    let template = Template::parse(value).filter(|_| !value.is_empty() && !value.contains(char::is_control));
    template
        .ok_or(ValueError::Expected("one line of text with only supported variables, such as $host or $request_uri"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(annotations: &[(&str, &str)]) -> (Options, Vec<(&'static str, String)>) {
        read(&annotations.iter().map(|(name, value)| (format!("{NGINX_PREFIX}{name}"), (*value).to_owned())).collect())
    }

    fn check(name: &str, value: &str, change: impl FnOnce(&mut Options)) {
        let mut expected = Options::default();
        change(&mut expected);
        assert_eq!(options(&[(name, value)]), (expected, vec![]), "{name}: {value}");
    }

    #[test]
    fn each_annotation_sets_its_option() {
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
        check("from-to-www-redirect", "true", |options| options.www_redirect = true);
        check("enable-global-auth", "false", |_| {});
        check("enable-modsecurity", "false", |_| {});
        check("auth-tls-verify-client", "off", |_| {});
    }

    #[test]
    fn source_ranges_restrict_client_addresses() {
        let (options, problems) = options(&[("whitelist-source-range", "10.0.0.0/8, 192.0.2.7")]);
        assert_eq!(problems, []);
        let allows = |address: &str| options.allows(address.parse().unwrap());
        assert_eq!(
            ["10.1.2.3", "::ffff:10.1.2.3", "192.0.2.7", "192.0.2.8", "::1"].map(allows),
            [true, true, true, false, false]
        );
        assert!(Options::default().allows("192.0.2.8".parse().unwrap()));
    }

    #[test]
    fn unknown_and_invalid_annotations_are_reported() {
        let (options, problems) =
            options(&[("mirror-target", "x"), ("proxy-body-size", "much"), ("proxy-read-timeout", "0")]);
        assert_eq!(options, Options::default());
        let expected = [
            ("UnknownAnnotation", "nginx.ingress.kubernetes.io/mirror-target is not supported: it is ignored"),
            ("BadAnnotation", "nginx.ingress.kubernetes.io/proxy-body-size must be a size such as 8m: it is ignored"),
            (
                "BadAnnotation",
                "nginx.ingress.kubernetes.io/proxy-read-timeout must be a number of seconds: it is ignored",
            ),
        ];
        assert_eq!(problems, expected.map(|(reason, message)| (reason, message.to_owned())));
    }

    #[test]
    fn unsupported_access_control_fails_closed() {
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
            ("permanent-redirect", "https://b.example/$geoip_city"),
            ("rewrite-target", "/public?page=$geoip_city"),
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
    fn access_control_annotations_of_other_controllers_fail_closed() {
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
