use serde_json::{Value, json};

use super::*;

fn claimant(kind: ClaimantKind, namespace: &str, created: &str, shared_with: &str) -> Claimant {
    let annotations = StringMap::from([(SHARE_WITH.to_owned(), shared_with.to_owned())]);
    Claimant {
        kind,
        namespace: namespace.to_owned(),
        name: "web".to_owned(),
        uid: String::new(),
        created: created.to_owned(),
        shared_with: Namespaces::from_annotation(&annotations, SHARE_WITH),
    }
}

fn rejected(conflicts: &[Conflict<'_>]) -> Vec<String> {
    conflicts.iter().map(|conflict| format!("{} {}", conflict.refused.namespace, conflict.host)).collect()
}

/// Asserts the rejected claims. Each Ingress is given as namespace, host and sharing annotation, oldest first.
fn check(ingresses: &[(&str, &str, &str)], record: &[(&str, &str)], expected: &[&str]) {
    let numbered = ingresses.iter().zip(0..);
    let claimants: Vec<Claimant> = numbered
        .map(|(ingress, age)| claimant(ClaimantKind::Ingress, ingress.0, &format!("{age}"), ingress.2))
        .collect();
    let mut claims = Claims::default();
    for (owner, (_, host, _)) in claimants.iter().zip(ingresses) {
        claims.add_ingress(owner, &BTreeSet::from([(*host).to_owned()]));
    }
    let record = record.iter().map(|(host, namespace)| (record_key(host), (*namespace).to_owned())).collect();
    assert_eq!(rejected(&claims.resolve(&record).1), expected, "{ingresses:?}");
}

#[test]
fn recorded_owner_wins_over_older_object() {
    let both = [("old", "a.example", ""), ("new", "a.example", "")];
    check(&both, &[], &["new a.example"]);
    check(&both, &[("a.example", "new")], &["old a.example"]);
    check(&both, &[("a.example", "gone")], &["new a.example"]);
}

#[test]
fn wildcard_covers_only_hosts_claimed_later() {
    let (wildcard, exact) = (("a", "*.shop.example", ""), ("b", "login.shop.example", ""));
    check(&[wildcard, exact], &[], &["b login.shop.example"]);
    check(&[exact, wildcard], &[], &[]);
    check(&[exact, wildcard], &[("*.shop.example", "a")], &["b login.shop.example"]);
    check(&[wildcard, ("b", "x.login.shop.example", ""), ("b", "shop.example", "")], &[], &[]);
}

#[test]
fn only_the_owner_can_share_a_host() {
    let others = [("b", "a.example", "*"), ("c", "a.example", "")];
    check(&[("a", "a.example", "x, b"), others[0], others[1]], &[], &["c a.example"]);
    check(&[("a", "a.example", "*"), others[0], others[1]], &[], &[]);
}

#[test]
fn ingress_claims_rule_tls_alias_and_redirect_hosts() {
    let annotations = [(ALIASES, "Alias.example, not a host"), (WWW_REDIRECT, "true")];
    let annotations = StringMap::from(annotations.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let spec = json!({"rules": [{"host": "a.example"}, {}], "tls": [{"hosts": ["tls.example"]}]});
    let hosts = of_ingress(&annotations, &serde_json::from_value(spec).unwrap());
    assert_eq!(Vec::from_iter(hosts), ["a.example", "alias.example", "tls.example", "www.a.example"]);
}

#[test]
fn tls_host_is_claimed_only_if_it_is_exact_and_routed() {
    for (mut spec, expected) in [
        (json!({"rules": [{"host": "a.example"}]}), &["a.example"][..]),
        (json!({"rules": [{"host": "a.example"}], "defaultBackend": {}}), &["a.example"]),
        (json!({"rules": [{"host": "*.example"}]}), &["*.example", "b.example"]),
        (json!({"rules": [{}]}), &["b.example", "wiki.home.example"]),
        (json!({"defaultBackend": {}}), &["b.example", "wiki.home.example"]),
    ] {
        spec["tls"] = json!([{"hosts": ["*.home.example", "wiki.home.example", "b.example"]}]);
        let hosts = of_ingress(&StringMap::default(), &serde_json::from_value(spec.clone()).unwrap());
        assert_eq!(Vec::from_iter(hosts), expected, "{spec}");
    }
}

/// Resolves ownership for a Gateway in `infra` with one listener, and routes for `shop.example.org` in `a` and `b`.
fn behind_gateway(hostname: &str, from: &str) -> (Owners, Vec<String>) {
    let listener =
        json!({"port": 80, "protocol": "HTTP", "hostname": hostname, "allowedRoutes": {"namespaces": {"from": from}}});
    let gateway: GatewaySpec = serde_json::from_value(json!({"listeners": [listener]})).unwrap();
    let route: Value =
        json!({"parentRefs": [{"name": "web", "namespace": "infra"}], "hostnames": ["shop.example.org"]});
    let route: RouteSpec = serde_json::from_value(route).unwrap();
    let infra = claimant(ClaimantKind::Gateway, "infra", "1", "");
    let [a, b] = ["a", "b"].map(|namespace| claimant(ClaimantKind::Route(RouteKind::Http), namespace, "2", ""));
    let mut claims = Claims::default();
    claims.add_gateways(&[(&infra, &gateway)], &[(&a, &route), (&b, &route)], &|_| None);
    let (owners, conflicts) = claims.resolve(&OwnerRecord::new());
    (owners, rejected(&conflicts))
}

#[test]
fn listener_delegates_hosts_to_allowed_routes() {
    let (owners, rejected) = behind_gateway("shop.example.org", "All");
    assert_eq!((rejected.len(), owners.permits("shop.example.org", "a")), (0, false));
    for hostname in ["", "*.org"] {
        let (owners, rejected) = behind_gateway(hostname, "All");
        assert_eq!(rejected, ["b shop.example.org"]);
        assert!(owners.permits("shop.example.org", "infra"), "the Gateway may obtain the route's certificate");
    }
    assert_eq!(behind_gateway("*.org", "Same").1, ["a shop.example.org", "b shop.example.org"]);
}

#[test]
fn older_gateway_does_not_displace_owners_gateway() {
    let spec: GatewaySpec = serde_json::from_value(json!({"listeners": [{"hostname": "a.example"}]})).unwrap();
    let mut gateways = [("old", spec.clone()), ("owner", spec)];
    let record = OwnerRecord::from([("a.example".to_owned(), "owner".to_owned())]);
    owners_first(&mut gateways, &record, |(namespace, spec)| (*namespace, spec));
    assert_eq!(gateways.map(|(namespace, _)| namespace), ["owner", "old"]);
}
