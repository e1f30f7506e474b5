//! An operation is a verb on a resource or subresource of an API version.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// Ordered as on the page.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Operation {
    /// For example `v1` or `apps/v1`.
    pub(super) version: String,
    /// For example `pods` or `pods/exec`.
    pub(super) resource: String,
    pub(super) verb: String,
}

pub(super) type Operations = BTreeSet<Operation>;

impl Operation {
    pub(super) fn new(version: &str, resource: &str, verb: &str) -> Operation {
        Operation { version: version.to_owned(), resource: resource.to_owned(), verb: verb.to_owned() }
    }

    fn from_line(line: &str) -> Option<Operation> {
        let [version, resource, verb] = line.split('\t').collect::<Vec<_>>().try_into().ok()?;
        Some(Operation::new(version, resource, verb))
    }
}

/// Formats operations as tab-separated lines.
pub(super) fn text(operations: &Operations) -> String {
    operations
        .iter()
        .map(|operation| format!("{}\t{}\t{}\n", operation.version, operation.resource, operation.verb))
        .collect()
}

/// Parses the format written by [`text`].
pub(super) fn parse(text: &str) -> Operations {
    text.lines().filter_map(Operation::from_line).collect()
}

/// Parses the operations of each client; the client is the first column. Non-resource documents have no version, and
/// their path as the resource.
pub(super) fn parse_by_client(text: &str) -> BTreeMap<String, Operations> {
    let mut clients: BTreeMap<String, Operations> = BTreeMap::new();
    for (client, line) in text.lines().filter_map(|line| line.split_once('\t')) {
        clients.entry(client.to_owned()).or_default().extend(Operation::from_line(line));
    }
    clients
}

/// Returns the operations of the successful REST requests in an audit log.
pub(super) fn from_audit_log(log: &str) -> Operations {
    log.lines().filter_map(|line| from_audit_event(&serde_json::from_str(line).ok()?)).collect()
}

fn from_audit_event(event: &Value) -> Option<Operation> {
    let code = event["responseStatus"]["code"].as_u64()?;
    let is_success = code == 101 || (200..300).contains(&code);
    let is_rest = event["requestURI"].as_str()?.starts_with("/api");
    let object = event.get("objectRef").filter(|_| is_success && is_rest)?;
    let text = |key: &str| object[key].as_str().unwrap_or_default();
    let joined = |first: &str, second: &str| {
        [first, second].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/")
    };
    let version = joined(text("apiGroup"), text("apiVersion"));
    Some(Operation::new(&version, &joined(text("resource"), text("subresource")), event["verb"].as_str()?))
}
