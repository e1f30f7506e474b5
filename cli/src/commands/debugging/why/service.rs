//! Explains Services that have no pods by design, and ports that lead nowhere although the pods run.

use std::time::Duration;

use anyhow::Result;
use serde_json::Value;
use tokio_stream::StreamExt;
use xebec_proto::v1::port_forward_input::Input;
use xebec_proto::v1::{PortForwardInput, PortForwardOpen};

use super::finding::Finding;
use super::pod_context::{list, text};
use crate::client::{Kinds, Session};
use crate::commands::pods::every_container;
use crate::print;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Explains a Service that selects no pods by design.
pub(super) fn without_selector(service: &Value) -> Option<Finding> {
    if service["spec"]["type"] == "ExternalName" {
        return Some(Finding::healthy(format!("is a DNS alias for {}", text(service, "/spec/externalName"))));
    }
    let advice = format!("List them with `xebec describe service {}`, or add a selector", print::name(service));
    let found = Finding::healthy("has no selector, so it has only the endpoints that are created for it");
    service["spec"]["selector"].is_null().then_some(Finding { advice, ..found })
}

/// Explains a Service whose workloads are all scaled to 0.
pub(super) async fn scaled_to_zero(session: &Session, kinds: &Kinds, service: &Value) -> Result<Option<Finding>> {
    let is_backend = |workload: &&Value| {
        let labels = &workload["spec"]["template"]["metadata"]["labels"];
        let mut selector = service["spec"]["selector"].as_object().into_iter().flatten();
        selector.all(|(key, value)| labels[key] == *value)
    };
    let mut stopped = None;
    for kind in ["deployment", "statefulset"] {
        let listed = super::list_if_allowed(session, kinds.find(kind)?).await?;
        for workload in listed.iter().flatten().filter(is_backend) {
            if workload["spec"]["replicas"] != 0 {
                return Ok(None);
            }
            stopped.get_or_insert_with(|| format!("{kind}/{}", print::name(workload)));
        }
    }
    Ok(stopped.map(|workload| {
        Finding::pending(
            format!("has no pods: {workload} is scaled to 0"),
            format!("`xebec scale {workload} --replicas=1` starts one"),
        )
    }))
}

/// A pod may listen on ports that it does not declare, and the reverse, so a TCP port is tested with a connection.
pub(super) async fn wrong_target_port(session: &Session, service: &Value, pod: &Value) -> Option<Finding> {
    let declared: Vec<&Value> = every_container(pod).flat_map(|container| list(container, "/ports")).collect();
    for port in list(service, "/spec/ports") {
        let target = &port["targetPort"];
        let found = declared.iter().find(|known| known["name"] == *target || known["containerPort"] == *target);
        let number =
            found.map_or(target, |known| &known["containerPort"]).as_u64().and_then(|number| number.try_into().ok());
        let listens = match number {
            Some(number) if port["protocol"] == "TCP" => accepts(session, pod, number).await,
            _ => None,
        };
        let problem = match listens {
            Some(false) => "refuses connections on it",
            None if found.is_none() && (target.is_string() || !declared.is_empty()) => "does not declare it",
            _ => continue,
        };
        let numbers: Vec<String> = declared.iter().map(|known| known["containerPort"].to_string()).collect();
        let hint = if numbers.is_empty() { String::new() } else { format!(" (it declares {})", numbers.join(", ")) };
        return Some(Finding::unhealthy(
            format!("sends port {} to targetPort {target}, but pod {} {problem}", port["port"], print::name(pod)),
            format!(
                "Set targetPort to the port that the container listens on{hint}: `xebec edit service {}`",
                print::name(service)
            ),
        ));
    }
    None
}

/// Opens a connection and closes it without data. Returns `None` if that cannot be tried, as without permission.
async fn accepts(session: &Session, pod: &Value, port: u32) -> Option<bool> {
    let open = PortForwardOpen { namespace: session.namespace().to_owned(), pod: print::name(pod).to_owned(), port };
    let messages = [Input::Open(open), Input::Closed(true)].map(|input| PortForwardInput { input: Some(input) });
    let messages = tokio_stream::iter(messages).chain(tokio_stream::pending());
    let connect = async { session.objects().port_forward(messages).await?.into_inner().message().await };
    match tokio::time::timeout(CONNECT_TIMEOUT, connect).await {
        Ok(Err(status)) => status.message().contains("cannot connect to port").then_some(false),
        // A refusal comes at once.
        Ok(Ok(_)) | Err(_) => Some(true),
    }
}
