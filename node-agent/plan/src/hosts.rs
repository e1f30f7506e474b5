//! The files that tell a pod its name and where names are resolved: hostname, /etc/hosts, /etc/resolv.conf.

use std::fmt::Write as _;
use std::net::IpAddr;

use k8s_openapi::api::core::v1::{Pod, PodSpec};

use crate::addresses::Addresses;

/// Host names are no longer than this; the kernel refuses more.
const LONGEST_HOSTNAME: usize = 63;
const LONGEST_KERNEL_NAME: usize = 64;

/// The first line is known to programs that ask who wrote the file.
const HOSTS: &str =
    "# Kubernetes-managed hosts file.\n127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n";

/// The pod's host name: what its spec says, else its own name; the node's if it shares the node's network.
pub fn hostname(pod: &Pod, node_name: &str) -> String {
    let spec = pod.spec.as_ref();
    if shares_network(pod) {
        return node_name.to_owned();
    }
    if let Some(name) = spec.and_then(|spec| spec.hostname_override.clone()) {
        return name;
    }
    let own = spec.and_then(|spec| spec.hostname.as_deref()).filter(|name| !name.is_empty());
    let name = own.or(pod.metadata.name.as_deref()).unwrap_or("pod");
    name.chars().take(LONGEST_HOSTNAME).collect::<String>().trim_end_matches(['-', '.']).to_owned()
}

fn shares_network(pod: &Pod) -> bool {
    pod.spec.as_ref().and_then(|spec| spec.host_network) == Some(true)
}

/// The name by which the cluster's name server knows the pod; absent without a subdomain.
fn full_name(pod: &Pod, hostname: &str, cluster_domain: &str) -> Option<String> {
    let spec = pod.spec.as_ref().filter(|spec| spec.hostname_override.is_none())?;
    let subdomain = spec.subdomain.as_deref().filter(|name| !name.is_empty())?;
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    Some(format!("{hostname}.{subdomain}.{namespace}.svc.{cluster_domain}"))
}

/// A pod asks for its full name as host name, and the kernel takes none of this length.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("setHostnameAsFQDN: the kernel takes host names of 64 characters at most, and \"{0}\" is longer")]
pub struct LongHostname(String);

/// What the pod's kernel calls it: its host name, or with `setHostnameAsFQDN` its full name.
pub fn kernel_name(pod: &Pod, node_name: &str, cluster_domain: &str) -> Result<String, LongHostname> {
    let hostname = hostname(pod, node_name);
    let wanted = pod.spec.as_ref().and_then(|spec| spec.set_hostname_as_fqdn) == Some(true) && !shares_network(pod);
    match full_name(pod, &hostname, cluster_domain).filter(|_| wanted) {
        Some(full) if full.len() > LONGEST_KERNEL_NAME => Err(LongHostname(full)),
        Some(full) => Ok(full),
        None => Ok(hostname),
    }
}

/// `/etc/hosts`; a pod that shares the node's network has what is in the node's.
pub fn hosts_file(pod: &Pod, addresses: Addresses, hostname: &str, cluster_domain: &str, of_node: &str) -> String {
    let mut text = if shares_network(pod) {
        format!("# Kubernetes-managed hosts file (host network).\n{}\n", of_node.trim_end())
    } else {
        let full = full_name(pod, hostname, cluster_domain).map(|name| name + "\t").unwrap_or_default();
        let lines = addresses.all().map(|address| format!("{address}\t{full}{hostname}\n"));
        std::iter::once(HOSTS.to_owned()).chain(lines).collect()
    };
    for alias in pod.spec.iter().flat_map(|spec| spec.host_aliases.iter().flatten()) {
        let names = alias.hostnames.as_deref().unwrap_or_default().join("\t");
        writeln!(text, "{}\t{names}", alias.ip).expect("strings can be written to");
    }
    text
}

/// Where the cluster resolves names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterDns {
    /// The cluster's name server; without one, pods use the node's.
    pub server: Option<IpAddr>,
    /// Such as `cluster.local`.
    pub domain: String,
}

/// Whether the pod's policy is to ask the cluster's name server.
pub fn asks_cluster(spec: &PodSpec) -> bool {
    match spec.dns_policy.as_deref().unwrap_or("ClusterFirst") {
        "ClusterFirst" => spec.host_network != Some(true),
        policy => policy == "ClusterFirstWithHostNet",
    }
}

/// The name servers of a `resolv.conf`.
pub fn name_servers(resolv_conf: &str) -> Vec<IpAddr> {
    Conf::parse(resolv_conf).servers.iter().filter_map(|server| server.parse().ok()).collect()
}

/// The search list of a `resolv.conf`.
pub fn search_domains(resolv_conf: &str) -> Vec<String> {
    Conf::parse(resolv_conf).searches
}

