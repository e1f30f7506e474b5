//! The gRPC service behind `xebec volume`. It authorizes an operation, and passes it on to the leader.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use xebec_apiserver::audit::AuditTarget;
use xebec_apiserver::authz::Authorizer;
use xebec_apiserver::authz::cluster::{Access, GROUP, require};
use xebec_apiserver::environment::rfc3339;
use xebec_apiserver::request::{RequestContext, RequestInfo};
use xebec_model::names;
use xebec_proto::task;
use xebec_proto::v1::volume_operation::Action;
use xebec_proto::v1::volumes_client::VolumesClient;
use xebec_proto::v1::{
    VolumeBackup, VolumeBackupList, VolumeList, VolumeOperation, VolumeProgress, VolumeQuery, volumes_server,
};

use super::context::{Lock, Volumes};
use super::local_volume::LocalVolume;
use super::progress::Progress;
use crate::cluster::peers::{MasterClient, forwarded, is_forwarded};

const CLAIMS: &str = "persistentvolumeclaims";
const VOLUMES: &str = "persistentvolumes";
const START_TIMEOUT: Duration = Duration::from_secs(30);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
const MAX_OPERATIONS: usize = 8;
const MAX_PER_NAMESPACE: usize = 2;
const MAX_WAIT: Duration = Duration::from_secs(60 * 60);

type Messages = BoxStream<'static, Result<VolumeProgress, Status>>;

pub(crate) struct VolumesService {
    pub(crate) volumes: Arc<Volumes>,
    pub(crate) authorizer: Arc<dyn Authorizer>,
    pub(crate) masters: MasterClient,
    pub(crate) shutdown: CancellationToken,
}

#[tonic::async_trait]
impl volumes_server::Volumes for VolumesService {
    type RunStream = Messages;

    async fn list_volumes(&self, request: Request<VolumeQuery>) -> Result<Response<VolumeList>, Status> {
        self.admit_query(&request).await?;
        let selected = self.volumes.select(request.get_ref(), self.is_tenant(&request));
        Ok(Response::new(VolumeList { volumes: self.volumes.describe_all(selected).await }))
    }

    async fn list_backups(&self, request: Request<VolumeQuery>) -> Result<Response<VolumeBackupList>, Status> {
        self.admit_query(&request).await?;
        let store = self.volumes.backup_store().await?;
        let mut records = store.records(&request.get_ref().namespace, &request.get_ref().claim).await?;
        if self.is_tenant(&request) {
            records.retain(|backup| self.volumes.is_of_current_namespace(backup));
        }
        let backups = records.into_iter().map(|backup| VolumeBackup {
            name: backup.name().to_owned(),
            repository: store.address(&backup),
            taken: rfc3339(backup.taken),
            bytes: backup.bytes,
            is_scheduled: backup.is_scheduled,
            namespace: backup.namespace,
            claim: backup.claim,
            volume: backup.volume,
        });
        Ok(Response::new(VolumeBackupList { backups: backups.collect() }))
    }

    async fn run(&self, request: Request<VolumeOperation>) -> Result<Response<Messages>, Status> {
        let mut operation = request.get_ref().clone();
        let action =
            operation.action.clone().ok_or_else(|| Status::unimplemented("this master does not know the operation"))?;
        let (name, mut needed) = permissions(&operation, &action);
        if is_forwarded(&request) {
            // The master that the user called has checked those.
            needed = vec![Access::cluster("forward", "volumeoperations")];
        }
        audit(&request, name);
        let caller = require(&*self.authorizer, &request, needed[0])?;
        for access in needed {
            require(&*self.authorizer, &request, access)?;
        }
        check_name("namespace", &operation.namespace)?;
        check_name("claim", &operation.claim)?;
        operation.current_namespace_only |= !is_forwarded(&request) && self.is_tenant(&request);
        self.volumes.catch_up().await?;
        if let Action::Restore(restore) = &action {
            check_optional_name("--from", &restore.source_claim)?;
            if !is_forwarded(&request) {
                let cx = RequestContext::new(caller, Instant::now() + START_TIMEOUT);
                self.volumes.recreate_claim(&cx, &operation, restore).await?;
            }
        }
        let leadership = self.volumes.store.leadership().borrow().to_owned();
        if !leadership.is_leader && !is_forwarded(&request) {
            return self.forward(leadership.leader, operation).await.map(Response::new);
        }
        let (sender, messages) = mpsc::channel(16);
        task::spawn(self.shutdown.clone().run_until_cancelled_owned(report(
            self.volumes.clone(),
            operation,
            action,
            sender,
        )));
        Ok(Response::new(ReceiverStream::new(messages).boxed()))
    }
}

impl VolumesService {
    async fn admit_query(&self, request: &Request<VolumeQuery>) -> Result<(), Status> {
        let VolumeQuery { namespace, claim } = request.get_ref();
        require(&*self.authorizer, request, core("list", CLAIMS, namespace))?;
        check_optional_name("namespace", namespace)?;
        check_optional_name("claim", claim)?;
        self.volumes.catch_up().await
    }

    /// A namespace's name may have belonged to another team before.
    fn is_tenant<T>(&self, request: &Request<T>) -> bool {
        require(&*self.authorizer, request, core("update", VOLUMES, "")).is_err()
    }

