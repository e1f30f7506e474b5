//! Starts a master's volume operations.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use xebec_apiserver::authz::Authorizer;
use xebec_apiserver::registry::Registry;
use xebec_proto::task::TaskTrackerExt;

use super::Assembly;
use crate::agent_sessions::NodeHub;
use crate::controller_manager;
use crate::volumes::{Volumes, VolumesService};

impl Assembly<'_> {
    pub(super) fn volumes(
        &self,
        registry: &Registry,
        authorizer: &Arc<dyn Authorizer>,
        hub: &NodeHub,
        tasks: &TaskTracker,
        shutdown: &CancellationToken,
    ) -> VolumesService {
        let (recorder, recording) = controller_manager::recorder(registry.clone(), controller_manager::AUTHOR);
        tasks.spawn_boxed(shutdown.clone().run_until_cancelled_owned(recording));
        let volumes = Arc::new(Volumes {
            registry: registry.clone(),
            store: self.store.clone(),
            hub: hub.clone(),
            pki: self.pki.clone(),
            recorder,
            config: self.volume_backups.clone(),
            bucket: self.config.snapshots.bucket.clone(),
            locks: Default::default(),
        });
        tasks.spawn_boxed(shutdown.clone().run_until_cancelled_owned(volumes.clone().run()));
        VolumesService {
            volumes,
            authorizer: authorizer.clone(),
            masters: self.client.clone(),
            shutdown: shutdown.clone(),
        }
    }
}