/// Whether a `resolv.conf` names servers at loopback only, as behind systemd-resolved. Pods have a loopback of their own.
pub fn is_for_node_only(resolv_conf: &str) -> bool {
    let servers = name_servers(resolv_conf);
    !servers.is_empty() && servers.iter().all(IpAddr::is_loopback)
}

/// `/etc/resolv.conf`, from the pod's policy, the cluster's name server, and the node's own file.
pub fn resolv_conf(spec: &PodSpec, namespace: &str, cluster: &ClusterDns, of_node: &str) -> String {
    let mut conf = base(spec, namespace, cluster, of_node);
    if let Some(more) = &spec.dns_config {
        add_new(&mut conf.servers, more.nameservers.iter().flatten());
        add_new(&mut conf.searches, more.searches.iter().flatten());
        for option in more.options.iter().flatten() {
            conf.set_option(option.name.as_deref().unwrap_or_default(), option.value.as_deref());
        }
    }
    conf.text()
}

fn add_new<'a>(known: &mut Vec<String>, more: impl Iterator<Item = &'a String>) {
    for new in more {
        if !known.contains(new) {
            known.push(new.clone());
        }
    }
}

#[derive(Default)]
struct Conf {
    servers: Vec<String>,
    searches: Vec<String>,
    options: Vec<String>,
}

impl Conf {
    fn parse(text: &str) -> Conf {
        let mut conf = Conf::default();
        for line in text.lines() {
            let mut words = line.split_whitespace();
            match words.next() {
                Some("nameserver") => conf.servers.extend(words.take(1).map(str::to_owned)),
                // The root is searched anyway, and some resolvers stumble over it.
                Some("search" | "domain") => {
                    conf.searches = words.filter(|word| *word != ".").map(str::to_owned).collect();
                }
                Some("options") => conf.options.extend(words.map(str::to_owned)),
                _ => {}
            }
        }
        conf
    }

    /// In the place of the option of this name, for resolvers differ in which of two they take. An empty value is none.
    fn set_option(&mut self, name: &str, value: Option<&str>) {
        let value = value.filter(|value| !value.is_empty());
        let option = value.map_or_else(|| name.to_owned(), |value| format!("{name}:{value}"));
        let is_same = |other: &&mut String| other.split(':').next() == Some(name);
        match self.options.iter_mut().find(is_same) {
            Some(other) => *other = option,
            None => self.options.push(option),
        }
    }

    fn text(&self) -> String {
        let servers = self.servers.iter().map(|server| format!("nameserver {server}\n"));
        let search = (!self.searches.is_empty()).then(|| format!("search {}\n", self.searches.join(" ")));
        let options = (!self.options.is_empty()).then(|| format!("options {}\n", self.options.join(" ")));
        servers.chain(search).chain(options).collect()
    }
}

fn base(spec: &PodSpec, namespace: &str, cluster: &ClusterDns, of_node: &str) -> Conf {
    if spec.dns_policy.as_deref() == Some("None") {
        return Conf::default();
    }
    let node = Conf::parse(of_node);
    let Some(server) = cluster.server.filter(|_| asks_cluster(spec)) else {
        return if spec.host_network == Some(true) { node } else { from_pod(node, cluster) };
    };
    let domain = &cluster.domain;
    let own = [format!("{namespace}.svc.{domain}"), format!("svc.{domain}"), domain.clone()];
    Conf {
        servers: vec![server.to_string()],
        searches: own.into_iter().chain(node.searches).collect(),
        options: vec!["ndots:5".to_owned()],
    }
}

