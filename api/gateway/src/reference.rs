//! References to Services and Secrets: listing them, and checking that their kind is supported and that they are
//! permitted.

use super::spec::{GatewaySpec, GrantFrom, GrantSpec, GrantTo, Reference, RouteSpec, TlsPolicySpec};
use super::{GROUP, Rejection, RouteKind};

/// A predicate on a ReferenceGrant.
pub type GrantPredicate<'a> = &'a dyn Fn(&GrantSpec) -> bool;
/// Returns whether any ReferenceGrant in a namespace satisfies a predicate.
pub type AnyGrant<'a> = &'a dyn Fn(&str, GrantPredicate<'_>) -> bool;

/// The object that holds a reference.
#[derive(Clone, Copy, Debug)]
pub struct Referrer<'a> {
    /// A Gateway API kind.
    pub kind: &'a str,
    pub namespace: &'a str,
}

/// A port of a Service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServicePort<'a> {
    pub namespace: &'a str,
    pub name: &'a str,
    pub port: u16,
}

impl Reference {
    /// Returns the namespace of the target, defaulting to `default_namespace`, the namespace of the referring object.
    pub fn namespace_or<'a>(&'a self, default_namespace: &'a str) -> &'a str {
        self.namespace.as_deref().unwrap_or(default_namespace)
    }
}

impl GatewaySpec {
    /// Returns the certificate references of all listeners that terminate TLS.
    pub fn certificates(&self) -> impl Iterator<Item = &Reference> {
        let terminating = self.listeners.iter().filter(|listener| listener.terminates_tls());
        terminating.flat_map(|listener| &listener.tls.certificate_refs)
    }
}

impl RouteSpec {
    /// Returns all backend references, including mirror targets.
    pub fn backends(&self) -> impl Iterator<Item = &Reference> {
        self.rules.iter().flat_map(|rule| {
            let filters = rule.filters.iter().chain(rule.backend_refs.iter().flat_map(|backend| &backend.filters));
            let mirrors = filters.filter(|filter| filter.of == "RequestMirror");
            let mirror_targets = mirrors.map(|filter| &filter.request_mirror.backend_ref);
            rule.backend_refs.iter().map(|backend| &backend.reference).chain(mirror_targets)
        })
    }
}

impl Referrer<'_> {
    pub fn route(kind: RouteKind, namespace: &str) -> Referrer<'_> {
        Referrer { kind: kind.name(), namespace }
    }

    pub fn gateway(namespace: &str) -> Referrer<'_> {
        Referrer { kind: "Gateway", namespace }
    }

    /// Whether this object may reference an object in the core group.
    fn may_reference(self, kind: &str, namespace: &str, name: &str, any_grant: AnyGrant<'_>) -> bool {
        let permits = |grant: &GrantSpec| {
            let from = |entry: &GrantFrom| {
                entry.group == GROUP && entry.kind == self.kind && entry.namespace == self.namespace
            };
            let to = |entry: &GrantTo| {
                entry.group.is_empty() && entry.kind == kind && entry.name.as_ref().is_none_or(|entry| entry == name)
            };
            grant.from.iter().any(from) && grant.to.iter().any(to)
        };
        namespace == self.namespace || any_grant(namespace, &permits)
    }
}

/// Resolves a backend reference to a Service port. Does not check that the Service exists.
pub fn service<'a>(
    reference: &'a Reference,
    from: Referrer<'a>,
    any_grant: AnyGrant<'_>,
) -> Result<ServicePort<'a>, Rejection> {
    let Reference { group, kind, name, port, .. } = reference;
    let (kind, namespace) = (kind.as_deref().unwrap_or("Service"), reference.namespace_or(from.namespace));
    if !group.is_empty() || kind != "Service" {
        return Err(Rejection::new("InvalidKind", format!("{kind} {name} is not a Service in the core group")));
    }
    if !from.may_reference(kind, namespace, name, any_grant) {
        return Err(not_permitted(kind, namespace, name));
    }
    match port {
        Some(port) => Ok(ServicePort { namespace, name, port: *port }),
        None => Err(Rejection::new(
            "BackendNotFound",
            format!("the reference to Service {namespace}/{name} specifies no port"),
        )),
    }
}

/// Resolves a certificate reference to the namespace and name of a Secret.
pub fn secret<'a>(
    reference: &'a Reference,
    from: Referrer<'a>,
    any_grant: AnyGrant<'_>,
) -> Result<(&'a str, &'a str), Rejection> {
    let Reference { group, kind, name, .. } = reference;
    let (kind, namespace) = (kind.as_deref().unwrap_or("Secret"), reference.namespace_or(from.namespace));
    if !group.is_empty() || kind != "Secret" {
        return Err(Rejection::new(
            "InvalidCertificateRef",
            format!("{kind} {name} is not a Secret in the core group"),
        ));
    }
    if !from.may_reference(kind, namespace, name, any_grant) {
        return Err(not_permitted(kind, namespace, name));
    }
    Ok((namespace, name.as_str()))
}

