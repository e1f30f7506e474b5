//! Implements `--move-volumes`. It runs before the evictions, so that the pods serve while their data is copied.

use anyhow::{Result, bail};
use serde_json::Value;
use xebec_model::value::list;
use xebec_proto::v1::LocalVolume;

use super::{NodePods, aggregate, error_message};
use crate::args::{DrainArguments, DryRun};
use crate::commands::cluster::volume;
use crate::print;

/// `evicted` are those of the `selected` pods that the drain removes.
pub(super) async fn move_all(
    pods: &NodePods<'_>,
    selected: &[Value],
    evicted: &[&Value],
    arguments: &DrainArguments,
) -> Result<()> {
    let mut errors = Vec::new();
    for volume in volume::movable_from(pods.session, pods.kinds, pods.node).await? {
        let name = format!("{}/{}", volume.namespace, volume.claim);
        let users: Vec<&Value> = selected.iter().filter(|pod| uses(pod, &volume)).collect();
        if users.is_empty() && arguments.pod_selector.is_some() {
            continue;
        }
        if users.iter().any(|pod| !evicted.contains(pod)) {
            print::note(&print::escape(&format!("Warning: claim {name} stays on the node with its pod")));
        } else if arguments.nodes.dry_run != DryRun::None {
            print::line(&print::escape(&format!("moving claim {name} (dry run)")))?;
        } else {
            let pods_without_controller = users.iter().any(|pod| list(pod, "/metadata/ownerReferences").is_empty());
            let moved =
                volume::move_away(pods.session, &volume, pods_without_controller || arguments.disable_eviction).await;
            errors.extend(moved.err().map(|error| format!("cannot move claim {name}: {}", error_message(&error))));
        }
    }
    if !errors.is_empty() {
        bail!("{}", aggregate(&errors));
    }
    Ok(())
}

fn uses(pod: &Value, volume: &LocalVolume) -> bool {
    pod["metadata"]["namespace"] == volume.namespace
        && list(pod, "/spec/volumes").iter().any(|used| used["persistentVolumeClaim"]["claimName"] == volume.claim)
}
