//! Implements `xebec expose`: creates a Service for a workload, pod or Service, based on its selector and ports.

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Map, Value, json};
use xebec_proto::v1::Representation;

use super::create;
use super::run::pairs;
use crate::args::{Connection, ExposeArguments, ObjectSelection};
use crate::client::{Kinds, Session};
use crate::commands::overrides::overridden;
use crate::commands::selection::{SelectedObject, choose};
use crate::{merge, print};

/// Maximum length of a Service name.
const MAX_NAME_LENGTH: usize = 63;

pub(crate) async fn run(connection: &Connection, arguments: ExposeArguments) -> Result<()> {
    let choice =
        ObjectSelection { what: arguments.what.clone(), files: arguments.files.clone(), ..ObjectSelection::default() };
    let (session, chosen, mut tally) = choose(connection, &choice).await?;
    let kinds = Kinds::fetch(&session).await?;
    let session = session.writing(&arguments.outcome.writing);
    for selected in &chosen {
        let exposed = expose(&session, &kinds, selected, &arguments).await;
        tally.count(exposed.with_context(|| format!("expose {}", selected.name)))?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

async fn expose(
    session: &Session,
    kinds: &Kinds,
    selected: &SelectedObject,
    arguments: &ExposeArguments,
) -> Result<&'static str> {
    let object = session.get(selected.target.clone(), Representation::Object).await?;
    let mut generated = overridden(service(&object, arguments)?, &arguments.overrides)?;
    if arguments.save_config {
        generated = merge::with_last_applied(&generated);
    }
    create::create_for(session, kinds, selected, generated, &arguments.outcome, "exposed").await
}

/// Builds the Service as `kubectl expose` does.
fn service(object: &Value, arguments: &ExposeArguments) -> Result<Value> {
    let selector = match &arguments.selector {
        Some(labels) => labels_of(labels)?,
        None => selector(object).context("couldn't retrieve selectors via --selector flag or introspection")?,
    };
    let ports = ports(object, arguments)?;
    let is_headless = arguments.cluster_ip.as_deref() == Some("None");
    ensure!(is_headless || !ports.is_empty(), "couldn't find port via --port flag or introspection");
    let mut spec = json!({ "selector": selector });
    if !ports.is_empty() {
        spec["ports"] = Value::Array(ports);
    }
    let is_load_balancer = arguments.kind.as_deref() == Some("LoadBalancer");
    for (field, value) in [
        ("type", &arguments.kind),
        ("clusterIP", &arguments.cluster_ip),
        ("sessionAffinity", &arguments.session_affinity),
        ("loadBalancerIP", if is_load_balancer { &arguments.load_balancer_ip } else { &None }),
    ] {
        if let Some(value) = value {
            spec[field] = json!(value);
        }
    }
    if let Some(address) = &arguments.external_ip {
        spec["externalIPs"] = json!([address]);
    }
    let name = arguments.name.as_deref().unwrap_or_else(|| print::name(object));
    let mut metadata = json!({ "name": name.get(..MAX_NAME_LENGTH).unwrap_or(name) });
    let labels = match &arguments.labels {
        Some(labels) => labels_of(labels)?.into(),
        None => object["metadata"]["labels"].clone(),
    };
    if labels.is_object() {
        metadata["labels"] = labels;
    }
    Ok(json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec }))
}

fn labels_of(labels: &str) -> Result<Map<String, Value>> {
    pairs(&labels.split(',').map(str::to_owned).collect::<Vec<_>>())
}

/// Returns the labels that select the object's pods.
fn selector(object: &Value) -> Result<Map<String, Value>> {
    let selector = &object["spec"]["selector"];
    let labels = match object["kind"].as_str().unwrap_or_default() {
        "Pod" => &object["metadata"]["labels"],
        "Service" | "ReplicationController" => selector,
        kind if !selector.is_object() => bail!("cannot expose a {kind}"),
        _ => {
            let expressions = &selector["matchExpressions"];
            ensure!(expressions.is_null(), "couldn't convert expressions - {expressions} to map-based selector format");
            &selector["matchLabels"]
        }
    };
    let labels = labels.as_object().filter(|labels| !labels.is_empty()).cloned();
    labels.context("the object has no labels or selector and cannot be exposed")
}

/// Returns the ports from the flags, or else those of the object. A port with two protocols yields two entries.
fn ports(object: &Value, arguments: &ExposeArguments) -> Result<Vec<Value>> {
    let declared = declared_ports(object);
    let mut wanted: Vec<u64> = arguments.port.iter().map(|port| u64::from(*port)).collect();
    if wanted.is_empty() {
        for (port, _) in &declared {
            if !wanted.contains(port) {
                wanted.push(*port);
            }
        }
    }
    let many = wanted.len() > 1;
    let mut ports = Vec::new();
    for (index, port) in wanted.into_iter().enumerate() {
        let declared_protocols =
            declared.iter().filter(|(known, _)| *known == port).map(|(_, protocol)| protocol.as_str());
        let protocols: Vec<&str> = match &arguments.protocol {
            Some(protocol) => vec![protocol.as_str()],
            None => declared_protocols.collect(),
        };
        let protocols = if protocols.is_empty() { vec!["TCP"] } else { protocols };
        for protocol in &protocols {
            let mut service_port = json!({ "port": port, "protocol": protocol, "targetPort": target(port, arguments) });
            if protocols.len() > 1 {
                service_port["name"] = json!(format!("port-{}-{}", index + 1, protocol.to_lowercase()));
            } else if many {
                service_port["name"] = json!(format!("port-{}", index + 1));
            }
            ports.push(service_port);
        }
    }
    Ok(ports)
}