fn not_permitted(kind: &str, namespace: &str, name: &str) -> Rejection {
    let message = format!("no ReferenceGrant in namespace {namespace} permits the reference to {kind} {name}");
    Rejection::new("RefNotPermitted", message)
}

impl TlsPolicySpec {
    /// Rejects a Service that this policy targets, because traffic would reach it without the required TLS. The policy
    /// must be in the Service's namespace.
    pub fn rejection(&self, service: &str) -> Option<Rejection> {
        let targets_service = |target: &Reference| target.group.is_empty() && target.name == service;
        let message = format!("a BackendTLSPolicy requires TLS to Service {service}, which is not supported");
        self.target_refs.iter().any(targets_service).then(|| Rejection::new("UnsupportedProtocol", message))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn granted(grant: Value) -> Result<(), &'static str> {
        let grant: GrantSpec = serde_json::from_value(grant).unwrap();
        let any_grant = |namespace: &str, test: GrantPredicate<'_>| namespace == "shop" && test(&grant);
        let reference =
            Reference { namespace: Some("shop".into()), name: "web".into(), port: Some(80), ..Reference::default() };
        let found = service(&reference, Referrer::route(RouteKind::Http, "infra"), &any_grant);
        found
            .map(|found| assert_eq!((found.namespace, found.name, found.port), ("shop", "web", 80)))
            .map_err(|rejection| rejection.reason)
    }

    #[test]
    fn cross_namespace_reference_requires_grant() {
        let from = json!({"group": GROUP, "kind": "HTTPRoute", "namespace": "infra"});
        let grant = |from: &Value, to: Value| json!({"from": [from], "to": [to]});
        assert_eq!(granted(grant(&from, json!({"group": "", "kind": "Service"}))), Ok(()));
        assert_eq!(granted(grant(&from, json!({"group": "", "kind": "Service", "name": "web"}))), Ok(()));
        for to in [
            json!({"group": "", "kind": "Service", "name": "api"}),
            json!({"group": "", "kind": "Secret"}),
            json!({"group": "example.org", "kind": "Service"}),
        ] {
            assert_eq!(granted(grant(&from, to)), Err("RefNotPermitted"));
        }
        for (field, value) in [("group", "example.org"), ("kind", "Gateway"), ("namespace", "web")] {
            let mut other = from.clone();
            other[field] = json!(value);
            assert_eq!(
                granted(grant(&other, json!({"group": "", "kind": "Service"}))),
                Err("RefNotPermitted"),
                "{field}"
            );
        }
    }

    #[test]
    fn backends_include_mirror_targets() {
        let mirror = |name: &str| json!({"type": "RequestMirror", "requestMirror": {"backendRef": {"name": name}}});
        let route: RouteSpec = serde_json::from_value(json!({"rules": [{
            "filters": [mirror("b"), {"type": "CORS"}],
            "backendRefs": [{"name": "a", "filters": [mirror("c")]}],
        }]}))
        .unwrap();
        assert_eq!(route.backends().map(|named| named.name.as_str()).collect::<Vec<_>>(), ["a", "b", "c"]);
    }

    #[test]
    fn only_services_and_secrets_can_be_referenced() {
        let no_grants = |_: &str, _: GrantPredicate<'_>| false;
        let check = |reference: Value, expected: [Option<&str>; 2]| {
            let reference: Reference = serde_json::from_value(reference).unwrap();
            let backend = service(&reference, Referrer::route(RouteKind::Grpc, "shop"), &no_grants).err();
            let certificate = secret(&reference, Referrer::gateway("shop"), &no_grants).err();
            assert_eq!(
                [backend, certificate].map(|rejection| rejection.map(|rejection| rejection.reason)),
                expected,
                "{reference:?}"
            );
        };
        check(json!({"name": "a", "port": 80}), [None, None]);
        check(json!({"name": "a"}), [Some("BackendNotFound"), None]);
        check(json!({"name": "a", "kind": "Service", "port": 80}), [None, Some("InvalidCertificateRef")]);
        check(json!({"name": "a", "kind": "Secret"}), [Some("InvalidKind"), None]);
        check(json!({"name": "a", "group": "example.org"}), [Some("InvalidKind"), Some("InvalidCertificateRef")]);
    }

    #[test]
    fn service_with_backend_tls_policy_is_rejected() {
        let policy = json!({"targetRefs": [{"group": "", "kind": "Service", "name": "web"}]});
        let policy: TlsPolicySpec = serde_json::from_value(policy).unwrap();
        assert_eq!(policy.rejection("web").map(|rejection| rejection.reason), Some("UnsupportedProtocol"));
        assert_eq!(policy.rejection("api"), None);
    }
}
