//! Determines which listeners a route attaches to.

use xebec_model::StringMap;

use super::listener::{AllowedNamespaces, ListenerValidation};
use super::spec::{GatewaySpec, Listener, ParentRef};
use super::{GROUP, Rejection, RouteKind, host};

/// A route that requests attachment to a Gateway.
#[derive(Clone, Copy)]
pub struct RouteCandidate<'a> {
    pub kind: RouteKind,
    pub namespace: &'a str,
    /// Looks up the labels of the route's namespace, if known.
    pub labels: &'a dyn Fn() -> Option<&'a StringMap>,
    /// The route's hostnames. Empty matches all hosts.
    pub hostnames: &'a [String],
}

impl ParentRef {
    /// Returns the namespace and name of the parent if it is a Gateway. `namespace` is that of the route.
    pub fn gateway<'a>(&'a self, namespace: &'a str) -> Option<(&'a str, &'a str)> {
        let is_gateway = self.group.as_deref().is_none_or(|group| group == GROUP)
            && self.kind.as_deref().is_none_or(|kind| kind == "Gateway");
        is_gateway.then(|| (self.namespace.as_deref().unwrap_or(namespace), self.name.as_str()))
    }

    fn selects(&self, listener: &Listener) -> bool {
        self.section_name.as_ref().is_none_or(|name| name.is_empty() || *name == listener.name)
            && self.port.is_none_or(|port| port == listener.port)
    }
}

/// Returns the indexes of the listeners that accept a route, or why none does. `gateway` is in `namespace`, and
/// `verdicts` describes its listeners.
pub fn attach(
    parent: &ParentRef,
    route: RouteCandidate<'_>,
    (namespace, gateway): (&str, &GatewaySpec),
    verdicts: &[ListenerValidation],
) -> Result<Vec<usize>, Rejection> {
    let mut rejection = Rejection::new("NoMatchingParent", "the Gateway has no listener with this name and port");
    let mut indexes = Vec::new();
    for (index, (listener, verdict)) in gateway.listeners.iter().zip(verdicts).enumerate() {
        if !parent.selects(listener) {
            continue;
        }
        if !verdict.kinds.contains(&route.kind) || !verdict.origins.allow(route, namespace) {
            if rejection.reason == "NoMatchingParent" {
                let message = format!("no listener allows a {} from namespace {}", route.kind.name(), route.namespace);
                rejection = Rejection::new("NotAllowedByListeners", message);
            }
        } else if hostnames_match(route.hostnames, &listener.hostname) {
            indexes.push(index);
        } else {
            let message = "no listener that allows the route matches any of its hostnames";
            rejection = Rejection::new("NoMatchingListenerHostname", message);
        }
    }
    if indexes.is_empty() { Err(rejection) } else { Ok(indexes) }
}

fn hostnames_match(hostnames: &[String], listener: &str) -> bool {
    hostnames.is_empty() || hostnames.iter().any(|hostname| host::intersect(hostname, listener))
}

impl AllowedNamespaces {
    fn allow(&self, route: RouteCandidate<'_>, namespace: &str) -> bool {
        match self {
            AllowedNamespaces::Same => route.namespace == namespace,
            AllowedNamespaces::All => true,
            AllowedNamespaces::Labelled(selector) => (route.labels)().is_some_and(|labels| selector.matches(labels)),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::listener::validate_listeners;

    fn check(parent: Value, namespace: &str, hostnames: &[&str], expected: Result<&[usize], &str>) {
        let selector = json!({"matchLabels": {"team": "web"}});
        let gateway = json!({"listeners": [
            {"name": "own", "port": 80, "protocol": "HTTP", "hostname": "a.example"},
            {"name": "all", "port": 80, "protocol": "HTTP", "hostname": "*.example", "allowedRoutes": {"namespaces": {"from": "All"}}},
            {"name": "team", "port": 81, "protocol": "HTTP", "allowedRoutes": {
                "namespaces": {"from": "Selector", "selector": selector}, "kinds": [{"kind": "HTTPRoute"}],
            }},
            {"name": "grpc", "port": 82, "protocol": "HTTP", "allowedRoutes": {"kinds": [{"kind": "GRPCRoute"}]}},
        ]});
        let gateway: GatewaySpec = serde_json::from_value(gateway).unwrap();
        let parent: ParentRef = serde_json::from_value(parent).unwrap();
        let labels = StringMap::from([("team".to_owned(), namespace.to_owned())]);
        let hostnames: Vec<String> = hostnames.iter().map(|hostname| (*hostname).to_owned()).collect();
        let route =
            RouteCandidate { kind: RouteKind::Http, namespace, labels: &|| Some(&labels), hostnames: &hostnames };
        let attached = attach(&parent, route, ("infra", &gateway), &validate_listeners(&gateway));
        assert_eq!(attached.as_deref().map_err(|rejection| rejection.reason), expected, "{parent:?}");
    }

    #[test]
    fn route_attaches_to_matching_listeners() {
        let any_listener = json!({"name": "gateway"});
        check(any_listener.clone(), "infra", &[], Ok(&[0, 1]));
        check(any_listener.clone(), "web", &[], Ok(&[1, 2]));
        check(any_listener.clone(), "shop", &["b.example", "b.test"], Ok(&[1]));
        check(any_listener.clone(), "web", &["b.test"], Ok(&[2]));
        check(json!({"name": "gateway", "port": 81}), "web", &[], Ok(&[2]));
        check(json!({"name": "gateway", "sectionName": "own"}), "infra", &["*.example"], Ok(&[0]));
    }

    #[test]
    fn rejection_reports_closest_match() {
        check(json!({"name": "gateway", "sectionName": "none"}), "infra", &[], Err("NoMatchingParent"));
        check(json!({"name": "gateway", "sectionName": "own", "port": 81}), "infra", &[], Err("NoMatchingParent"));
        check(json!({"name": "gateway", "sectionName": "own"}), "shop", &[], Err("NotAllowedByListeners"));
        check(json!({"name": "gateway", "sectionName": "grpc"}), "infra", &[], Err("NotAllowedByListeners"));
        check(json!({"name": "gateway"}), "infra", &["b.test"], Err("NoMatchingListenerHostname"));
    }

    #[test]
    fn only_gateways_are_valid_parents() {
        let parent = |value: Value| serde_json::from_value::<ParentRef>(value).unwrap();
        assert_eq!(parent(json!({"name": "a"})).gateway("shop"), Some(("shop", "a")));
        assert_eq!(parent(json!({"name": "a", "namespace": "infra"})).gateway("shop"), Some(("infra", "a")));
        assert_eq!(parent(json!({"name": "a", "group": "", "kind": "Service"})).gateway("shop"), None);
    }
}
