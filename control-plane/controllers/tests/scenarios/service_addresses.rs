//! The addresses of Services: who has which, and the ranges that they are from.

use serde_json::Value;

use super::support::crash::same_end;
use super::*;

fn web() -> ObjectRef {
    ObjectRef::new(Resource::SERVICES, "default", "web")
}

fn more() -> ObjectRef {
    ObjectRef::cluster(Resource::SERVICE_CIDRS, "more")
}

fn range(name: &str, cidr: &str) -> Value {
    let metadata = json!({"name": name});
    json!({"apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR", "metadata": metadata, "spec": {"cidrs": [cidr]}})
}

#[test]
fn an_address_is_shown_as_long_as_its_service_has_it() {
    let others = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IPAddress", "metadata": {"name": "10.43.0.7"},
        "spec": {"parentRef": {"group": "example.org", "resource": "routers", "name": "door"}},
    });
    let objects = || vec![service("web", "web"), others.clone()];
    let actions = same_end(&[Resource::IP_ADDRESSES], &objects, &|cluster| {
        cluster.settle();
        let shown = cluster.get(&ObjectRef::cluster(Resource::IP_ADDRESSES, "10.43.0.9")).unwrap();
        let parent = json!({"resource": "services", "namespace": "default", "name": "web"});
        assert_eq!(shown["spec"]["parentRef"], parent);
        cluster.remove(&web());
        cluster.settle();
        assert_eq!(cluster.all(Resource::IP_ADDRESSES).len(), 1, "what somebody else has made stays");
    });
    expect![[r#"
        create ipaddresses.networking.k8s.io/10.43.0.9
        delete ipaddresses.networking.k8s.io/10.43.0.9
    "#]]
    .assert_eq(&actions);
}

#[test]
fn a_range_goes_when_no_service_needs_it() {
    let ready = |cluster: &Cluster| cluster.get(&more()).unwrap()["status"]["conditions"][0]["status"].clone();
    let objects = || vec![range("more", "10.43.0.0/24"), service("web", "web")];
    let actions = same_end(&[Resource::SERVICE_CIDRS], &objects, &|cluster| {
        cluster.settle();
        assert_eq!(ready(cluster), "True");
        cluster.delete(&more(), None, None);
        cluster.pass(40, |_| {});
        assert_eq!(ready(cluster), "False");
        cluster.remove(&web());
        cluster.pass(2, |_| {});
        assert!(cluster.get(&more()).is_none());
    });
    expect![[r#"
        patch servicecidrs.networking.k8s.io/more
        patch status servicecidrs.networking.k8s.io/more
        patch status servicecidrs.networking.k8s.io/more
        patch servicecidrs.networking.k8s.io/more
    "#]]
    .assert_eq(&actions);
}

#[test]
fn a_range_is_not_needed_where_another_has_its_addresses() {
    let mut cluster =
        Cluster::of([range("more", "10.43.0.0/24"), range("wider", "10.43.0.0/16"), service("web", "web")]);
    cluster.settle();
    cluster.delete(&more(), None, None);
    cluster.pass(40, |_| {});
    assert!(cluster.get(&more()).is_none());
}

#[test]
fn a_range_with_addresses_of_pods_or_machines_says_so() {
    let said = |cluster: &mut Cluster| {
        cluster.settle();
        let range = cluster.get(&more()).unwrap();
        let message = range["status"]["conditions"][0]["message"].as_str().unwrap();
        (xebec_api::service_cidr::is_usable(range), message.split(": ").next().unwrap().to_owned())
    };
    let of_pods = said(&mut Cluster::of([range("more", "10.42.7.0/24")]));
    assert_eq!(of_pods, (false, "10.42.7.0/24 overlaps the range of pods, 10.42.0.0/16".to_owned()));
    let mut cluster = Cluster::of([range("more", "198.51.100.0/24")]);
    assert!(said(&mut cluster).0);
    let addresses = json!({"status": {"addresses": [{"type": "InternalIP", "address": "198.51.100.7"}]}});
    cluster.create(with(node("n1", "True"), addresses)).unwrap();
    assert_eq!(
        said(&mut cluster),
        (false, "198.51.100.0/24 has the address of a node or master, 198.51.100.7".to_owned())
    );
    cluster.remove(&ObjectRef::cluster(Resource::NODES, "n1"));
    assert!(said(&mut cluster).0);
}
