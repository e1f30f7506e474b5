//! Builds Services and Ingresses from flags.

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Map, Value, json};

use crate::args::{CreateIngress, CreateService, ServiceArguments};
use crate::commands::basic::run::pairs;

pub(super) fn service(flags: &CreateService) -> Result<Value> {
    let (kind, ports, more) = match flags {
        CreateService::Clusterip { ports, clusterip } => {
            let is_headless = clusterip.as_deref() == Some("None");
            ensure!(
                is_headless || !ports.tcp.is_empty(),
                "at least one tcp port specifier must be provided: --tcp=PORT"
            );
            ("ClusterIP", ports, clusterip.as_ref().map(|address| ("clusterIP", json!(address))))
        }
        CreateService::Nodeport { ports, .. } => ("NodePort", ports, None),
        CreateService::Loadbalancer(ports) => ("LoadBalancer", ports, None),
        CreateService::Externalname { ports, external_name } => {
            ("ExternalName", ports, Some(("externalName", json!(external_name))))
        }
    };
    ensure!(
        !ports.tcp.is_empty() || !matches!(kind, "NodePort" | "LoadBalancer"),
        "at least one tcp port specifier must be provided: --tcp=PORT"
    );
    let labels = json!({ "app": ports.name });
    let mut spec = json!({ "type": kind, "selector": labels });
    if let Some((field, value)) = more {
        spec[field] = value;
    }
    let mut service_ports = service_ports(ports)?;
    if let (CreateService::Nodeport { node_port: Some(port), .. }, Some(first)) = (flags, service_ports.first_mut()) {
        first["nodePort"] = json!(port);
    }
    if !service_ports.is_empty() {
        spec["ports"] = Value::Array(service_ports);
    }
    Ok(
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": ports.name, "labels": labels }, "spec": spec }),
    )
}

/// Parses `--tcp` values: `80`, `80:8080` or `80:http`.
fn service_ports(ports: &ServiceArguments) -> Result<Vec<Value>> {
    let build = |text: &String| {
        let (port, target) = text.split_once(':').unwrap_or((text, text));
        let number: u16 =
            port.parse().ok().filter(|port| *port > 0).with_context(|| format!("--tcp: invalid port {text:?}"))?;
        ensure!(!target.is_empty(), "--tcp: invalid port {text:?}");
        let name = text.replace(':', "-");
        Ok(json!({ "name": name, "port": number, "protocol": "TCP", "targetPort": number_or_name(target) }))
    };
    ports.tcp.iter().map(build).collect()
}

fn number_or_name(port: &str) -> Value {
    port.parse::<u16>().map_or_else(|_| json!(port), |number| json!(number))
}

pub(super) fn ingress(flags: &CreateIngress) -> Result<Value> {
    let mut spec = json!({});
    if let Some(class) = &flags.class {
        spec["ingressClassName"] = json!(class);
    }
    if let Some(backend) = &flags.default_backend {
        spec["defaultBackend"] = self::backend(backend)?;
    }
    let rules = flags.rule.iter().map(|text| IngressRule::parse(text)).collect::<Result<Vec<_>>>()?;
    if !rules.is_empty() {
        spec["rules"] = Value::Array(by_host(&rules));
    }
    let tls = by_secret(&rules);
    if !tls.is_empty() {
        spec["tls"] = Value::Array(tls);
    }
    let mut metadata = json!({ "name": flags.name });
    if !flags.annotation.is_empty() {
        metadata["annotations"] = pairs(&flags.annotation)?.into();
    }
    Ok(json!({ "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": spec }))
}

/// A `--rule` value: `HOST/PATH=SERVICE:PORT[,tls[=SECRET]]`.
struct IngressRule {
    host: String,
    path: Value,
    /// `Some` enables TLS, with an optional Secret name.
    tls: Option<Option<String>>,
}

impl IngressRule {
    fn parse(text: &str) -> Result<IngressRule> {
        let invalid = || format!("--rule: {text:?} is not HOST/PATH=SERVICE:PORT[,tls[=SECRET]]");
        let (host_and_path, rest) = text.split_once('=').with_context(invalid)?;
        let (host, path) = host_and_path.split_once('/').with_context(invalid)?;
        let (to, tls) = rest.split_once(',').map_or((rest, None), |(to, tls)| (to, Some(tls)));
        let tls = match tls.map(|tls| tls.split_once('=').unwrap_or((tls, ""))) {
            None => None,
            Some(("tls", secret)) => Some((!secret.is_empty()).then(|| secret.to_owned())),
            Some(_) => bail!(invalid()),
        };
        let (path, kind) = path.strip_suffix('*').map_or((path, "Exact"), |path| (path, "Prefix"));
        let path = json!({ "path": format!("/{path}"), "pathType": kind, "backend": backend(to)? });
        Ok(IngressRule { host: host.to_owned(), path, tls })
    }
}

