//! When the proxy changes to the program of another version. Each node makes its image of the agent's own program, and a pod goes on with
//! what it began with. So the DaemonSet's template names a version, and when that changes, the pods are replaced node by node.
//!
//! It is the version of all agents that run the proxy. While they have several, it stays as it is: in an upgrade each pod is replaced
//! once, by an agent that has the new program. The masters' own versions do not matter, so those of two versions agree.

use serde_json::{Value, json};
use xebec_api::fit::Demand;

use crate::action::Action;
use crate::daemon_set::fit::runs_on;
use crate::resource::Resource;
use crate::world::{Entry, World, agent_version};

/// The annotation of the template with that version.
const VERSION: &str = "xebec.dev/agent-version";
/// The annotation with the DaemonSet's generation after such a change, if nobody else had changed it before.
const GENERATION: &str = "xebec.dev/own-generation";

/// The version of these agents, if it is one.
fn common<'a>(mut versions: impl Iterator<Item = Option<&'a str>>) -> Option<&'a str> {
    let first = versions.next()??;
    versions.all(|version| version == Some(first)).then_some(first)
}

/// The annotations of a new template.
pub(super) fn annotations(world: &World, demand: Option<Demand>) -> Option<Value> {
    let demand = demand?;
    let version = common(world.all(Resource::NODES).filter(|node| runs_on(&demand, node)).map(agent_version))?;
    Some(json!({VERSION: version}))
}

/// Has the pods replaced, if all agents have another version than the template names.
pub(super) fn settle(world: &World, set: &Entry) -> Option<Action> {
    let version = common(world.daemon_nodes(set)?.versions())?;
    if set.object.to_value()["spec"]["template"]["metadata"]["annotations"][VERSION] == version {
        return None;
    }
    Some(patch_template(set, &json!({"metadata": {"annotations": {VERSION: version}}})))
}

/// Changes the pod template without making the DaemonSet count as changed by a user.
pub(super) fn patch_template(set: &Entry, template: &Value) -> Action {
    let mut patch = json!({"spec": {"template": template}});
    if is_as_made(set) {
        let next = set.meta().generation + 1;
        patch["metadata"] = json!({"annotations": {GENERATION: next.to_string()}});
    }
    Action::Patch { target: set.exactly(), status: false, patch }
}

/// Whether nobody but us has changed what the DaemonSet asks for.
pub(super) fn is_as_made(set: &Entry) -> bool {
    let own = set.meta().annotations.get(GENERATION).and_then(|text| text.parse::<i64>().ok());
    set.meta().generation <= own.unwrap_or(1)
}