    async fn forward(&self, leader: Option<u64>, operation: VolumeOperation) -> Result<Messages, Status> {
        let leader = self.volumes.store.status().members.into_iter().find(|entry| Some(entry.member.id) == leader);
        let address = leader.ok_or_else(|| Status::unavailable("there is no leader"))?.member.api_address;
        let mut client = VolumesClient::new(self.masters.channel(&address, CONNECT_TIMEOUT).await?);
        Ok(client.run(forwarded(operation, START_TIMEOUT)).await?.into_inner().boxed())
    }
}

fn core<'a>(verb: &'a str, resource: &'a str, namespace: &'a str) -> Access<'a> {
    Access { verb, group: "", resource, namespace: Some(namespace).filter(|name| !name.is_empty()), name: None }
}

/// Returns the operation's name, and at least one permission.
fn permissions<'a>(operation: &'a VolumeOperation, action: &Action) -> (&'static str, Vec<Access<'a>>) {
    let namespace = &operation.namespace;
    let claims = |verb| core(verb, CLAIMS, namespace);
    let stop_pods = core("delete", "pods", namespace);
    match action {
        Action::Backup(_) => ("backup", vec![Access { name: Some(&operation.claim), ..claims("update") }]),
        Action::Restore(_) => ("restore", vec![claims("create"), claims("delete"), stop_pods]),
        Action::Relocate(_) => ("move", vec![core("update", VOLUMES, ""), stop_pods]),
        Action::Forget(_) => ("forget", vec![Access { group: GROUP, ..core("delete", "volumebackups", namespace) }]),
        Action::Purge(_) => ("purge", vec![claims("delete")]),
        Action::Revive(_) => ("revive", vec![claims("create")]),
    }
}

/// Names become paths in the store.
fn check_name(field: &str, name: &str) -> Result<(), Status> {
    names::dns_subdomain(name).map_err(|problem| Status::invalid_argument(format!("{field} {name:?}: {problem}")))
}

fn check_optional_name(field: &str, name: &str) -> Result<(), Status> {
    if name.is_empty() { Ok(()) } else { check_name(field, name) }
}

fn audit(request: &Request<VolumeOperation>, operation: &str) {
    let Some(target) = request.extensions().get::<AuditTarget>() else { return };
    target.set(RequestInfo {
        verb: "create",
        is_resource: true,
        resource: CLAIMS.to_owned(),
        subresource: operation.to_owned(),
        namespace: Some(request.get_ref().namespace.clone()),
        name: request.get_ref().claim.clone(),
        ..RequestInfo::default()
    });
}

/// Runs the operation for as long as the client listens. A slow client misses progress, and delays nothing.
async fn report(
    volumes: Arc<Volumes>,
    operation: VolumeOperation,
    action: Action,
    client: mpsc::Sender<Result<VolumeProgress, Status>>,
) {
    let progress = Progress::default();
    let reporting = async {
        let mut steps = progress.step.subscribe();
        while !client.is_closed() || progress.is_finishing.load(Relaxed) {
            client.try_send(Ok(progress.message())).ok();
            tokio::select! {
                _ = tokio::time::timeout(PROGRESS_INTERVAL, steps.changed()) => {}
                () = client.closed(), if !client.is_closed() => {}
            }
        }
    };
    let result = tokio::select! {
        result = volumes.while_leading(Box::pin(execute(&volumes, &operation, &action, &progress))) => result,
        () = reporting => return,
    };
    client
        .send_timeout(result.map(|result| VolumeProgress { result, ..VolumeProgress::default() }), START_TIMEOUT)
        .await
        .ok();
}

async fn execute(
    volumes: &Volumes,
    operation: &VolumeOperation,
    action: &Action,
    progress: &Progress,
) -> Result<String, Status> {
    let _turn = wait_for_turn(volumes, operation, progress).await?;
    volumes.catch_up().await?;
    let volume = || LocalVolume::of_claim(volumes.cache(), &operation.namespace, &operation.claim);
    match action {
        Action::Backup(_) => volumes.back_up(&volume()?, false, progress).await,
        Action::Restore(request) => Box::pin(volumes.restore(operation, request, progress)).await,
        Action::Relocate(request) => Box::pin(volumes.relocate(volume()?, request, progress)).await,
        Action::Forget(which) => Box::pin(volumes.forget(operation, which, progress)).await,
        Action::Purge(_) => Box::pin(volumes.purge(operation, progress)).await,
        Action::Revive(request) => Box::pin(volumes.revive(operation, &request.claim_uid)).await,
    }
}

async fn wait_for_turn<'a>(
    volumes: &'a Volumes,
    operation: &VolumeOperation,
    progress: &Progress,
) -> Result<[Lock<'a>; 3], Status> {
    let deadline = Instant::now() + MAX_WAIT;
    let locks = &volumes.locks;
    let take = || {
        let claim = locks.claim(&operation.namespace, &operation.claim).ok()?;
        Some([claim, locks.place(&operation.namespace, MAX_PER_NAMESPACE)?, locks.place("", MAX_OPERATIONS)?])
    };
    while Instant::now() < deadline {
        if let Some(turn) = take() {
            return Ok(turn);
        }
        progress.begin("Waiting for other backups, restores or moves");
        tokio::time::sleep(PROGRESS_INTERVAL).await;
    }
    Err(Status::resource_exhausted("other backups, restores or moves have been running for an hour; try again later"))
}
