//! A pod's host name, `/etc/hosts` and `/etc/resolv.conf`.

use std::fmt::Write as _;
use std::net::IpAddr;

use k8s_openapi::api::core::v1::{Pod, PodSpec};

use crate::network::addresses::Addresses;

/// Maximum length of a pod's host name. The kernel's own limit follows.
const MAX_HOSTNAME_LENGTH: usize = 63;
const MAX_KERNEL_HOSTNAME_LENGTH: usize = 64;

/// Some applications check the first line to detect a managed file.
const HOSTS_HEADER: &str =
    "# Kubernetes-managed hosts file.\n127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n";

/// Returns the pod's host name: from its spec, or else its name. A host-network pod uses the node's name.
pub fn hostname(pod: &Pod, node_name: &str) -> String {
    let spec = pod.spec.as_ref();
    if uses_host_network(pod) {
        return node_name.to_owned();
    }
    if let Some(name) = spec.and_then(|spec| spec.hostname_override.clone()) {
        return name;
    }
    let configured = spec.and_then(|spec| spec.hostname.as_deref()).filter(|name| !name.is_empty());
    let name = configured.or(pod.metadata.name.as_deref()).unwrap_or("pod");
    name.chars().take(MAX_HOSTNAME_LENGTH).collect::<String>().trim_end_matches(['-', '.']).to_owned()
}

fn uses_host_network(pod: &Pod) -> bool {
    pod.spec.as_ref().and_then(|spec| spec.host_network) == Some(true)
}

/// Returns the pod's FQDN in cluster DNS, or `None` if it has no subdomain.
fn fqdn(pod: &Pod, hostname: &str, cluster_domain: &str) -> Option<String> {
    let spec = pod.spec.as_ref().filter(|spec| spec.hostname_override.is_none())?;
    let subdomain = spec.subdomain.as_deref().filter(|name| !name.is_empty())?;
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    Some(format!("{hostname}.{subdomain}.{namespace}.svc.{cluster_domain}"))
}

/// The pod sets `setHostnameAsFQDN`, and its FQDN is too long for the kernel.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("setHostnameAsFQDN: FQDN \"{0}\" is too long; the kernel allows at most 64 characters")]
pub struct HostnameTooLong(String);

/// Returns the host name to set in the kernel: the pod's host name, or its FQDN with `setHostnameAsFQDN`.
pub fn kernel_hostname(pod: &Pod, node_name: &str, cluster_domain: &str) -> Result<String, HostnameTooLong> {
    let hostname = hostname(pod, node_name);
    let use_fqdn =
        pod.spec.as_ref().and_then(|spec| spec.set_hostname_as_fqdn) == Some(true) && !uses_host_network(pod);
    match fqdn(pod, &hostname, cluster_domain).filter(|_| use_fqdn) {
        Some(full) if full.len() > MAX_KERNEL_HOSTNAME_LENGTH => Err(HostnameTooLong(full)),
        Some(full) => Ok(full),
        None => Ok(hostname),
    }
}

/// Builds `/etc/hosts`. A host-network pod gets the entries of the node's file.
pub fn hosts_file(pod: &Pod, addresses: Addresses, hostname: &str, cluster_domain: &str, node_file: &str) -> String {
    let mut text = if uses_host_network(pod) {
        format!("# Kubernetes-managed hosts file (host network).\n{}\n", node_file.trim_end())
    } else {
        let full = fqdn(pod, hostname, cluster_domain).map(|name| name + "\t").unwrap_or_default();
        let lines = addresses.all().map(|address| format!("{address}\t{full}{hostname}\n"));
        std::iter::once(HOSTS_HEADER.to_owned()).chain(lines).collect()
    };
    for alias in pod.spec.iter().flat_map(|spec| spec.host_aliases.iter().flatten()) {
        let names = alias.hostnames.as_deref().unwrap_or_default().join("\t");
        writeln!(text, "{}\t{names}", alias.ip).expect("writing to a String cannot fail");
    }
    text
}

/// The cluster's DNS settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterDns {
    /// The cluster DNS address. If unset, pods use the node's name servers.
    pub server: Option<IpAddr>,
    /// The cluster domain, such as `cluster.local`.
    pub domain: String,
}

/// Whether the pod's `dnsPolicy` selects cluster DNS.
pub fn uses_cluster_dns(spec: &PodSpec) -> bool {
    match spec.dns_policy.as_deref().unwrap_or("ClusterFirst") {
        "ClusterFirst" => spec.host_network != Some(true),
        policy => policy == "ClusterFirstWithHostNet",
    }
}

/// Returns the name servers in a `resolv.conf`.
pub fn name_servers(resolv_conf: &str) -> Vec<IpAddr> {
    ResolvConf::parse(resolv_conf).servers.iter().filter_map(|server| server.parse().ok()).collect()
}