/// Returns the ports and protocols of a Service, pod or pod template.
fn declared_ports(object: &Value) -> Vec<(u64, String)> {
    let (spec, field) = match object["kind"].as_str() {
        Some("Service") => return ports_of(&object["spec"], "port"),
        Some("Pod") => (&object["spec"], "containerPort"),
        _ => (&object["spec"]["template"]["spec"], "containerPort"),
    };
    let containers = spec["containers"].as_array().into_iter().flatten();
    let mut ports: Vec<(u64, String)> = Vec::new();
    for port in containers.flat_map(|container| ports_of(container, field)) {
        if !ports.contains(&port) {
            ports.push(port);
        }
    }
    ports
}

fn ports_of(holder: &Value, field: &str) -> Vec<(u64, String)> {
    let to_pair = |port: &Value| Some((port[field].as_u64()?, port["protocol"].as_str().unwrap_or("TCP").to_owned()));
    holder["ports"].as_array().into_iter().flatten().filter_map(to_pair).collect()
}

/// Returns the target port: a number or a port name.
fn target(port: u64, arguments: &ExposeArguments) -> Value {
    let Some(target) = &arguments.target_port else { return json!(port) };
    target.parse::<u16>().map_or_else(|_| json!(target), |number| json!(number))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Arguments, Command, WorkloadCommand};

    fn service_for(object: &Value, flags: &str) -> Result<Value> {
        let line = format!("xebec expose deployment/web {flags}");
        match Arguments::parse_from(line.split_whitespace()).command {
            Command::Workload(WorkloadCommand::Expose(arguments)) => service(object, &arguments),
            _ => panic!("{line} should parse as expose"),
        }
    }

    fn deployment(ports: Value) -> Value {
        let template = json!({"spec": {"containers": [{"ports": ports}]}});
        let spec = json!({"selector": {"matchLabels": {"app": "web"}}, "template": template});
        json!({"kind": "Deployment", "metadata": {"name": "web", "labels": {"a": "b"}}, "spec": spec})
    }

    #[test]
    fn selector_and_port_come_from_the_deployment() {
        let service =
            service_for(&deployment(json!([{"containerPort": 8080}])), "").expect("the Deployment has a port");
        let port = json!({"port": 8080, "protocol": "TCP", "targetPort": 8080});
        assert_eq!(service["spec"], json!({"selector": {"app": "web"}, "ports": [port]}));
        assert_eq!(service["metadata"], json!({"name": "web", "labels": {"a": "b"}}));
        assert!(service_for(&deployment(json!([])), "").is_err(), "no port");
    }

    #[test]
    fn flags_override_the_object() {
        let flags =
            "--port=80 --target-port=http --name=front --type=NodePort --selector=x=y -l c=d --external-ip=192.0.2.1";
        let service = service_for(&deployment(json!([])), flags).expect("the flags are complete");
        let port = json!({"port": 80, "protocol": "TCP", "targetPort": "http"});
        let spec = json!({"selector": {"x": "y"}, "ports": [port], "type": "NodePort", "externalIPs": ["192.0.2.1"]});
        assert_eq!((&service["spec"], &service["metadata"]), (&spec, &json!({"name": "front", "labels": {"c": "d"}})));
    }

    #[test]
    fn several_ports_and_protocols_have_names() {
        let names = |ports: Value| {
            let service = service_for(&deployment(ports), "").expect("the Deployment has ports");
            let ports = service["spec"]["ports"].as_array().cloned().unwrap_or_default();
            ports.iter().map(|port| port["name"].as_str().unwrap_or_default().to_owned()).collect::<Vec<_>>()
        };
        assert_eq!(names(json!([{"containerPort": 80}, {"containerPort": 81}])), ["port-1", "port-2"]);
        let dns = json!([{"containerPort": 53, "protocol": "UDP"}, {"containerPort": 53}]);
        assert_eq!(names(dns), ["port-1-udp", "port-1-tcp"]);
    }

    #[test]
    fn object_without_a_selector_is_rejected() {
        let map = json!({"kind": "ConfigMap", "metadata": {"name": "a"}});
        let error = format!("{:#}", service_for(&map, "--port=80").expect_err("no pods"));
        assert!(error.ends_with("cannot expose a ConfigMap"), "{error}");
        let pod = json!({"kind": "Pod", "metadata": {"name": "a"}});
        assert!(service_for(&pod, "--port=80").is_err(), "without labels");
        assert!(service_for(&pod, "--port=80 --selector=a=b").is_ok());
    }
}
