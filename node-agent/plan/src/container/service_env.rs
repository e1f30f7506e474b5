//! The Service environment variables that Kubernetes injects into containers.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::network::service::{Port, Service, ServiceName};

/// The API Service, which is visible to pods in every namespace.
const API_SERVICE: (&str, &str) = ("default", "kubernetes");

/// Returns the variables for a pod in `namespace`: those of the API Service and, if `links` is set, those of each
/// Service in the namespace that has a cluster IP.
pub fn variables(services: &BTreeMap<ServiceName, Service>, namespace: &str, links: bool) -> Vec<(String, String)> {
    let api = ServiceName { namespace: API_SERVICE.0.to_owned(), name: API_SERVICE.1.to_owned() };
    let namespace_services = links.then(|| in_namespace(services.range(ServiceName::first_of(namespace)..), namespace));
    let visible: BTreeMap<_, _> =
        services.get_key_value(&api).into_iter().chain(namespace_services.into_iter().flatten()).collect();
    visible.into_iter().flat_map(|(name, service)| of_service(&name.name, service)).collect()
}

/// Returns the leading entries that are in this namespace, without scanning the rest.
fn in_namespace<'a>(
    sorted: impl Iterator<Item = (&'a ServiceName, &'a Service)>,
    namespace: &str,
) -> impl Iterator<Item = (&'a ServiceName, &'a Service)> {
    sorted.take_while(move |(name, _)| name.namespace == namespace)
}

fn of_service(name: &str, service: &Service) -> Vec<(String, String)> {
    let (Some(address), Some(first)) = (service.primary_address(), service.ports.first()) else { return Vec::new() };
    let prefix = upper(name);
    let mut variables = vec![
        (format!("{prefix}_SERVICE_HOST"), address.to_string()),
        (format!("{prefix}_SERVICE_PORT"), first.port.to_string()),
    ];
    let named = service.ports.iter().filter(|port| !port.name.is_empty());
    variables.extend(named.map(|port| (format!("{prefix}_SERVICE_PORT_{}", upper(&port.name)), port.port.to_string())));
    let url = |port: &Port| format!("{}://{}", port.protocol, SocketAddr::new(address, port.port));
    variables.push((format!("{prefix}_PORT"), url(first)));
    for port in &service.ports {
        let prefix = format!("{prefix}_PORT_{}_{}", port.port, upper(port.protocol.lower_case()));
        variables.push((prefix.clone(), url(port)));
        variables.push((format!("{prefix}_PROTO"), port.protocol.to_string()));
        variables.push((format!("{prefix}_PORT"), port.port.to_string()));
        variables.push((format!("{prefix}_ADDR"), address.to_string()));
    }
    variables
}

fn upper(name: &str) -> String {
    name.to_ascii_uppercase().replace('-', "_")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use expect_test::expect;

    use super::*;
    use crate::network::service::Protocol;

    fn service(address: Option<&str>, port: u16) -> Service {
        let port =
            Port { name: "http".into(), protocol: Protocol::Tcp, port, node_port: 0, endpoints: BTreeSet::new() };
        Service { cluster_ip: address.map(|text| text.parse().unwrap()), ports: vec![port], ..Service::default() }
    }

    #[test]
    fn variables_use_the_primary_cluster_ip() {
        let (v6, both) = (Some("fd00:43::3".parse().unwrap()), service(Some("10.43.0.3"), 80));
        let host_and_url = |service: Service| {
            let (host, url) = ("WEB_SERVICE_HOST".to_owned(), "WEB_PORT".to_owned());
            let variables: BTreeMap<String, String> = of_service("web", &service).into_iter().collect();
            format!("{} {}", variables[&host], variables[&url])
        };
        assert_eq!(host_and_url(Service { cluster_ip_v6: v6, ..both.clone() }), "10.43.0.3 tcp://10.43.0.3:80");
        assert_eq!(
            host_and_url(Service { cluster_ip_v6: v6, ipv6_first: true, ..both.clone() }),
            "fd00:43::3 tcp://[fd00:43::3]:80"
        );
        assert_eq!(
            host_and_url(Service { cluster_ip: None, cluster_ip_v6: v6, ..both }),
            "fd00:43::3 tcp://[fd00:43::3]:80"
        );
    }

    #[test]
    fn services_of_other_namespaces_are_not_scanned() {
        let name = |number: usize| ServiceName { namespace: format!("n{:03}", number / 10), name: number.to_string() };
        let services: BTreeMap<_, _> = (0..10_000).map(|number| (name(number), service(None, 80))).collect();
        let mut visited = 0;
        let sorted = services.range(ServiceName::first_of("n500")..).inspect(|_| visited += 1);
        assert_eq!(in_namespace(sorted, "n500").count(), 10);
        assert_eq!(visited, 11);
    }

    #[test]
    fn variables_cover_the_pod_namespace_and_the_api_service() {
        let name = |namespace: &str, name: &str| ServiceName { namespace: namespace.into(), name: name.into() };
        let services = BTreeMap::from([
            (name("default", "kubernetes"), service(Some("10.43.0.1"), 443)),
            (name("default", "other"), service(Some("10.43.0.2"), 80)),
            (name("shop", "headless"), service(None, 80)),
            (name("shop", "my-till"), service(Some("10.43.0.3"), 80)),
        ]);
        let text: String = variables(&services, "shop", true).iter().map(|(k, v)| format!("{k}={v}\n")).collect();
        expect![[r#"
            KUBERNETES_SERVICE_HOST=10.43.0.1
            KUBERNETES_SERVICE_PORT=443
            KUBERNETES_SERVICE_PORT_HTTP=443
            KUBERNETES_PORT=tcp://10.43.0.1:443
            KUBERNETES_PORT_443_TCP=tcp://10.43.0.1:443
            KUBERNETES_PORT_443_TCP_PROTO=tcp
            KUBERNETES_PORT_443_TCP_PORT=443
            KUBERNETES_PORT_443_TCP_ADDR=10.43.0.1
            MY_TILL_SERVICE_HOST=10.43.0.3
            MY_TILL_SERVICE_PORT=80
            MY_TILL_SERVICE_PORT_HTTP=80
            MY_TILL_PORT=tcp://10.43.0.3:80
            MY_TILL_PORT_80_TCP=tcp://10.43.0.3:80
            MY_TILL_PORT_80_TCP_PROTO=tcp
            MY_TILL_PORT_80_TCP_PORT=80
            MY_TILL_PORT_80_TCP_ADDR=10.43.0.3
        "#]]
        .assert_eq(&text);
        let names: Vec<String> = variables(&services, "shop", false).into_iter().map(|(name, _)| name).collect();
        assert!(names.contains(&"KUBERNETES_SERVICE_HOST".to_owned()));
        assert!(names.iter().all(|name| name.starts_with("KUBERNETES_")), "{names:?}");
    }
}
