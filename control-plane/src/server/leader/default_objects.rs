//! The objects of [`super::leader_objects`], as plain values.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use serde_json::{Value, json};
use xebec_apiserver::authz::defaults;
use xebec_apiserver::flow_control::defaults as fairness;
use xebec_controllers::network::ingress;
use xebec_kinds::validation::priority_class::SYSTEM;
use xebec_model::networking::family::Family;
use xebec_model::networking::reserved_ports::{RAFT, RAFT_PORTS_ANNOTATION};
use xebec_model::settings::security_settings;
use xebec_model::settings::security_settings::Protection;
use xebec_model::value::list;
use xebec_proto::endpoint::Endpoint;

/// The name of the API server's Service and of its endpoints.
pub(in crate::server) const KUBERNETES: &str = "kubernetes";
const NAMESPACES: [&str; 4] = ["default", "kube-system", "kube-public", "kube-node-lease"];
/// An annotation that `kube-system` gets only at its creation, so it distinguishes new clusters from upgraded ones.
const SECURITY_DEFAULTS: &str = "xebec.dev/security-defaults";
/// The label that names the controller of an EndpointSlice.
pub(in crate::server) const MANAGED_BY: &str = "endpointslice.kubernetes.io/managed-by";
/// The value of [`MANAGED_BY`] on the masters' EndpointSlices.
pub(in crate::server) const MANAGER: &str = "masters.xebec.dev";

/// Returns all default objects except the DNS Service and the endpoints of the `kubernetes` Service. Roles come first,
/// because controllers start working as soon as the first namespace exists.
pub(in crate::server) fn all(kubernetes_address: &str, service_cidrs: &[String]) -> Vec<Value> {
    let mut objects = defaults::objects();
    objects.extend(SYSTEM.map(priority_class));
    objects.push(service_ranges(service_cidrs));
    objects.extend(NAMESPACES.map(namespace));
    objects.extend(defaults::namespaced());
    objects.extend([ingress_account(), ingress_priority()]);
    objects.push(kubernetes_service(kubernetes_address));
    objects.extend(fairness::schemas().into_iter().chain(fairness::levels()));
    objects
}

/// The backends of the `kubernetes` Service: the masters that advertise an IP address, grouped by family and port.
/// Loopback addresses are excluded, because a client would connect to itself.
pub(in crate::server) struct MasterEndpoints(BTreeMap<(bool, u16), Vec<Backend>>);

struct Backend {
    address: IpAddr,
    is_ready: bool,
}

impl MasterEndpoints {
    /// Parses the masters' `host:port` addresses.
    pub(in crate::server) fn parse(masters: &[String]) -> MasterEndpoints {
        let mut by_port: BTreeMap<(bool, u16), Vec<Backend>> = BTreeMap::new();
        for endpoint in masters.iter().filter_map(|master| master.parse::<Endpoint>().ok()) {
            if let Some(address) = endpoint.host().parse::<IpAddr>().ok().filter(|address| !address.is_loopback()) {
                by_port
                    .entry((address.is_ipv6(), endpoint.port()))
                    .or_default()
                    .push(Backend { address, is_ready: true });
            }
        }
        MasterEndpoints(by_port)
    }

    /// Marks the masters at these `address:port`s as not ready. They stay listed, which keeps their ports reserved.
    pub(in crate::server) fn with_unready(mut self, unready: &[String]) -> MasterEndpoints {
        let unready: Vec<SocketAddr> = unready.iter().filter_map(|master| master.parse().ok()).collect();
        for ((_, port), backends) in &mut self.0 {
            for backend in backends {
                backend.is_ready = !unready.contains(&SocketAddr::new(backend.address, *port));
            }
        }
        self
    }

    /// Returns one EndpointSlice per address family and port. The first slice of the Service's family is named
    /// `kubernetes`, as in any cluster; the address type of a slice is immutable.
    pub(in crate::server) fn slices(&self, service_family: Family) -> Vec<Value> {
        let first = self.0.keys().find(|(is_v6, _)| *is_v6 == (service_family == Family::V6));
        let named = self.0.iter().map(|(key, addresses)| {
            let (is_v6, port) = *key;
            let family = if is_v6 { "ipv6" } else { "ipv4" };
            let name = if first == Some(key) { KUBERNETES.to_owned() } else { format!("{KUBERNETES}-{family}-{port}") };
            slice(&name, (is_v6, port), addresses)
        });
        named.collect()
    }

    /// Returns the equivalent Endpoints for clients that do not use EndpointSlices, labelled so that it is not
    /// mirrored.
    pub(in crate::server) fn endpoints(&self) -> Value {
        let mut endpoints = json!({
            "apiVersion": "v1",
            "kind": "Endpoints",
            "metadata": {
                "name": KUBERNETES,
                "namespace": "default",
                "labels": {"endpointslice.kubernetes.io/skip-mirror": "true"},
            },
        });
        if !self.0.is_empty() {
            endpoints["subsets"] = self.0.iter().map(|((_, port), backends)| subset(*port, backends)).collect();
        }
        endpoints
    }
}

