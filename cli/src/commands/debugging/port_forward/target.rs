//! Resolves the pod port to forward to. A Service port maps to a target port, and both may be named.

use anyhow::{Context, Result};
use serde_json::Value;

use crate::args::RemotePort;
use crate::commands::pods::{ObjectWithPods, every_container};

/// Returns the port of the named object and the corresponding pod port.
pub(super) fn target(resolved: &ObjectWithPods, port: &RemotePort) -> Result<(u16, u16)> {
    if resolved.object["kind"] == "Service" {
        return of_service(&resolved.object["spec"], &resolved.pods[0], port);
    }
    let declared = of_pod(&resolved.pods[0], port)?;
    let number = match port {
        RemotePort::Number(number) => *number,
        RemotePort::Name(name) => declared.with_context(|| format!("the pod has no port {name}"))?,
    };
    Ok((number, number))
}

fn of_service(spec: &Value, pod: &Value, port: &RemotePort) -> Result<(u16, u16)> {
    let ports = spec["ports"].as_array().into_iter().flatten();
    let found = declared(ports, "port", port)?.with_context(|| format!("the service has no port {port}"))?;
    let service_port = number(&found["port"])?;
    let target = &found["targetPort"];
    let pod_port = match target.as_str() {
        // A headless Service does no port translation: clients connect to the pod directly.
        _ if spec["clusterIP"] == "None" => service_port,
        Some(name) => {
            of_pod(pod, &RemotePort::Name(name.to_owned()))?.with_context(|| format!("the pod has no port {name}"))?
        }
        None if target.is_null() => service_port,
        None => number(target)?,
    };
    Ok((service_port, pod_port))
}

/// Returns the container port if it is declared; it need not be.
fn of_pod(pod: &Value, port: &RemotePort) -> Result<Option<u16>> {
    let ports = every_container(pod).flat_map(|container| container["ports"].as_array().into_iter().flatten());
    declared(ports, "containerPort", port)?.map(|found| number(&found["containerPort"])).transpose()
}

/// Finds the port with this name or number. Fails if it is UDP only.
fn declared<'a>(ports: impl Iterator<Item = &'a Value>, field: &str, port: &RemotePort) -> Result<Option<&'a Value>> {
    let matches = |known: &&Value| match port {
        RemotePort::Number(number) => known[field] == *number,
        RemotePort::Name(name) => known["name"] == name.as_str(),
    };
    let matching: Vec<&Value> = ports.filter(matches).collect();
    let found = matching.iter().find(|known| known["protocol"] != "UDP").copied();
    if found.is_none() && !matching.is_empty() {
        anyhow::bail!("UDP protocol is not supported for {port}");
    }
    Ok(found)
}

fn number(port: &Value) -> Result<u16> {
    port.as_u64().and_then(|port| u16::try_from(port).ok()).context("a port must be at most 65535")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod() -> Value {
        let ports =
            json!([{"name": "http", "containerPort": 8080}, {"name": "dns", "containerPort": 53, "protocol": "UDP"}]);
        json!({"kind": "Pod", "spec": {"containers": [{"ports": ports}]}})
    }

    fn check(object: &Value, word: &str, expected: Option<(u16, u16)>) {
        let resolved = ObjectWithPods { object: object.clone(), pods: vec![pod()] };
        assert_eq!(target(&resolved, &word.parse().expect(word)).ok(), expected, "{word}");
    }

    #[test]
    fn service_port_resolves_to_the_target_port() {
        let ports = json!([
            {"name": "web", "port": 80, "targetPort": "http"}, {"port": 81, "targetPort": 8081}, {"port": 82},
            {"name": "gone", "port": 83, "targetPort": "gone"}, {"port": 53, "protocol": "UDP"},
        ]);
        let mut service = json!({"kind": "Service", "spec": {"clusterIP": "10.0.0.1", "ports": ports}});
        for (word, expected) in [("80", 8080), ("81", 8081), ("82", 82)] {
            check(&service, word, Some((word.parse().expect(word), expected)));
        }
        check(&service, "web", Some((80, 8080)));
        for word in ["9999", "http", "gone", "53"] {
            check(&service, word, None);
        }
        service["spec"]["clusterIP"] = json!("None");
        check(&service, "81", Some((81, 81)));
    }

    #[test]
    fn pod_port_is_given_by_number_or_name() {
        check(&pod(), "9999", Some((9999, 9999)));
        check(&pod(), "http", Some((8080, 8080)));
        for word in ["web", "dns", "53"] {
            check(&pod(), word, None);
        }
    }
}
