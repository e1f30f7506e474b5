//! Implements `xebec cluster-info`: prints the addresses of the control plane and the cluster services.

mod dump;

use anyhow::Result;
use serde_json::Value;
use xebec_proto::endpoint::bracket_ipv6;
use xebec_proto::v1::Representation;

use crate::args::{ClusterInfoArguments, ClusterInfoCommand, Connection, Filter};
use crate::client::{Kinds, ListQuery, Session};
use crate::print;

/// Marks Services that are part of the cluster.
const CLUSTER_SERVICE_LABEL: &str = "kubernetes.io/cluster-service=true";

pub(crate) async fn run(connection: &Connection, arguments: &ClusterInfoArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    if let Some(ClusterInfoCommand::Dump(arguments)) = &arguments.command {
        return dump::run(&session, &kinds, arguments).await;
    }
    let filter = Filter { selector: Some(CLUSTER_SERVICE_LABEL.to_owned()), ..Filter::default() };
    let listed = ListQuery {
        kind: kinds.find("services")?,
        name: None,
        filter: &filter,
        representation: Representation::Object,
    };
    let scoped = session.in_namespace(connection.namespace.as_deref().unwrap_or("kube-system"));
    let services = scoped.list(&listed).await?.items;
    let mut text = line("Kubernetes control plane", session.server());
    for service in &services {
        let name = service["metadata"]["labels"]["kubernetes.io/name"].as_str();
        text += &line(name.unwrap_or(print::name(service)), &links(service, session.server()));
    }
    text +=
        "\nTo further debug and diagnose cluster problems, use 'xebec cluster status' and 'xebec cluster-info dump'.\n";
    print::out(&print::escape(&text))
}

fn line(name: &str, url: &str) -> String {
    format!("{name} is running at {url}\n")
}

/// Returns a Service's external URLs: its load balancer, or else the API server proxy.
fn links(service: &Value, server: &str) -> String {
    let ports = service["spec"]["ports"].as_array().map(Vec::as_slice).unwrap_or_default();
    let ingress = &service["status"]["loadBalancer"]["ingress"][0];
    if let Some(host) = ingress["ip"].as_str().or(ingress["hostname"].as_str()).map(bracket_ipv6) {
        return ports.iter().map(|port| format!("http://{host}:{}", port["port"])).collect::<Vec<_>>().join(" ");
    }
    let namespace = service["metadata"]["namespace"].as_str().unwrap_or_default();
    format!("{server}/api/v1/namespaces/{namespace}/services/{}/proxy", proxy_name(service, ports.first()))
}

/// Returns the Service's name in a proxy URL: `[https:]NAME[:PORT]`.
fn proxy_name(service: &Value, port: Option<&Value>) -> String {
    let name = print::name(service);
    let Some(port) = port else { return name.to_owned() };
    let port_name = port["name"].as_str().unwrap_or_default();
    let is_https = port_name == "https" || port["port"] == 443;
    match (is_https, port_name) {
        (true, _) => format!("https:{name}:{port_name}"),
        (false, "") => name.to_owned(),
        (false, _) => format!("{name}:{port_name}"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(ports: Value, ingress: Value, expected: &str) {
        let service = json!({
            "metadata": {"name": "dash", "namespace": "kube-system"},
            "spec": {"ports": ports}, "status": {"loadBalancer": {"ingress": ingress}},
        });
        assert_eq!(links(&service, "https://m1:6443"), expected);
    }

    #[test]
    fn service_is_reached_through_the_api_or_its_load_balancer() {
        let proxy_url = |name: &str| format!("https://m1:6443/api/v1/namespaces/kube-system/services/{name}/proxy");
        check(json!([{"port": 80}]), Value::Null, &proxy_url("dash"));
        check(json!([{"port": 80, "name": "web"}]), Value::Null, &proxy_url("dash:web"));
        check(json!([{"port": 443}]), Value::Null, &proxy_url("https:dash:"));
        check(Value::Null, json!([]), &proxy_url("dash"));
        check(
            json!([{"port": 80}, {"port": 81}]),
            json!([{"ip": "10.0.0.9"}]),
            "http://10.0.0.9:80 http://10.0.0.9:81",
        );
        check(json!([{"port": 80}]), json!([{"ip": "2001:db8::100"}]), "http://[2001:db8::100]:80");
    }
}
