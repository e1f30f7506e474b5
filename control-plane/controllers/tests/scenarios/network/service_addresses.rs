//! Cluster IPs of Services: IPAddress objects and ServiceCIDRs.

use serde_json::Value;

use super::*;
use crate::support::crash::assert_crash_consistent;

fn web() -> ObjectRef {
    ObjectRef::new(Resource::SERVICES, "default", "web")
}

fn extra_cidr_ref() -> ObjectRef {
    ObjectRef::cluster(Resource::SERVICE_CIDRS, "more")
}

fn range(name: &str, cidr: &str) -> Value {
    let metadata = json!({"name": name});
    json!({"apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR", "metadata": metadata, "spec": {"cidrs": [cidr]}})
}

#[test]
fn ip_address_object_exists_while_its_service_has_the_address() {
    let foreign = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IPAddress", "metadata": {"name": "10.43.0.7"},
        "spec": {"parentRef": {"group": "example.org", "resource": "routers", "name": "door"}},
    });
    let objects = || vec![service("web", "web"), foreign.clone()];
    let actions = assert_crash_consistent(&[Resource::IP_ADDRESSES], &objects, &|cluster| {
        cluster.settle();
        let ip_address = cluster.get(&ObjectRef::cluster(Resource::IP_ADDRESSES, "10.43.0.9")).unwrap();
        let parent = json!({"resource": "services", "namespace": "default", "name": "web"});
        assert_eq!(ip_address["spec"]["parentRef"], parent);
        cluster.remove(&web());
        cluster.settle();
        assert_eq!(cluster.all(Resource::IP_ADDRESSES).len(), 1, "an IPAddress created by someone else is retained");
    });
    expect![[r#"
        create ipaddresses.networking.k8s.io/10.43.0.9
        delete ipaddresses.networking.k8s.io/10.43.0.9
    "#]]
    .assert_eq(&actions);
}

#[test]
fn service_cidr_deletion_waits_until_no_service_needs_it() {
    let ready =
        |cluster: &Cluster| cluster.get(&extra_cidr_ref()).unwrap()["status"]["conditions"][0]["status"].clone();
    let objects = || vec![range("more", "10.43.0.0/24"), service("web", "web")];
    let actions = assert_crash_consistent(&[Resource::SERVICE_CIDRS], &objects, &|cluster| {
        cluster.settle();
        assert_eq!(ready(cluster), "True");
        cluster.delete(&extra_cidr_ref(), None, None);
        cluster.advance_time(40, |_| {});
        assert_eq!(ready(cluster), "False");
        cluster.remove(&web());
        cluster.advance_time(2, |_| {});
        assert!(cluster.get(&extra_cidr_ref()).is_none());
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
fn service_cidr_can_be_deleted_if_another_covers_its_addresses() {
    let mut cluster =
        Cluster::of([range("more", "10.43.0.0/24"), range("wider", "10.43.0.0/16"), service("web", "web")]);
    cluster.settle();
    cluster.delete(&extra_cidr_ref(), None, None);
    cluster.advance_time(40, |_| {});
    assert!(cluster.get(&extra_cidr_ref()).is_none());
}

#[test]
fn service_cidr_reports_overlap_with_pod_or_node_addresses() {
    let usability = |cluster: &mut Cluster| {
        cluster.settle();
        let range = cluster.get(&extra_cidr_ref()).unwrap();
        let message = range["status"]["conditions"][0]["message"].as_str().unwrap();
        (xebec_model::networking::service_cidr::is_usable(range), message.split(": ").next().unwrap().to_owned())
    };
    let pod_overlap = usability(&mut Cluster::of([range("more", "10.42.7.0/24")]));
    assert_eq!(pod_overlap, (false, "10.42.7.0/24 overlaps the pod CIDR 10.42.0.0/16".to_owned()));
    let mut cluster = Cluster::of([range("more", "198.51.100.0/24")]);
    assert!(usability(&mut cluster).0);
    let addresses = json!({"status": {"addresses": [{"type": "InternalIP", "address": "198.51.100.7"}]}});
    cluster.create(with(node("n1", "True"), addresses)).unwrap();
    assert_eq!(
        usability(&mut cluster),
        (false, "198.51.100.0/24 contains the node or master address 198.51.100.7".to_owned())
    );
    cluster.remove(&ObjectRef::cluster(Resource::NODES, "n1"));
    assert!(usability(&mut cluster).0);
}