/// Returns the search list in a `resolv.conf`.
pub fn search_domains(resolv_conf: &str) -> Vec<String> {
    ResolvConf::parse(resolv_conf).searches
}

/// Whether a `resolv.conf` lists only loopback servers, as with systemd-resolved. Pods cannot reach those, because they
/// have their own loopback.
pub fn has_only_loopback_servers(resolv_conf: &str) -> bool {
    let servers = name_servers(resolv_conf);
    !servers.is_empty() && servers.iter().all(IpAddr::is_loopback)
}

/// Builds `/etc/resolv.conf` from the pod's DNS settings, the cluster's, and the node's own file.
pub fn resolv_conf(spec: &PodSpec, namespace: &str, cluster: &ClusterDns, node_file: &str) -> String {
    let mut conf = base(spec, namespace, cluster, node_file);
    if let Some(dns_config) = &spec.dns_config {
        add_new(&mut conf.servers, dns_config.nameservers.iter().flatten());
        add_new(&mut conf.searches, dns_config.searches.iter().flatten());
        for option in dns_config.options.iter().flatten() {
            conf.set_option(option.name.as_deref().unwrap_or_default(), option.value.as_deref());
        }
    }
    conf.text()
}

fn add_new<'a>(existing: &mut Vec<String>, additions: impl Iterator<Item = &'a String>) {
    for new in additions {
        if !existing.contains(new) {
            existing.push(new.clone());
        }
    }
}

#[derive(Default)]
struct ResolvConf {
    servers: Vec<String>,
    searches: Vec<String>,
    options: Vec<String>,
}

impl ResolvConf {
    fn parse(text: &str) -> ResolvConf {
        let mut conf = ResolvConf::default();
        for line in text.lines() {
            let mut words = line.split_whitespace();
            match words.next() {
                Some("nameserver") => conf.servers.extend(words.take(1).map(str::to_owned)),
                // The root domain is always searched, and some resolvers fail if it is listed.
                Some("search" | "domain") => {
                    conf.searches = words.filter(|word| *word != ".").map(str::to_owned).collect();
                }
                Some("options") => conf.options.extend(words.map(str::to_owned)),
                _ => {}
            }
        }
        conf
    }

