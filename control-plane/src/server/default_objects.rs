//! The objects of [`super::leader_objects`], as plain values.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde_json::{Value, json};
use xebec_api::family::Family;
use xebec_api::reserved_ports::{RAFT, RAFT_PORTS_ANNOTATION};
use xebec_api::security_settings::{self, Protection};
use xebec_api::validation::priority_class::SYSTEM;
use xebec_api::value::list;
use xebec_controllers::ingress;
use xebec_proto::endpoint::Endpoint;

use crate::authz::defaults;
use crate::fairness::defaults as fairness;

/// The masters' Service, and what says where it leads.
pub(super) const KUBERNETES: &str = "kubernetes";
const NAMESPACES: [&str; 4] = ["default", "kube-system", "kube-public", "kube-node-lease"];
/// An annotation that `kube-system` gets only at its creation, so it distinguishes new clusters from upgraded ones.
const SECURITY_DEFAULTS: &str = "xebec.dev/security-defaults";
/// Says who keeps an EndpointSlice.
pub(super) const MANAGED_BY: &str = "endpointslice.kubernetes.io/managed-by";
/// We do.
pub(super) const MANAGER: &str = "masters.xebec.dev";

/// Everything but the name server and the Service's endpoints. Roles come first: with the first namespace, controllers have work to do.
pub(super) fn all(kubernetes_address: &str, service_cidrs: &[String]) -> Vec<Value> {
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

/// Where the `kubernetes` Service leads: the masters with an IP address, by the port that they use. A master that is known by a loopback
/// address is none: whoever followed it would find themselves.
pub(super) struct Masters(BTreeMap<(bool, u16), Vec<IpAddr>>);

impl Masters {
    /// Of their endpoints.
    pub(super) fn at(masters: &[String]) -> Masters {
        let mut by_port: BTreeMap<(bool, u16), Vec<IpAddr>> = BTreeMap::new();
        for endpoint in masters.iter().filter_map(|master| master.parse::<Endpoint>().ok()) {
            if let Some(address) = endpoint.host().parse::<IpAddr>().ok().filter(|address| !address.is_loopback()) {
                by_port.entry((address.is_ipv6(), endpoint.port())).or_default().push(address);
            }
        }
        Masters(by_port)
    }

    /// One for each port. The first of the Service's family is called as in any cluster: a slice keeps its kind of address.
    pub(super) fn slices(&self, of: Family) -> Vec<Value> {
        let first = self.0.keys().find(|(is_v6, _)| *is_v6 == (of == Family::V6));
        let named = self.0.iter().map(|(key, addresses)| {
            let (is_v6, port) = *key;
            let family = if is_v6 { "ipv6" } else { "ipv4" };
            let name = if first == Some(key) { KUBERNETES.to_owned() } else { format!("{KUBERNETES}-{family}-{port}") };
            slice(&name, (is_v6, port), addresses)
        });
        named.collect()
    }

    /// The same for programs that know no slices; and it says that no slices are to be made of it.
    pub(super) fn endpoints(&self) -> Value {
        let subset = |((_, port), addresses): (&(bool, u16), &Vec<IpAddr>)| {
            let addresses: Vec<Value> = addresses.iter().map(|address| json!({"ip": address.to_string()})).collect();
            json!({"addresses": addresses, "ports": [https(*port)]})
        };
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
            endpoints["subsets"] = self.0.iter().map(subset).collect();
        }
        endpoints
    }
}

/// The masters' slice with the Raft ports that are not the default, so that nodes and controllers keep Services off them.
pub(super) fn with_raft_ports(mut slice: Value, ports: &BTreeSet<u16>) -> Value {
    let others: Vec<String> = ports.iter().filter(|port| **port != RAFT).map(u16::to_string).collect();
    if !others.is_empty() {
        slice["metadata"]["annotations"] = json!({RAFT_PORTS_ANNOTATION: others.join(",")});
    }
    slice
}

fn https(port: u16) -> Value {
    json!({"name": "https", "port": port, "protocol": "TCP"})
}

fn slice(name: &str, (is_v6, port): (bool, u16), addresses: &[IpAddr]) -> Value {
    let conditions = json!({"ready": true, "serving": true, "terminating": false});
    let endpoint = |address: &IpAddr| json!({"addresses": [address.to_string()], "conditions": conditions});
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

/// The ranges that services take their addresses from, which are every master's to know.
fn service_ranges(cidrs: &[String]) -> Value {
    json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "ServiceCIDR",
        "metadata": {"name": "kubernetes"},
        "spec": {"cidrs": cidrs},
    })
}

/// The ranges there are with that of a family which the cluster has got since; `None` if nothing is new.
pub(super) fn with_second_range(mut present: Value, wanted: &Value) -> Option<Value> {
    let [before, after] = [&present, wanted].map(|ranges| list(ranges, "/spec/cidrs"));
    let gets_one = before.len() == 1 && after.len() == 2 && after.first() == before.first();
    gets_one.then(|| {
        present["spec"]["cidrs"] = wanted["spec"]["cidrs"].clone();
        present
    })
}

