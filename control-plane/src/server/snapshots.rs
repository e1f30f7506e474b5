//! Starts a master's snapshot manager. Failures are reported as Events on the Service `default/kubernetes`, because
//! masters have no API objects of their own.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use xebec_apiserver::registry::Registry;
use xebec_controllers::{EventType, ObjectEvent, ObjectRef, Resource};
use xebec_kinds::kinds::SERVICE;
use xebec_proto::task::TaskTrackerExt;
use xebec_store::Store;

use super::config::ServerConfig;
use super::master_file::MasterFile;
use crate::cluster::snapshots::{DIRECTORY, FailureReporter, SnapshotManager, SnapshotManagerParts};
use crate::controller_manager;

pub(super) fn start_manager(
    config: &ServerConfig,
    file: &MasterFile,
    store: &Store,
    registry: &Registry,
    tasks: &TaskTracker,
    shutdown: &CancellationToken,
) -> Arc<SnapshotManager> {
    let manager = Arc::new(SnapshotManager::new(SnapshotManagerParts {
        store: store.clone(),
        config: config.snapshots.clone(),
        dir: config.snapshots.dir.clone().unwrap_or_else(|| config.data_dir.join(DIRECTORY)),
        master: file.name.clone(),
        cluster_id: file.cluster_id.clone(),
        supersedes: file.supersedes.clone(),
        tell: failure_reporter(registry, tasks, shutdown),
    }));
    tasks.spawn_boxed(manager.clone().run(shutdown.clone()));
    manager
}

fn failure_reporter(registry: &Registry, tasks: &TaskTracker, shutdown: &CancellationToken) -> FailureReporter {
    let (recorder, recording) = controller_manager::recorder(registry.clone(), controller_manager::AUTHOR);
    let (registry, shutdown) = (registry.clone(), shutdown.clone());
    tasks.spawn_boxed(async move { shutdown.run_until_cancelled(recording).await });
    Box::new(move |message| recorder.record(event(&registry, message)))
}

fn event(registry: &Registry, message: String) -> ObjectEvent {
    let (namespace, name) = ("default", "kubernetes");
    let service = registry.cache().get(&SERVICE, Some(namespace), name);
    ObjectEvent {
        regarding: ObjectRef::new(Resource::SERVICES, namespace, name),
        uid: service.map(|service| service.object.meta().uid.clone()).unwrap_or_default(),
        kind: EventType::Warning,
        reason: "SnapshotFailed",
        message,
        component: "xebec-snapshots",
    }
}