/// Parses `SERVICE:PORT`, where the port is a number or a name.
fn backend(text: &str) -> Result<Value> {
    let (name, port) = text.split_once(':').with_context(|| format!("{text:?} is not SERVICE:PORT"))?;
    let port = number_or_name(port);
    let field = if port.is_string() { "name" } else { "number" };
    Ok(json!({ "service": { "name": name, "port": { field: port } } }))
}

/// Groups the paths by host, in order of first appearance.
fn by_host(rules: &[IngressRule]) -> Vec<Value> {
    let mut hosts: Vec<(&str, Vec<Value>)> = Vec::new();
    for rule in rules {
        match hosts.iter_mut().find(|(host, _)| *host == rule.host) {
            Some((_, paths)) => paths.push(rule.path.clone()),
            None => hosts.push((rule.host.as_str(), vec![rule.path.clone()])),
        }
    }
    let build = |(host, paths): (&str, Vec<Value>)| {
        let mut rule = Map::from_iter([("http".to_owned(), json!({ "paths": paths }))]);
        if !host.is_empty() {
            rule.insert("host".to_owned(), json!(host));
        }
        Value::Object(rule)
    };
    hosts.into_iter().map(build).collect()
}

/// Groups the TLS hosts by Secret. Hosts without a Secret use the proxy's default certificate.
fn by_secret(rules: &[IngressRule]) -> Vec<Value> {
    let mut secrets: Vec<(&Option<String>, Vec<&str>)> = Vec::new();
    for rule in rules {
        let Some(secret) = &rule.tls else { continue };
        match secrets.iter_mut().find(|(known, _)| *known == secret) {
            Some((_, hosts)) if hosts.contains(&rule.host.as_str()) => {}
            Some((_, hosts)) => hosts.push(&rule.host),
            None => secrets.push((secret, vec![rule.host.as_str()])),
        }
    }
    let build = |(secret, hosts): (&Option<String>, Vec<&str>)| {
        let hosts: Vec<&str> = hosts.into_iter().filter(|host| !host.is_empty()).collect();
        let mut tls = if hosts.is_empty() { json!({}) } else { json!({ "hosts": hosts }) };
        if let Some(secret) = secret {
            tls["secretName"] = json!(secret);
        }
        tls
    };
    secrets.into_iter().map(build).collect()
}

#[cfg(test)]
mod tests {
    use super::super::objects::tests::object_for;
    use super::*;

    #[test]
    fn services_match_kubectl() {
        let spec = |line: &str| object_for(&format!("xebec create service {line}")).expect(line)["spec"].take();
        let port = json!({"name": "80-8080", "port": 80, "protocol": "TCP", "targetPort": 8080});
        assert_eq!(
            spec("clusterip web --tcp=80:8080"),
            json!({"type": "ClusterIP", "selector": {"app": "web"}, "ports": [port]})
        );
        assert_eq!(spec("clusterip web --clusterip=None")["clusterIP"], "None");
        assert_eq!(spec("nodeport web --tcp=80 --node-port=30001")["ports"][0]["nodePort"], 30_001);
        assert_eq!(spec("loadbalancer web --tcp=80:http")["ports"][0]["targetPort"], "http");
        assert_eq!(spec("externalname web --external-name=example.org")["externalName"], "example.org");
        for invalid in ["clusterip web", "nodeport web", "clusterip web --tcp=x", "externalname web"] {
            assert!(object_for(&format!("xebec create service {invalid}")).is_err(), "{invalid}");
        }
    }

    #[test]
    fn ingress_has_a_rule_for_each_host() {
        let line = "xebec create ingress i --class=c --rule=a.com/bar=svc1:8080,tls=cert --rule=a.com/admin*=svc2:http \
                    --rule=/x=s:1 --rule=b.com/=s:1,tls --default-backend=d:80 --annotation=a=b";
        let ingress = object_for(&line.split_whitespace().collect::<Vec<_>>().join(" ")).unwrap();
        let path = |path: &str, kind: &str, service: &str, port: Value| json!({"path": path, "pathType": kind, "backend": {"service": {"name": service, "port": port}}});
        let paths = [
            path("/bar", "Exact", "svc1", json!({"number": 8080})),
            path("/admin", "Prefix", "svc2", json!({"name": "http"})),
        ];
        let rules = &ingress["spec"]["rules"];
        assert_eq!(rules[0], json!({"host": "a.com", "http": {"paths": paths}}));
        assert_eq!((&rules[1]["host"], &rules[2]["host"]), (&Value::Null, &json!("b.com")));
        assert_eq!(ingress["spec"]["tls"], json!([{"hosts": ["a.com"], "secretName": "cert"}, {"hosts": ["b.com"]}]));
        assert_eq!(ingress["metadata"]["annotations"], json!({"a": "b"}));
        for invalid in ["a.com=s:1", "a.com/=s", "a.com/=s:1,ssl"] {
            assert!(object_for(&format!("xebec create ingress i --rule={invalid}")).is_err(), "{invalid}");
        }
    }
}
