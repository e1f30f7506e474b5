//! Explains ConfigMaps and Secrets that a pod references and that are missing or lack a key.

use super::finding::Finding;
use super::pod_context::PodContext;

/// For each kind: its prefix in error messages, its name, and its `xebec create` subcommand.
const KINDS: [(&str, &str, &str); 2] =
    [("configmap \"", "ConfigMap", "configmap"), ("secret \"", "Secret", "secret generic")];

/// Returns a finding if `message` reports a missing ConfigMap, Secret or key.
pub(super) fn missing(context: &PodContext<'_>, message: &str) -> Option<Finding> {
    let owner = context.top_owner();
    if let Some((kind, name, subcommand)) = missing_object(message) {
        let explanation = format!("is not running: the required {kind} {name:?} does not exist");
        let create = format!("`xebec create {subcommand} {name} --from-literal=KEY=VALUE`");
        return Some(Finding::unhealthy(explanation, format!("Create it ({create}), or fix its name in {owner}")));
    }
    let (_, rest) = message.split_once("couldn't find key ")?;
    let (key, source) = rest.split_once(" in ")?;
    let source = source.split(' ').take(2).collect::<Vec<_>>().join(" ");
    let explanation = format!("is not running: {source} lacks the required key {key:?}");
    Some(Finding::unhealthy(explanation, format!("Add the key, or fix its name in {owner}")))
}

fn missing_object(message: &str) -> Option<(&'static str, &str, &'static str)> {
    let lower = message.to_ascii_lowercase();
    KINDS.iter().find_map(|(prefix, kind, subcommand)| {
        let (name, rest) = message[lower.find(prefix)? + prefix.len()..].split_once('"')?;
        rest.trim_start().starts_with("not found").then_some((*kind, name, *subcommand))
    })
}
