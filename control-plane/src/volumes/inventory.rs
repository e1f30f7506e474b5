//! Lists volumes with what their nodes know of them.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use tonic::Status;
use xebec_apiserver::environment::rfc3339;
use xebec_kinds::kinds::{NAMESPACE, NODE};
use xebec_model::provisioning::local_volume::{BACKED_UP, kept_until, problems, released_at};
use xebec_model::storage::ClaimRef;
use xebec_model::value::text;
use xebec_proto::v1::volume_task::Inspect;
use xebec_proto::v1::{self, VolumeDirectoryState, VolumeQuery};

use super::conditions::Condition;
use super::context::Volumes;
use super::local_volume::LocalVolume;

pub(super) const CONCURRENT_NODES: usize = 32;
const LIST_TIMEOUT: Duration = Duration::from_secs(6);

pub(super) fn by_node(volumes: impl IntoIterator<Item = LocalVolume>) -> BTreeMap<String, Vec<LocalVolume>> {
    let mut grouped: BTreeMap<String, Vec<LocalVolume>> = BTreeMap::new();
    for volume in volumes {
        grouped.entry(volume.node.clone()).or_default().push(volume);
    }
    grouped
}

impl Volumes {
    pub(super) fn select(&self, query: &VolumeQuery, current_namespace_only: bool) -> Vec<LocalVolume> {
        let matches = |wanted: &str, name: &str| wanted.is_empty() || wanted == name;
        let is_current = |volume: &LocalVolume| {
            let namespace = self.cache().get(&NAMESPACE, None, &volume.claim.namespace);
            let created = namespace.and_then(|found| found.object.meta().creation_timestamp.as_ref()?.parse().ok());
            // One without a UID is reserved for the next claim.
            volume.claim.uid.is_empty()
                || volume.stored_claim(self.cache()).is_some()
                || (created.is_some() && released_at(&volume.stored.object) > created)
        };
        LocalVolume::all(self.cache())
            .filter(|volume| {
                matches(&query.namespace, &volume.claim.namespace) && matches(&query.claim, &volume.claim.name)
            })
            .filter(|volume| !current_namespace_only || is_current(volume))
            .collect()
    }

    pub(super) fn has_node(&self, name: &str) -> bool {
        self.cache().get(&NODE, None, name).is_some()
    }

    pub(super) async fn describe_all(&self, volumes: Vec<LocalVolume>) -> Vec<v1::LocalVolume> {
        let mut nodes = by_node(volumes.clone());
        nodes.retain(|node, _| self.has_node(node));
        let reports = futures::stream::iter(nodes).map(|(node, volumes)| async move {
            let volumes = volumes.iter().map(|volume| volume.directory_on(&node)).collect();
            let report = self.inspect(&node, Inspect { volumes, can_free_space: false, is_urgent: true }).await;
            (node, report.unwrap_or_default().volumes)
        });
        let reports: BTreeMap<_, _> =
            reports.buffer_unordered(CONCURRENT_NODES).take_until(tokio::time::sleep(LIST_TIMEOUT)).collect().await;
        let state = |volume: &LocalVolume| reports.get(&volume.node)?.get(volume.name());
        let mut described: Vec<_> = volumes.iter().map(|volume| self.describe(volume, state(volume))).collect();
        described
            .sort_by_cached_key(|volume| (volume.namespace.clone(), volume.claim.clone(), volume.kept_until.clone()));
        described
    }

    /// Asks the other live nodes for their free space, and whether they have a directory of the volume.
    pub(super) async fn ask_other_nodes(&self, volume: &LocalVolume) -> BTreeMap<String, v1::VolumeTaskReport> {
        let mut nodes: Vec<_> =
            self.cache().list(&NODE, None).iter().map(|node| node.object.meta().name.clone()).collect();
        nodes.retain(|node| *node != volume.node && self.hub.heartbeat_age(node).is_some_and(|age| age < LIST_TIMEOUT));
        let reports = futures::stream::iter(nodes).map(|node| async move {
            let report =
                self.inspect(&node, Inspect { volumes: vec![volume.directory_on(&node)], ..Inspect::default() }).await;
            (node, report.unwrap_or_default())
        });
        reports.buffer_unordered(CONCURRENT_NODES).collect().await
    }

    /// Fails if another node has the data of a lost volume, as after a snapshot restore that forgot a move.
    pub(super) async fn check_not_elsewhere(&self, volume: &LocalVolume) -> Result<(), Status> {
        let mut reports = self.ask_other_nodes(volume).await;
        reports.retain(|_, report| report.volumes.values().any(|state| state.is_found && state.has_data));
        let Some((node, _)) = reports.pop_first() else { return Ok(()) };
        let ClaimRef { namespace, name, .. } = &volume.claim;
        Err(Status::failed_precondition(format!(
            "node {node} has data of claim {name}, which may be newer than its backups: use it with \
             `xebec volume move {name} -n {namespace} --to {node} --adopt`, or restore with --overwrite"
        )))
    }

    fn describe(&self, volume: &LocalVolume, found: Option<&VolumeDirectoryState>) -> v1::LocalVolume {
        let claim = volume.stored_claim(self.cache());
        let kept_until = kept_until(&volume.stored.object);
        let state = match found {
            _ if kept_until.is_some() => "Deleted",
            _ if claim.is_none() => &volume.info.phase,
            _ if volume.info.is_in_transfer() => "Transferring",
            None if self.has_node(&volume.node) => "Unknown",
            Some(found) if !found.is_missing || !volume.was_used() => &volume.info.phase,
            _ => "Lost",
        };
        let last_backup = claim.as_ref().and_then(|claim| Condition::of(&claim.object, BACKED_UP)?.last_probe_time);
        let claim = claim.map(|claim| claim.to_value()).unwrap_or_default();
        v1::LocalVolume {
            namespace: volume.claim.namespace.clone(),
            claim: volume.claim.name.clone(),
            claim_uid: volume.claim.uid.clone(),
            name: volume.name().to_owned(),
            node: volume.node.clone(),
            state: state.to_owned(),
            size_bytes: volume.size_bytes(),
            used_bytes: found.and_then(|found| found.used_bytes),
            last_backup: last_backup.map(rfc3339).unwrap_or_default(),
            kept_until: kept_until.map(rfc3339).unwrap_or_default(),
            problems: problems(&claim["status"])
                .filter_map(|problem| text(problem, "/message"))
                .map(str::to_owned)
                .collect(),
        }
    }
}
