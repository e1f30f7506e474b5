//! Determines which pod and Service ports to publish on localhost, and their target addresses.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};

use serde_json::Value;
use xebec_model::pod::Phase;
use xebec_model::value;

/// The protocols that can be forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Protocol {
    Tcp,
    Udp,
}

/// A port on localhost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Port {
    pub(super) number: u16,
    pub(super) protocol: Protocol,
}

/// The target of a localhost port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PublishedPort {
    /// Address to forward to; `None` if the port is already reachable on localhost.
    pub(super) target: Option<SocketAddr>,
    /// Names the Service or pod port in messages.
    pub(super) description: String,
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "localhost:{}{}", self.number, if self.protocol == Protocol::Udp { "/udp" } else { "" })
    }
}

/// Returns the ports to publish for the node with this address. If two objects claim the same port, the first wins.
pub(super) fn published(services: &[Value], pods: &[Value], node: IpAddr) -> BTreeMap<Port, PublishedPort> {
    let service_ports = services.iter().flat_map(|service| of_service(service, node));
    let mut published = BTreeMap::new();
    for (port, to) in service_ports.chain(pods.iter().flat_map(|pod| of_pod(pod, node))) {
        published.entry(port).or_insert(to);
    }
    published
}

/// Returns a Service's node ports, or its ports if it is a LoadBalancer with an address.
fn of_service(service: &Value, node: IpAddr) -> Vec<(Port, PublishedPort)> {
    let field = match service["spec"]["type"].as_str() {
        Some("NodePort") => "nodePort",
        Some("LoadBalancer") if !value::list(service, "/status/loadBalancer/ingress").is_empty() => "port",
        _ => return Vec::new(),
    };
    let to_published = |port: &Value| {
        let description = format!("port {} of {}", port["port"], display_name("service", service));
        let port = read(port, field)?;
        Some((port, PublishedPort { target: Some(SocketAddr::new(node, port.number)), description }))
    };
    value::list(service, "/spec/ports").iter().filter_map(to_published).collect()
}

fn of_pod(pod: &Value, node: IpAddr) -> Vec<(Port, PublishedPort)> {
    let is_terminated = Phase::of_value(pod).is_final();
    if is_terminated || pod["spec"]["nodeName"].is_null() || !pod["metadata"]["deletionTimestamp"].is_null() {
        return Vec::new();
    }
    let is_host_network = pod["spec"]["hostNetwork"] == true;
    let containers = ["/spec/containers", "/spec/initContainers"].into_iter().flat_map(|list| value::list(pod, list));
    let to_published = |port: &Value| {
        let address = port["hostIP"].as_str().and_then(|text| text.parse::<IpAddr>().ok());
        let address = address.filter(|address| !address.is_unspecified()).unwrap_or(node);
        let description = format!("port {} of {}", port["containerPort"], display_name("pod", pod));
        let port = read(port, "hostPort")?;
        let target = (!is_host_network && !address.is_loopback()).then(|| SocketAddr::new(address, port.number));
        Some((port, PublishedPort { target, description }))
    };
    containers.flat_map(|container| value::list(container, "/ports")).filter_map(to_published).collect()
}

fn read(port: &Value, field: &str) -> Option<Port> {
    let protocol = match port["protocol"].as_str().unwrap_or("TCP") {
        "TCP" => Protocol::Tcp,
        "UDP" => Protocol::Udp,
        _ => return None,
    };
    let number = port[field].as_u64().and_then(|number| u16::try_from(number).ok()).filter(|number| *number > 0)?;
    Some(Port { number, protocol })
}

/// Formats a name such as `service/web` or `service/db in shop`.
fn display_name(kind: &str, object: &Value) -> String {
    let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default();
    match text("namespace") {
        "default" => format!("{kind}/{}", text("name")),
        namespace => format!("{kind}/{} in {namespace}", text("name")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const NODE: &str = "10.0.0.1";

    fn check(service: &Value, pod: &Value, expect: &[&str]) {
        let found = published(std::slice::from_ref(service), std::slice::from_ref(pod), NODE.parse().unwrap());
        let actual: Vec<String> = found
            .iter()
            .map(|(port, to)| {
                format!(
                    "{port} {} {}",
                    to.target.map(|address| address.to_string()).unwrap_or_default(),
                    to.description
                )
            })
            .collect();
        assert_eq!(actual, expect);
    }

    fn service(kind: &str, status: Value) -> Value {
        let ports = json!([{"port": 80, "nodePort": 30080}, {"port": 53, "nodePort": 30053, "protocol": "UDP"}]);
        json!({"metadata": {"name": "web", "namespace": "default"}, "spec": {"type": kind, "ports": ports}, "status": status})
    }

    fn pod(host_network: bool, port: Value) -> Value {
        let containers = json!([{"ports": [port]}]);
        let spec = json!({"nodeName": "n", "hostNetwork": host_network, "containers": containers});
        json!({"metadata": {"name": "db", "namespace": "shop"}, "spec": spec, "status": {"phase": "Running"}})
    }

    #[test]
    fn node_ports_and_load_balancer_ports_are_published() {
        let no_pod = Value::Null;
        check(&service("ClusterIP", Value::Null), &no_pod, &[]);
        let ports = [
            "localhost:30053/udp 10.0.0.1:30053 port 53 of service/web",
            "localhost:30080 10.0.0.1:30080 port 80 of service/web",
        ];
        check(&service("NodePort", Value::Null), &no_pod, &ports);
        check(&service("LoadBalancer", Value::Null), &no_pod, &[]);
        let balancer = service("LoadBalancer", json!({"loadBalancer": {"ingress": [{"ip": NODE}]}}));
        let ports =
            ["localhost:53/udp 10.0.0.1:53 port 53 of service/web", "localhost:80 10.0.0.1:80 port 80 of service/web"];
        check(&balancer, &no_pod, &ports);
    }

    #[test]
    fn host_ports_are_forwarded_unless_already_on_localhost() {
        let port = json!({"containerPort": 5432, "hostPort": 15432});
        let port_on = |address: &str| json!({"containerPort": 5432, "hostPort": 15432, "hostIP": address});
        let description = "port 5432 of pod/db in shop";
        let forwarded = format!("localhost:15432 10.0.0.1:15432 {description}");
        let direct = format!("localhost:15432  {description}");
        check(&Value::Null, &pod(false, port.clone()), &[&forwarded]);
        check(&Value::Null, &pod(false, port_on("0.0.0.0")), &[&forwarded]);
        check(&Value::Null, &pod(false, port_on("127.0.0.1")), &[&direct]);
        check(&Value::Null, &pod(true, port), &[&direct]);
        check(&Value::Null, &pod(false, json!({"containerPort": 5432})), &[]);
    }
}
