//! Decides when the proxy is upgraded to another version. Each node builds the image from its agent's binary, and a
//! running pod keeps the binary that it started with. So the DaemonSet's template records a version, and changing it
//! replaces the pods node by node.
//!
//! The recorded version is the one that all agents running the proxy have. While their versions differ it is left
//! unchanged, so during an upgrade each pod is replaced once, by an agent that has the new binary. The masters' own
//! versions are not used, so masters of different versions agree.

use serde_json::{Value, json};
use xebec_model::fit::PodRequirements;

use crate::action::Action;
use crate::resource::Resource;
use crate::state::daemons::fit::runs_on;
use crate::state::{ClusterState, Entry, agent_version};

/// The template annotation that holds the version.
const VERSION_ANNOTATION: &str = "xebec.dev/agent-version";
/// The annotation that holds the DaemonSet's generation after this controller's last change, as long as no user has
/// changed it.
const GENERATION_ANNOTATION: &str = "xebec.dev/own-generation";

/// Returns the agents' version if all have the same.
fn common_version<'a>(mut versions: impl Iterator<Item = Option<&'a str>>) -> Option<&'a str> {
    let first = versions.next()??;
    versions.all(|version| version == Some(first)).then_some(first)
}

/// Returns the annotations for a new template.
pub(super) fn annotations(state: &ClusterState, demand: Option<PodRequirements>) -> Option<Value> {
    let demand = demand?;
    let version = common_version(state.all(Resource::NODES).filter(|node| runs_on(&demand, node)).map(agent_version))?;
    Some(json!({VERSION_ANNOTATION: version}))
}

/// Triggers a rollout if all agents have a version other than the template's.
pub(super) fn upgrade_patch(state: &ClusterState, set: &Entry) -> Option<Action> {
    let version = common_version(state.daemon_nodes(set)?.versions())?;
    if set.object.to_value()["spec"]["template"]["metadata"]["annotations"][VERSION_ANNOTATION] == version {
        return None;
    }
    Some(patch_template(set, &json!({"metadata": {"annotations": {VERSION_ANNOTATION: version}}})))
}

/// Changes the pod template without making the DaemonSet count as changed by a user.
pub(super) fn patch_template(set: &Entry, template: &Value) -> Action {
    let mut patch = json!({"spec": {"template": template}});
    if is_unmodified(set) {
        let next = set.meta().generation + 1;
        patch["metadata"] = json!({"annotations": {GENERATION_ANNOTATION: next.to_string()}});
    }
    Action::Patch { target: set.exact_target(), status: false, patch }
}

/// Whether only this controller has changed the DaemonSet's spec.
pub(super) fn is_unmodified(set: &Entry) -> bool {
    let own_generation = set.meta().annotations.get(GENERATION_ANNOTATION).and_then(|text| text.parse::<i64>().ok());
    set.meta().generation <= own_generation.unwrap_or(1)
}