fn namespace(name: &str) -> Value {
    let mut namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
    if name == security_settings::NAMESPACE {
        namespace["metadata"]["annotations"] = json!({SECURITY_DEFAULTS: security_settings::ENFORCE});
    }
    namespace
}

/// The security settings of a cluster that has none, given its namespace `kube-system`.
pub(super) fn security_settings(kube_system: &Value) -> Value {
    let is_new_cluster = kube_system["metadata"]["annotations"][SECURITY_DEFAULTS] == security_settings::ENFORCE;
    let mode = if is_new_cluster { security_settings::ENFORCE } else { security_settings::WARN };
    let data = BTreeMap::from(Protection::ALL.map(|protection| (protection.key(), mode)));
    let metadata = json!({"name": security_settings::NAME, "namespace": security_settings::NAMESPACE});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})
}

/// As whom the proxy for Ingresses acts.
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
        "description": "Used for the pods that lead requests from outside as Ingresses say.",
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

/// Where pods resolve names. Every node answers there itself, so it chooses no pods. An empty address is any that is free.
pub(super) fn name_server(address: &str) -> Value {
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
        let masters = Masters::at(&["10.0.0.1:6443".into()]);
        let led = masters.slices(Family::V4).into_iter().chain([masters.endpoints(), Masters::at(&[]).endpoints()]);
        for mut object in all("10.43.0.1", &["10.43.0.0/16".to_owned()]).into_iter().chain(led) {
            let (version, kind) = (object["apiVersion"].as_str().unwrap(), object["kind"].as_str().unwrap());
            let kind = xebec_api::kinds::find_api_version(version, kind).unwrap();
            assert_eq!(kind.check_schema(&object).unwrap().len(), 0, "{object}");
            kind.apply_defaults(&mut object);
            assert!(kind.validate_create(&object).is_empty(), "{object}: {:?}", kind.validate_create(&object));
        }
    }

    #[test]
    fn ranges_of_services_are_added_and_never_taken_away() {
        let ranges = |cidrs: &[&str]| json!({"metadata": {"uid": "u"}, "spec": {"cidrs": cidrs}});
        let (one, both) = (ranges(&["10.43.0.0/16"]), ranges(&["10.43.0.0/16", "fd00:43::/112"]));
        assert_eq!(with_second_range(one.clone(), &both), Some(both.clone()));
        for (present, wanted) in [(&one, &one), (&both, &one), (&both, &both), (&ranges(&["10.9.0.0/16"]), &both)] {
            assert_eq!(with_second_range(present.clone(), wanted), None);
        }
    }

    #[test]
    fn the_service_leads_to_every_master_by_port() {
        let masters = ["10.0.0.1:6443", "10.0.0.2:6443", "10.0.0.3:7443", "m4.example:6443"].map(str::to_owned);
        let slices = Masters::at(&masters).slices(Family::V4);
        let shape = |slice: &Value| (slice["metadata"]["name"].clone(), slice["endpoints"].as_array().unwrap().len());
        let shapes: Vec<_> = slices.iter().map(shape).collect();
        assert_eq!(shapes, [(json!("kubernetes"), 2), (json!("kubernetes-ipv4-7443"), 1)]);
        let endpoints = Masters::at(&masters).endpoints();
        let subset = |port: u16, addresses: Value| json!({"addresses": addresses, "ports": [https(port)]});
        let first = subset(6443, json!([{"ip": "10.0.0.1"}, {"ip": "10.0.0.2"}]));
        assert_eq!(endpoints["subsets"], json!([first, subset(7443, json!([{"ip": "10.0.0.3"}]))]));
    }

    #[test]
    fn the_first_slice_of_the_services_family_is_called_as_the_service() {
        let masters = Masters::at(&["10.0.0.1:6443", "[fd00::2]:6443", "[fd00::3]:7443"].map(str::to_owned));
        let names = |of| masters.slices(of).iter().map(|slice| slice["metadata"]["name"].clone()).collect::<Vec<_>>();
        assert_eq!(names(Family::V4), ["kubernetes", "kubernetes-ipv6-6443", "kubernetes-ipv6-7443"]);
        assert_eq!(names(Family::V6), ["kubernetes-ipv4-6443", "kubernetes", "kubernetes-ipv6-7443"]);
    }

    #[test]
    fn a_master_at_loopback_is_nowhere() {
        let masters = Masters::at(&["127.0.0.1:6443".to_owned()]);
        assert_eq!(masters.slices(Family::V4), Vec::<Value>::new());
        assert_eq!(masters.endpoints()["subsets"], Value::Null);
    }
}