    /// Replaces an existing option of the same name, because resolvers disagree on which duplicate wins. An empty value
    /// is omitted.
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

fn base(spec: &PodSpec, namespace: &str, cluster: &ClusterDns, node_file: &str) -> ResolvConf {
    if spec.dns_policy.as_deref() == Some("None") {
        return ResolvConf::default();
    }
    let node = ResolvConf::parse(node_file);
    let Some(server) = cluster.server.filter(|_| uses_cluster_dns(spec)) else {
        return if spec.host_network == Some(true) { node } else { without_loopback(node, cluster) };
    };
    let domain = &cluster.domain;
    let cluster_searches = [format!("{namespace}.svc.{domain}"), format!("svc.{domain}"), domain.clone()];
    ResolvConf {
        servers: vec![server.to_string()],
        searches: cluster_searches.into_iter().chain(node.searches).collect(),
        options: vec!["ndots:5".to_owned()],
    }
}

/// Adapts the node's servers for a pod with its own network namespace: loopback servers are removed, and cluster DNS is
/// used if none remain.
fn without_loopback(mut node: ResolvConf, cluster: &ClusterDns) -> ResolvConf {
    let is_loopback = |server: &String| server.parse().is_ok_and(|server: IpAddr| server.is_loopback());
    if let Some(server) = cluster.server.filter(|_| node.servers.iter().any(is_loopback)) {
        node.servers.retain(|server| !is_loopback(server));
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
    fn hosts_file_has_the_managed_header_and_host_network_entries() {
        let file = |spec| hosts_file(&pod(spec), [10, 42, 0, 2].into(), "p", "cluster.local", "10.0.0.9\tnas\n");
        let contents = file(json!({"containers": [], "subdomain": "web"}));
        assert!(contents.starts_with("# Kubernetes-managed hosts file.\n"), "{contents}");
        assert!(contents.ends_with("\n10.42.0.2\tp.web.shop.svc.cluster.local\tp\n"), "{contents}");
        let both = Addresses { v6: Some("fd00::2".parse().unwrap()), ..[10, 42, 0, 2].into() };
        let contents = hosts_file(&pod(json!({"containers": []})), both, "p", "cluster.local", "");
        assert!(contents.ends_with("\n10.42.0.2\tp\nfd00::2\tp\n"), "{contents}");
        let alias = json!([{"ip": "10.0.0.8", "hostnames": ["tape"]}]);
        let shared = file(json!({"containers": [], "hostNetwork": true, "hostAliases": alias}));
        assert_eq!(shared, "# Kubernetes-managed hosts file (host network).\n10.0.0.9\tnas\n10.0.0.8\ttape\n");
    }

    #[test]
    fn set_hostname_as_fqdn_uses_the_fqdn() {
        let name = |spec| kernel_hostname(&pod(spec), "n1", "cluster.local").map_err(|error| error.0);
        assert_eq!(name(json!({"containers": [], "subdomain": "web"})), Ok("p".into()));
        let full = |subdomain: &str| json!({"containers": [], "subdomain": subdomain, "setHostnameAsFQDN": true});
        assert_eq!(name(full("web")), Ok("p.web.shop.svc.cluster.local".into()));
        assert_eq!(name(json!({"containers": [], "setHostnameAsFQDN": true})), Ok("p".into()));
        assert_eq!(name(full(&"w".repeat(40))).unwrap_err().len(), 65);
        assert_eq!(name(json!({"containers": [], "hostnameOverride": "a.b", "subdomain": "web"})), Ok("a.b".into()));
    }

    #[test]
    fn pod_dns_options_override_the_defaults() {
        let cluster = ClusterDns { server: Some([10, 43, 0, 10].into()), domain: "cluster.local".into() };
        let options = json!([{"name": "ndots", "value": "2"}, {"name": "edns0"}, {"name": "rotate", "value": ""}]);
        let spec: PodSpec =
            serde_json::from_value(json!({"containers": [], "dnsConfig": {"options": options}})).unwrap();
        assert!(resolv_conf(&spec, "shop", &cluster, "").ends_with("\noptions ndots:2 edns0 rotate\n"));
    }

    #[test]
    fn cluster_names_come_first_and_the_node_is_the_fallback() {
        let cluster = ClusterDns { server: Some([10, 43, 0, 10].into()), domain: "cluster.local".into() };
        let node_file = "nameserver 1.1.1.1\nsearch corp\n";
        assert_eq!(
            resolv_conf(&PodSpec::default(), "shop", &cluster, node_file),
            "nameserver 10.43.0.10\nsearch shop.svc.cluster.local svc.cluster.local cluster.local corp\noptions ndots:5\n"
        );
        let none = ClusterDns { server: None, ..cluster.clone() };
        assert_eq!(resolv_conf(&PodSpec::default(), "shop", &none, node_file), node_file);
        let default = PodSpec { dns_policy: Some("Default".into()), ..PodSpec::default() };
        assert_eq!(resolv_conf(&default, "shop", &cluster, node_file), node_file);
    }

    #[test]
    fn each_dns_policy_selects_its_servers() {
        let cluster = ClusterDns { server: Some([10, 43, 0, 10].into()), domain: "corp.example".into() };
        let servers = |policy: &str, host_network: bool, node_file: &str| {
            let spec = json!({"containers": [], "dnsPolicy": policy, "hostNetwork": host_network, "dnsConfig": {"nameservers": ["192.0.2.9", "10.43.0.10"]}});
            let spec: PodSpec = serde_json::from_value(spec).unwrap();
            name_servers(&resolv_conf(&spec, "shop", &cluster, node_file))
                .iter()
                .map(IpAddr::to_string)
                .collect::<Vec<_>>()
        };
        let remote = "nameserver 192.0.2.1\n";
        assert_eq!(servers("ClusterFirst", false, remote), ["10.43.0.10", "192.0.2.9"]);
        assert_eq!(servers("ClusterFirst", true, remote), ["192.0.2.1", "192.0.2.9", "10.43.0.10"]);
        assert_eq!(servers("ClusterFirstWithHostNet", true, remote), ["10.43.0.10", "192.0.2.9"]);
        assert_eq!(servers("Default", false, remote), ["192.0.2.1", "192.0.2.9", "10.43.0.10"]);
        assert_eq!(servers("None", false, remote), ["192.0.2.9", "10.43.0.10"]);
        let stub = "nameserver 127.0.0.53\noptions edns0 trust-ad\nsearch .\n";
        assert!(
            has_only_loopback_servers(stub) && !has_only_loopback_servers(remote) && !has_only_loopback_servers("")
        );
        assert_eq!(servers("Default", false, stub), ["10.43.0.10", "192.0.2.9"]);
        assert_eq!(servers("Default", true, stub), ["127.0.0.53", "192.0.2.9", "10.43.0.10"]);
        let default = PodSpec { dns_policy: Some("Default".into()), ..PodSpec::default() };
        let text = resolv_conf(&default, "shop", &cluster, stub);
        assert_eq!(text, "nameserver 10.43.0.10\noptions edns0 trust-ad\n");
    }
}
