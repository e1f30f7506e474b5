//! Emits a warning on the DNS ConfigMaps for directives that the nodes' DNS servers do not support. All nodes read the
//! same configuration, so it is reported once, here.

use std::collections::BTreeSet;

use xebec_corefile::{CONFIG_MAPS, Corefile};

use crate::action::{Action, EventType, Outcome};
use crate::key::{Controller, Key};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Transition};

const COMPONENT: &str = "name-server";
/// Maximum number of directives listed in one event. Each is truncated to `MAX_DIRECTIVE_CHARS` characters.
const MAX_LISTED: usize = 10;
const MAX_DIRECTIVE_CHARS: usize = 80;

pub(crate) fn interest(_: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let object = change.object;
    let is_dns_config = object.resource == Resource::CONFIG_MAPS
        && CONFIG_MAPS.contains(&(&*object.namespace, &*object.name))
        && change.after.is_some();
    if is_dns_config {
        keys.insert(Key::new(Controller::NameRules, object.clone()));
    }
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef) -> Outcome {
    let Some(map) = state.get(object).filter(|_| !has_custom_dns(state)) else { return Outcome::default() };
    let value = map.object.to_value();
    let entries = value["data"].as_object().into_iter().flatten();
    let texts = entries.filter_map(|(key, text)| Some((key.as_str(), text.as_str()?)));
    let unsupported = Corefile::parse(texts).unserved;
    if unsupported.is_empty() {
        return Outcome::default();
    }
    let message = format!("not supported by the nodes' DNS servers: {}", format_list(unsupported));
    Outcome::of(vec![Action::Emit(map.event(COMPONENT, EventType::Warning, "NotServed", message))])
}

/// Whether pods use a user-provided DNS server, which reads the ConfigMaps itself.
fn has_custom_dns(state: &ClusterState) -> bool {
    let service = state.get(&ObjectRef::new(Resource::SERVICES, "kube-system", "kube-dns"));
    let service = service.map(|service| service.object.to_value()).unwrap_or_default();
    service["spec"]["selector"].as_object().is_some_and(|selector| !selector.is_empty())
}

fn format_list(items: BTreeSet<String>) -> String {
    let rest = items.len().saturating_sub(MAX_LISTED);
    let mut texts: Vec<String> = items
        .into_iter()
        .take(MAX_LISTED)
        .map(|directive| directive.chars().take(MAX_DIRECTIVE_CHARS).collect())
        .collect();
    if rest > 0 {
        texts.push(format!("and {rest} more"));
    }
    texts.join("; ")
}
