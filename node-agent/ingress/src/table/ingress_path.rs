//! The properties of a rule that only Ingresses have, and the redirects and rewrites that depend on them.

use http::StatusCode;
use k8s_openapi::api::networking::v1::IngressBackend;
use regex::bytes::Regex;

use super::paths::PathRule;
use super::request_path::escaped;
use super::route::Route;
use super::template::Variables;

#[derive(Debug, Default)]
pub(crate) struct IngressPath {
    pub(super) host: String,
    /// Whether `/a` also matches `/ab`, as in Traefik and plain nginx. Set only for access-restricted rules.
    pub(super) is_string_prefix: bool,
    /// Whether the path `/a/` redirects `/a`, as in ingress-nginx.
    pub(super) adds_slash: bool,
    /// The source of `$1` to `$9`.
    pub(super) pattern: Option<Regex>,
    /// The index of the backend named by `default-backend`.
    pub(super) default_backend: Option<usize>,
    pub(crate) service_name: String,
    /// A number or a name.
    pub(crate) service_port: String,
}

impl IngressPath {
    pub(super) fn new(host: &str, backend: &IngressBackend, rule: Option<&PathRule>) -> IngressPath {
        let service = backend.service.clone().unwrap_or_default();
        let port = service.port.unwrap_or_default();
        IngressPath {
            pattern: if let Some(PathRule::Pattern(_, regex)) = rule { Some(regex.clone()) } else { None },
            host: host.to_owned(),
            service_name: service.name,
            service_port: port.number.map(|number| number.to_string()).or(port.name).unwrap_or_default(),
            ..IngressPath::default()
        }
    }
}

impl Route {
    /// Returns the status and location if the Ingress redirects this request. `path` is the normalized path.
    pub(crate) fn redirect(&self, variables: Variables<'_>, path: &[u8]) -> Option<(StatusCode, String)> {
        let annotated = self.options.redirects.find_with(variables, path);
        annotated.or_else(|| Some((StatusCode::FOUND, self.rewrite.as_ref()?.location(variables)?)))
    }

    /// Returns the location with a trailing slash if `/a` is requested of the location `/a/`, whose pages may have
    /// relative links. Unlike in nginx, writes are not redirected, because clients would repeat them as GET.
    pub(crate) fn directory_redirect(&self, variables: Variables<'_>, path: &[u8]) -> Option<String> {
        let lacks_slash = self.ingress_path.adds_slash && self.path.as_bytes().strip_suffix(b"/") == Some(path);
        (lacks_slash && variables.request?.method.is_safe())
            .then(|| variables.url.absolute(format!("{}/{}", escaped(path), self.query(variables))))
    }

    /// Returns the query for a rewritten path, with its question mark.
    pub(crate) fn query(&self, variables: Variables<'_>) -> String {
        match &self.rewrite {
            Some(rewrite) => rewrite.query(variables),
            None => variables.url.uri.query().map(|query| format!("?{query}")).unwrap_or_default(),
        }
    }

    pub(crate) fn forwarded_prefix(&self, variables: Variables<'_>) -> Option<String> {
        Some(self.rewrite.as_ref().and(self.options.forwarded_prefix.as_ref())?.fill(variables))
    }

    /// Returns the host for the pod, if `upstream-vhost` has variables.
    pub(crate) fn upstream_host(&self, variables: Variables<'_>) -> Option<String> {
        Some(self.options.upstream_host_template.as_ref()?.fill(variables))
    }
}