/// Annotates the masters' slice with any non-default Raft ports, so that nodes and controllers do not use them for
/// Services.
pub(in crate::server) fn with_raft_ports(mut slice: Value, ports: &BTreeSet<u16>) -> Value {
    let others: Vec<String> = ports.iter().filter(|port| **port != RAFT).map(u16::to_string).collect();
    if !others.is_empty() {
        slice["metadata"]["annotations"] = json!({RAFT_PORTS_ANNOTATION: others.join(",")});
    }
    slice
}

fn subset(port: u16, backends: &[Backend]) -> Value {
    let mut subset = json!({"ports": [https(port)]});
    for (field, is_ready) in [("addresses", true), ("notReadyAddresses", false)] {
        let listed = backends.iter().filter(|backend| backend.is_ready == is_ready);
        let addresses: Vec<Value> = listed.map(|backend| json!({"ip": backend.address.to_string()})).collect();
        if !addresses.is_empty() {
            subset[field] = addresses.into();
        }
    }
    subset
}

fn https(port: u16) -> Value {
    json!({"name": "https", "port": port, "protocol": "TCP"})
}

fn slice(name: &str, (is_v6, port): (bool, u16), addresses: &[Backend]) -> Value {
    let endpoint = |Backend { address, is_ready }: &Backend| {
        let conditions = json!({"ready": is_ready, "serving": is_ready, "terminating": false});
        json!({"addresses": [address.to_string()], "conditions": conditions})
    };
    json!({
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "name": name,
            "namespace": "default",
            "labels": {"kubernetes.io/service-name": KUBERNETES, MANAGED_BY: MANAGER},
        },
        "addressType": if is_v6 { "IPv6" } else { "IPv4" },
        "endpoints": addresses.iter().map(endpoint).collect::<Vec<Value>>(),
        "ports": [https(port)],
    })
}

fn priority_class((name, value): (&str, i64)) -> Value {
    let subject = if name == "system-node-critical" {
        "must not be moved from their current node"
    } else {
        "must run in the cluster"
    };
    let description = format!("Used for system critical pods that {subject}.");
    json!({
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": name},
        "value": value,
        "description": description,
    })
}

/// Returns the ServiceCIDR object with the ranges from which all masters allocate Service addresses.
fn service_ranges(cidrs: &[String]) -> Value {
    json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "ServiceCIDR",
        "metadata": {"name": "kubernetes"},
        "spec": {"cidrs": cidrs},
    })
}

/// Returns `current` with the CIDR of a newly added second address family, or `None` if none was added.
pub(in crate::server) fn with_second_range(mut current: Value, desired: &Value) -> Option<Value> {
    let [before, after] = [&current, desired].map(|ranges| list(ranges, "/spec/cidrs"));
    let is_added = before.len() == 1 && after.len() == 2 && after.first() == before.first();
    is_added.then(|| {
        current["spec"]["cidrs"] = desired["spec"]["cidrs"].clone();
        current
    })
}

fn namespace(name: &str) -> Value {
    let mut namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
    if name == security_settings::NAMESPACE {
        namespace["metadata"]["annotations"] = json!({SECURITY_DEFAULTS: security_settings::ENFORCE});
    }
    namespace
}

/// Returns the initial security settings for a cluster, given its `kube-system` namespace.
pub(in crate::server) fn security_settings(kube_system: &Value) -> Value {
    let is_new_cluster = kube_system["metadata"]["annotations"][SECURITY_DEFAULTS] == security_settings::ENFORCE;
    let mode = if is_new_cluster { security_settings::ENFORCE } else { security_settings::WARN };
    let data = BTreeMap::from(Protection::ALL.map(|protection| (protection.key(), mode)));
    let metadata = json!({"name": security_settings::NAME, "namespace": security_settings::NAMESPACE});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})
}

/// The ServiceAccount of the ingress proxy.
fn ingress_account() -> Value {
    let metadata = json!({"name": ingress::NAME, "namespace": ingress::NAMESPACE});
    json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata})
}

fn ingress_priority() -> Value {
    json!({
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": ingress::PRIORITY_CLASS},
        "value": 1_000_000_000,
        "preemptionPolicy": "Never",
        "description": "Used for the pods of the ingress controller.",
    })
}

fn kubernetes_service(address: &str) -> Value {
    let labels = json!({"component": "apiserver", "provider": "kubernetes"});
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": KUBERNETES, "namespace": "default", "labels": labels},
        "spec": {
            "type": "ClusterIP",
            "clusterIP": address,
            "ports": [{"name": "https", "port": 443, "targetPort": 6443, "protocol": "TCP"}],
        },
    })
}

