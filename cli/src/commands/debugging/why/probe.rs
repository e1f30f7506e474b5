//! Explains running containers whose probes fail.

use serde_json::Value;

use super::finding::Finding;
use super::pod_context::{PodContext, first_line, text};

/// Explains why the running container with this `status` is not ready.
pub(super) fn unready(context: &PodContext<'_>, status: &Value) -> Finding {
    let name = text(status, "/name");
    let container = context.container(name);
    let probe =
        if status["started"] == false && container["startupProbe"].is_object() { "startup" } else { "readiness" };
    match failure(context, probe) {
        Some(message) => {
            let explanation = format!("is not ready: the {probe} probe of container {name} is failing: {message}");
            Finding::unhealthy(explanation, advice(context, name, probe))
        }
        None => {
            let explanation =
                format!("is not ready yet: container {name} is running, but its {probe} probe has not succeeded");
            let delay = container[format!("{probe}Probe")]["initialDelaySeconds"].as_u64().unwrap_or_default();
            let delay_note = if delay > 0 { format!("; the first probe runs after {delay} s") } else { String::new() };
            Finding::pending(explanation, format!("Wait a moment{delay_note}"))
        }
    }
}

/// Returns the message of the probe's most recent failure.
fn failure<'a>(context: &PodContext<'a>, probe: &str) -> Option<&'a str> {
    let (first, rest) = probe.split_at(1);
    let prefix = format!("{}{rest} probe failed: ", first.to_uppercase());
    let message = context.event_message("Unhealthy", &prefix)?;
    message.split_once(&prefix).map(|(_, message)| first_line(message))
}

/// Returns the advice for a failing probe.
pub(super) fn advice(context: &PodContext<'_>, container: &str, probe: &str) -> String {
    let expectation = describe_probe(&context.container(container)[format!("{probe}Probe")]);
    let pod = context.name();
    format!("Make the container respond {expectation}, or fix the probe; see `xebec logs {pod} -c {container}`")
}

fn describe_probe(probe: &Value) -> String {
    let port = |action: &Value| action["port"].to_string().trim_matches('"').to_owned();
    let command = probe["exec"]["command"].as_array().into_iter().flatten().filter_map(Value::as_str);
    match probe {
        _ if probe["httpGet"].is_object() => {
            let path = text(probe, "/httpGet/path");
            format!("to `GET {}` on port {}", if path.is_empty() { "/" } else { path }, port(&probe["httpGet"]))
        }
        _ if probe["tcpSocket"].is_object() => format!("on port {}", port(&probe["tcpSocket"])),
        _ if probe["grpc"].is_object() => format!("to gRPC health checks on port {}", port(&probe["grpc"])),
        _ if probe["exec"].is_object() => {
            format!("so that `{}` exits with code 0", command.collect::<Vec<_>>().join(" "))
        }
        _ => "to its probe".to_owned(),
    }
}
