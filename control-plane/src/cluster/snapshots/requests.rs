//! Handles operators' snapshot requests. The master that receives a request handles its own disk and the bucket, and
//! forwards the request to the other masters for their disks.

use std::time::Duration;

use futures::future::join_all;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};
use xebec_apiserver::backend::store_status;
use xebec_apiserver::environment::rfc3339;
use xebec_proto::causes::chain;
use xebec_proto::task;
use xebec_proto::v1::{
    DeleteSnapshotRequest, ListSnapshotsRequest, PlaceFailure, PruneSnapshotsRequest, StoredSnapshot, StoredSnapshots,
};
use xebec_store::Member;

use super::manager::FORCE_NEW;
use super::{BucketConfig, SnapshotError, SnapshotInfo, SnapshotManager, SnapshotTask};
use crate::cluster::peers::forwarded;
use crate::cluster::service::ClusterService;
use crate::cluster::status::others;

/// Timeout for connecting to another master. A running master responds sooner.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout per storage location, within the 30 seconds that the CLI waits.
const LOCATION_TIMEOUT: Duration = Duration::from_secs(25);
/// A new snapshot is stored in two locations: the disk, then the bucket.
const MAX_LOCATIONS: usize = 2;

impl ClusterService {
    /// Runs a task on all storage locations, or only on this master's disk if another master forwarded the request.
    pub(crate) async fn run_on_all_locations(&self, task: &SnapshotTask, may_forward: bool) -> StoredSnapshots {
        let local = location_response(&self.name, |_| self.name.clone(), self.snapshots.run_on_disk(task));
        if !may_forward {
            return local.await;
        }
        let status = self.store.status();
        let remote = join_all(others(&status).map(|other| self.forward_task(other, task)));
        let (local, remote, store) = tokio::join!(local, remote, self.run_in_bucket(task));
        let mut response = local;
        for other in remote.into_iter().chain([store]) {
            response.snapshots.extend(other.snapshots);
            response.failures.extend(other.failures);
        }
        response.snapshots.sort_by(|first, other| (&first.name, &first.place).cmp(&(&other.name, &other.place)));
        response
    }

    /// Takes a snapshot and uploads it to the bucket. Streams one response per location as soon as the snapshot is
    /// stored there. The work continues if the client disconnects.
    pub(crate) fn save_and_upload(&self) -> ReceiverStream<Result<StoredSnapshot, Status>> {
        let (responses, reader) = mpsc::channel(MAX_LOCATIONS);
        let manager = self.snapshots.clone();
        task::spawn(async move {
            if let Err(error) = save(&manager, &responses).await {
                drop(responses.try_send(Err(snapshot_status(error))));
            }
        });
        ReceiverStream::new(reader)
    }

    async fn run_in_bucket(&self, task: &SnapshotTask) -> StoredSnapshots {
        let Some(config) = self.snapshots.bucket() else { return StoredSnapshots::default() };
        let place = |snapshot: &SnapshotInfo| bucket_prefix(config, snapshot);
        location_response(&config.address.to_string(), place, self.snapshots.run_in_bucket(config, task)).await
    }

    async fn forward_task(&self, other: &Member, task: &SnapshotTask) -> StoredSnapshots {
        let request = async {
            let mut master = self.masters.cluster(&other.api_address, CONNECT_TIMEOUT).await?;
            match task {
                SnapshotTask::List => master.list_snapshots(forwarded(ListSnapshotsRequest {}, LOCATION_TIMEOUT)).await,
                SnapshotTask::Delete(name) => {
                    let message = DeleteSnapshotRequest { name: name.to_string() };
                    master.delete_snapshot(forwarded(message, LOCATION_TIMEOUT)).await
                }
                SnapshotTask::Prune(count) => {
                    let retention = count.and_then(|count| u32::try_from(count.get()).ok()).unwrap_or_default();
                    master.prune_snapshots(forwarded(PruneSnapshotsRequest { retention }, LOCATION_TIMEOUT)).await
                }
            }
        };
        match timeout(LOCATION_TIMEOUT, request).await {
            Ok(Ok(response)) => response.into_inner(),
            Ok(Err(status)) if status.code() == Code::Unimplemented => {
                failure(&other.name, "it runs an older release than this master: upgrade it".to_owned())
            }
            Ok(Err(status)) => failure(&other.name, status.message().to_owned()),
            Err(_) => failure(&other.name, "no answer".to_owned()),
        }
    }
}

async fn save(
    manager: &SnapshotManager,
    responses: &mpsc::Sender<Result<StoredSnapshot, Status>>,
) -> Result<(), SnapshotError> {
    let snapshot = manager.save(FORCE_NEW).await?;
    drop(responses.try_send(Ok(to_wire(&snapshot, manager.master().to_owned()))));
    if let Some(config) = manager.bucket() {
        let copied = manager.upload(config, &snapshot, FORCE_NEW).await?;
        drop(responses.try_send(Ok(to_wire(&copied, bucket_prefix(config, &copied)))));
    }
    Ok(())
}

/// Awaits a task on one location, with a timeout, and converts the result to a response.
async fn location_response(
    name: &str,
    place: impl Fn(&SnapshotInfo) -> String,
    work: impl Future<Output = Result<Vec<SnapshotInfo>, SnapshotError>>,
) -> StoredSnapshots {
    match timeout(LOCATION_TIMEOUT, work).await {
        Ok(Ok(found)) => {
            let snapshots = found.iter().map(|found| to_wire(found, place(found))).collect();
            StoredSnapshots { snapshots, failures: Vec::new() }
        }
        Ok(Err(error)) => failure(name, chain(&error)),
        Err(_) => failure(name, format!("no answer within {} s", LOCATION_TIMEOUT.as_secs())),
    }
}

fn failure(place: &str, reason: String) -> StoredSnapshots {
    StoredSnapshots { snapshots: Vec::new(), failures: vec![PlaceFailure { place: place.to_owned(), reason }] }
}

/// The bucket prefix of a snapshot. Appending the name gives its full address.
fn bucket_prefix(config: &BucketConfig, snapshot: &SnapshotInfo) -> String {
    format!("{}/{}", config.address, snapshot.cluster)
}

fn to_wire(snapshot: &SnapshotInfo, place: String) -> StoredSnapshot {
    let SnapshotInfo { name, bytes, .. } = snapshot;
    let taken = rfc3339(name.taken);
    StoredSnapshot { name: name.to_string(), place, bytes: *bytes, revision: name.revision, taken }
}

fn snapshot_status(error: SnapshotError) -> Status {
    match error {
        SnapshotError::State(error) => store_status(error),
        error => Status::failed_precondition(chain(&error)),
    }
}