/// Returns the cluster DNS Service. It has no selector, because every node answers at this address itself. With an
/// empty `address`, any free one is allocated.
pub(in crate::server) fn dns_service(address: &str) -> Value {
    let labels =
        json!({"k8s-app": "kube-dns", "kubernetes.io/cluster-service": "true", "kubernetes.io/name": "KubeDNS"});
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "kube-dns", "namespace": "kube-system", "labels": labels},
        "spec": {
            "type": "ClusterIP",
            "clusterIP": address,
            "ports": [
                {"name": "dns", "port": 53, "targetPort": 53, "protocol": "UDP"},
                {"name": "dns-tcp", "port": 53, "targetPort": 53, "protocol": "TCP"},
            ],
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protections_are_enforced_in_new_clusters_and_warn_in_upgraded_ones() {
        let enforced = |kube_system: &Value| {
            let settings = security_settings(kube_system);
            Protection::ALL.into_iter().filter(|protection| protection.is_enforced(Some(&settings))).count()
        };
        assert_eq!(enforced(&namespace("kube-system")), Protection::ALL.len());
        assert_eq!(enforced(&json!({"metadata": {"name": "kube-system"}})), 0);
    }

    #[test]
    fn every_default_is_a_valid_object() {
        let masters = MasterEndpoints::parse(&["10.0.0.1:6443".into()]);
        let endpoints = masters
            .slices(Family::V4)
            .into_iter()
            .chain([masters.endpoints(), MasterEndpoints::parse(&[]).endpoints()]);
        for mut object in all("10.43.0.1", &["10.43.0.0/16".to_owned()]).into_iter().chain(endpoints) {
            let (version, kind) = (object["apiVersion"].as_str().unwrap(), object["kind"].as_str().unwrap());
            let kind = xebec_kinds::kinds::find_api_version(version, kind).unwrap();
            assert_eq!(kind.check_schema(&object).unwrap().len(), 0, "{object}");
            kind.apply_defaults(&mut object);
            assert!(kind.validate_create(&object).is_empty(), "{object}: {:?}", kind.validate_create(&object));
        }
    }

    #[test]
    fn service_cidrs_are_added_but_never_removed() {
        let ranges = |cidrs: &[&str]| json!({"metadata": {"uid": "u"}, "spec": {"cidrs": cidrs}});
        let (one, both) = (ranges(&["10.43.0.0/16"]), ranges(&["10.43.0.0/16", "fd00:43::/112"]));
        assert_eq!(with_second_range(one.clone(), &both), Some(both.clone()));
        for (current, desired) in [(&one, &one), (&both, &one), (&both, &both), (&ranges(&["10.9.0.0/16"]), &both)] {
            assert_eq!(with_second_range(current.clone(), desired), None);
        }
    }

    #[test]
    fn master_endpoints_are_grouped_by_port() {
        let masters = ["10.0.0.1:6443", "10.0.0.2:6443", "10.0.0.3:7443", "m4.example:6443"].map(str::to_owned);
        let slices = MasterEndpoints::parse(&masters).slices(Family::V4);
        let shape = |slice: &Value| (slice["metadata"]["name"].clone(), slice["endpoints"].as_array().unwrap().len());
        let shapes: Vec<_> = slices.iter().map(shape).collect();
        assert_eq!(shapes, [(json!("kubernetes"), 2), (json!("kubernetes-ipv4-7443"), 1)]);
        let endpoints = MasterEndpoints::parse(&masters).endpoints();
        let subset = |port: u16, addresses: Value| json!({"addresses": addresses, "ports": [https(port)]});
        let first = subset(6443, json!([{"ip": "10.0.0.1"}, {"ip": "10.0.0.2"}]));
        assert_eq!(endpoints["subsets"], json!([first, subset(7443, json!([{"ip": "10.0.0.3"}]))]));
    }

    #[test]
    fn first_slice_of_the_service_family_is_named_after_the_service() {
        let masters = MasterEndpoints::parse(&["10.0.0.1:6443", "[fd00::2]:6443", "[fd00::3]:7443"].map(str::to_owned));
        let names = |service_family| {
            masters.slices(service_family).iter().map(|slice| slice["metadata"]["name"].clone()).collect::<Vec<_>>()
        };
        assert_eq!(names(Family::V4), ["kubernetes", "kubernetes-ipv6-6443", "kubernetes-ipv6-7443"]);
        assert_eq!(names(Family::V6), ["kubernetes-ipv4-6443", "kubernetes", "kubernetes-ipv6-7443"]);
    }

    #[test]
    fn master_with_a_loopback_address_is_not_an_endpoint() {
        let masters = MasterEndpoints::parse(&["127.0.0.1:6443".to_owned()]);
        assert_eq!(masters.slices(Family::V4), Vec::<Value>::new());
        assert_eq!(masters.endpoints()["subsets"], Value::Null);
    }

    #[test]
    fn unready_master_stays_listed() {
        let all = ["10.0.0.1:6443", "10.0.0.2:6443"].map(str::to_owned);
        let masters = MasterEndpoints::parse(&all).with_unready(&all[1..]);
        let subset = json!({"addresses": [{"ip": "10.0.0.1"}], "notReadyAddresses": [{"ip": "10.0.0.2"}], "ports": [https(6443)]});
        assert_eq!(masters.endpoints()["subsets"], json!([subset]));
        let slice = &masters.slices(Family::V4)[0];
        assert_eq!([0, 1].map(|index| slice["endpoints"][index]["conditions"]["ready"] == true), [true, false]);
    }
}