/// The node's servers as a pod with a network of its own reaches them: those at the node's loopback through the cluster's server.
fn from_pod(mut node: Conf, cluster: &ClusterDns) -> Conf {
    let is_near = |server: &String| server.parse().is_ok_and(|server: IpAddr| server.is_loopback());
    if let Some(server) = cluster.server.filter(|_| node.servers.iter().any(is_near)) {
        node.servers.retain(|server| !is_near(server));
        if node.servers.is_empty() {
            node.servers.push(server.to_string());
        }
    }
    node
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(spec: serde_json::Value) -> Pod {
        serde_json::from_value(json!({"metadata": {"name": "p", "namespace": "shop"}, "spec": spec})).unwrap()
    }

    #[test]
    fn the_hosts_file_says_who_wrote_it_and_keeps_what_the_node_has() {
        let file = |spec| hosts_file(&pod(spec), [10, 42, 0, 2].into(), "p", "cluster.local", "10.0.0.9\tnas\n");
        let own = file(json!({"containers": [], "subdomain": "web"}));
        assert!(own.starts_with("# Kubernetes-managed hosts file.\n"), "{own}");
        assert!(own.ends_with("\n10.42.0.2\tp.web.shop.svc.cluster.local\tp\n"), "{own}");
        let both = Addresses { v6: Some("fd00::2".parse().unwrap()), ..[10, 42, 0, 2].into() };
        let own = hosts_file(&pod(json!({"containers": []})), both, "p", "cluster.local", "");
        assert!(own.ends_with("\n10.42.0.2\tp\nfd00::2\tp\n"), "{own}");
        let alias = json!([{"ip": "10.0.0.8", "hostnames": ["tape"]}]);
        let shared = file(json!({"containers": [], "hostNetwork": true, "hostAliases": alias}));
        assert_eq!(shared, "# Kubernetes-managed hosts file (host network).\n10.0.0.9\tnas\n10.0.0.8\ttape\n");
    }

    #[test]
    fn a_pod_may_be_called_by_its_full_name() {
        let name = |spec| kernel_name(&pod(spec), "n1", "cluster.local").map_err(|error| error.0);
        assert_eq!(name(json!({"containers": [], "subdomain": "web"})), Ok("p".into()));
        let full = |subdomain: &str| json!({"containers": [], "subdomain": subdomain, "setHostnameAsFQDN": true});
        assert_eq!(name(full("web")), Ok("p.web.shop.svc.cluster.local".into()));
        assert_eq!(name(json!({"containers": [], "setHostnameAsFQDN": true})), Ok("p".into()));
        assert_eq!(name(full(&"w".repeat(40))).unwrap_err().len(), 65);
        assert_eq!(name(json!({"containers": [], "hostnameOverride": "a.b", "subdomain": "web"})), Ok("a.b".into()));
    }

    #[test]
    fn options_of_the_pod_take_the_place_of_the_clusters() {
        let cluster = ClusterDns { server: Some([10, 43, 0, 10].into()), domain: "cluster.local".into() };
        let options = json!([{"name": "ndots", "value": "2"}, {"name": "edns0"}, {"name": "rotate", "value": ""}]);
        let spec: PodSpec =
            serde_json::from_value(json!({"containers": [], "dnsConfig": {"options": options}})).unwrap();
        assert!(resolv_conf(&spec, "shop", &cluster, "").ends_with("\noptions ndots:2 edns0 rotate\n"));
    }

    #[test]
    fn cluster_names_come_first_and_the_node_is_the_fallback() {
        let cluster = ClusterDns { server: Some([10, 43, 0, 10].into()), domain: "cluster.local".into() };
        let of_node = "nameserver 1.1.1.1\nsearch corp\n";
        assert_eq!(
            resolv_conf(&PodSpec::default(), "shop", &cluster, of_node),
            "nameserver 10.43.0.10\nsearch shop.svc.cluster.local svc.cluster.local cluster.local corp\noptions ndots:5\n"
        );
        let none = ClusterDns { server: None, ..cluster.clone() };
        assert_eq!(resolv_conf(&PodSpec::default(), "shop", &none, of_node), of_node);
        let default = PodSpec { dns_policy: Some("Default".into()), ..PodSpec::default() };
        assert_eq!(resolv_conf(&default, "shop", &cluster, of_node), of_node);
    }

    #[test]
    fn each_policy_has_its_servers() {
        let cluster = ClusterDns { server: Some([10, 43, 0, 10].into()), domain: "corp.example".into() };
        let servers = |policy: &str, host_network: bool, of_node: &str| {
            let spec = json!({"containers": [], "dnsPolicy": policy, "hostNetwork": host_network, "dnsConfig": {"nameservers": ["192.0.2.9", "10.43.0.10"]}});
            let spec: PodSpec = serde_json::from_value(spec).unwrap();
            name_servers(&resolv_conf(&spec, "shop", &cluster, of_node))
                .iter()
                .map(IpAddr::to_string)
                .collect::<Vec<_>>()
        };
        let far = "nameserver 192.0.2.1\n";
        assert_eq!(servers("ClusterFirst", false, far), ["10.43.0.10", "192.0.2.9"]);
        assert_eq!(servers("ClusterFirst", true, far), ["192.0.2.1", "192.0.2.9", "10.43.0.10"]);
        assert_eq!(servers("ClusterFirstWithHostNet", true, far), ["10.43.0.10", "192.0.2.9"]);
        assert_eq!(servers("Default", false, far), ["192.0.2.1", "192.0.2.9", "10.43.0.10"]);
        assert_eq!(servers("None", false, far), ["192.0.2.9", "10.43.0.10"]);
        let stub = "nameserver 127.0.0.53\noptions edns0 trust-ad\nsearch .\n";
        assert!(is_for_node_only(stub) && !is_for_node_only(far) && !is_for_node_only(""));
        assert_eq!(servers("Default", false, stub), ["10.43.0.10", "192.0.2.9"]);
        assert_eq!(servers("Default", true, stub), ["127.0.0.53", "192.0.2.9", "10.43.0.10"]);
        let default = PodSpec { dns_policy: Some("Default".into()), ..PodSpec::default() };
        let text = resolv_conf(&default, "shop", &cluster, stub);
        assert_eq!(text, "nameserver 10.43.0.10\noptions edns0 trust-ad\n");
    }
}
