//! Adds up the metrics API's CPU and memory usage, so that the browser does not receive a list of all pods or nodes.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use serde::Serialize;
use serde_json::{Value, json};
use xebec_model::quantity::Quantity;
use xebec_proto::percent::encode;

use crate::client::{self, Session};
use crate::print;

const METRICS: &str = "/apis/metrics.k8s.io/v1beta1";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Usage {
    milli_cpu: f64,
    memory: f64,
}

/// Returns `None` if nothing has reported yet, which is not the same as idle.
fn sum(reports: &[&Value]) -> Option<Usage> {
    let total = |resource: &str| {
        let amounts = reports.iter().filter_map(|report| Quantity::parse(report["usage"][resource].as_str()?).ok());
        amounts.map(|amount| amount.approximate()).sum::<f64>()
    };
    (!reports.is_empty()).then(|| Usage { milli_cpu: total("cpu") * 1_000.0, memory: total("memory") })
}

fn entries(list: &Value) -> Vec<&Value> {
    list.as_array().into_iter().flatten().collect()
}

/// Returns the total of all nodes, and the usage of the named ones.
pub(super) async fn of_nodes(session: &Session, names: &BTreeSet<String>) -> Result<Value> {
    let list = session.fetch(&format!("{METRICS}/nodes")).await?;
    let nodes = entries(&list["items"]);
    let named = nodes.iter().filter(|node| names.contains(print::name(node)));
    let by_name: BTreeMap<_, _> = named.map(|node| (print::name(node), sum(&[node]))).collect();
    Ok(json!({"total": sum(&nodes), "nodes": by_name}))
}

/// Returns the total of the named pod or, without a name, of the pods that match the selector.
pub(super) async fn of_pods(session: &Session, namespace: &str, selector: &str, name: &str) -> Result<Value> {
    let rest =
        if name.is_empty() { format!("?labelSelector={}", encode(selector)) } else { format!("/{}", encode(name)) };
    let found = match session.fetch(&format!("{METRICS}/namespaces/{}/pods{rest}", encode(namespace))).await {
        Err(error) if client::has_code(&error, tonic::Code::NotFound) => Value::Null,
        found => found?,
    };
    let pods = if name.is_empty() { entries(&found["items"]) } else { vec![&found] };
    let containers: Vec<_> = pods.into_iter().flat_map(|pod| entries(&pod["containers"])).collect();
    Ok(json!(sum(&containers)))
}
