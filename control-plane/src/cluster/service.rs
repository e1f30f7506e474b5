//! The Cluster gRPC service: status, membership, tokens, certificates, snapshots and resource usage.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use tokio::sync::{Mutex, Notify};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};
use xebec_apiserver::authz::Authorizer;
use xebec_apiserver::authz::cluster::{Access, METRICS_GROUP, require};
use xebec_proto::v1::cluster_server::Cluster;
use xebec_proto::v1::{
    AddMemberRequest, AddMemberResponse, ClusterStatusRequest, ClusterStatusResponse, CreateTokenRequest,
    CreateTokenResponse, DeleteSnapshotRequest, DeleteTokenRequest, DeleteTokenResponse, HashCheckRequest,
    HashCheckResponse, ListCertificatesRequest, ListCertificatesResponse, ListSnapshotsRequest, ListTokensRequest,
    ListTokensResponse, ManifestFault, Member, MemberHash, MemberStatus, PruneSnapshotsRequest, RecoverRequest,
    RecoverResponse, RemoveMemberRequest, RemoveMemberResponse, RenewCertificateRequest, RenewCertificateResponse,
    RotateAuthoritiesRequest, RotateAuthoritiesResponse, RotationChange, SaveSnapshotRequest, SecretsChange,
    SecretsEncryptionRequest, SecretsEncryptionResponse, ShareAuthoritiesRequest, ShareAuthoritiesResponse,
    ShareSecretsKeysRequest, ShareSecretsKeysResponse, SnapshotPart, SnapshotRequest, StoredSnapshot, StoredSnapshots,
    TransferLeaderRequest, TransferLeaderResponse, UsageRequest, UsageResponse,
};
use xebec_store::{HashReport, Store, StoreError, StoreStatus};

use super::certificates::{Certificates, expiring};
use super::deadlines::{FORWARDED_JOIN_TIMEOUT, JOIN_TIMEOUT};
use super::peers::{MasterClient, forwarded, is_forwarded};
use super::snapshots::{NameError, SnapshotManager, SnapshotName, SnapshotTask};
use super::status::{add_expiring_certificates, forget_leader, merge_peer_status, others};
use super::usage::{self, UsageSource};
use super::{divergence, export, store_status};
use crate::bootstrap::names::Names;
use crate::bootstrap::record::{DEFAULT_TTL, MAX_TTL, TokenRole};
use crate::bootstrap::tokens::{Tokens, TokensError};
use crate::pki::Pki;
use crate::pki::rotation::CaRotation;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for connecting to the leader. A running leader responds sooner.
pub(super) const LEADER_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_DESCRIPTION_BYTES: usize = 256;
const TOKEN_ROLES: [TokenRole; 2] = [TokenRole::Server, TokenRole::Agent];

pub struct ClusterService {
    pub store: Store,
    pub tokens: Tokens,
    /// Tracks who owns each name.
    pub names: Names,
    pub authorizer: Arc<dyn Authorizer>,
    /// Client for other masters, used to forward requests that only the leader can handle.
    pub masters: MasterClient,
    pub name: String,
    /// Ids of the clusters that this cluster was created from.
    pub supersedes: Vec<String>,
    /// Lists certificate expiry and renews certificates.
    pub certificates: Arc<Certificates>,
    /// Resource usage of nodes and pods.
    pub usage: Arc<UsageSource>,
    /// Notified when this master must recover as a single-member cluster.
    pub recovery: Arc<Notify>,
    /// Takes and retains snapshots.
    pub snapshots: Arc<SnapshotManager>,
    pub quota: Arc<super::quota::StoreQuota>,
    /// Returns the current manifest errors.
    pub manifests: Arc<dyn Fn() -> Vec<ManifestFault> + Send + Sync>,
    /// The Secrets encryption keys and the CAs.
    pub pki: Arc<Pki>,
    /// Held while new CAs are distributed, so that all masters receive the same ones.
    pub beginning: Mutex<()>,
}

impl ClusterService {
    fn own_status(&self, status: &StoreStatus) -> ClusterStatusResponse {
        ClusterStatusResponse {
            cluster_id: status.cluster_id.clone(),
            answered_by: self.name.clone(),
            leader_id: status.leadership.leader.unwrap_or(0),
            term: status.leadership.term,
            revision: status.revision,
            last_log_index: status.last_log_index,
            applied_index: status.applied_index,
            members: status.members.iter().map(|member| member_status(member, status)).collect(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            committed_members: status.committed_members.clone(),
            supersedes: self.supersedes.clone(),
            no_space: status.no_space,
            store_usage: Some(self.quota.usage()),
            ending_certificates: 0,
            first_to_end: None,
            snapshots: vec![self.snapshots.status()],
            heard_nodes: vec![self.certificates.nodes.live_node_counts()],
            manifest_faults: self.manifest_errors(status),
            authority_stage: CaRotation::stage_of(&self.store.state()).into(),
        }
    }

    /// Omits errors from masters that are no longer members, since their manifest directories no longer exist.
    fn manifest_errors(&self, status: &StoreStatus) -> Vec<ManifestFault> {
        let mut errors = (self.manifests)();
        errors.retain(|error| status.members.iter().any(|member| member.member.name == error.master));
        errors
    }

    async fn add_at_leader(&self, member: AddMemberRequest) -> Result<AddMemberResponse, Status> {
        let address =
            leader_address(&self.store.status()).ok_or_else(|| Status::unavailable("there is currently no leader"))?;
        let mut leader = self.masters.cluster(&address, LEADER_CONNECT_TIMEOUT).await?;
        Ok(leader.add_member(forwarded(member, FORWARDED_JOIN_TIMEOUT)).await?.into_inner())
    }

    /// Returns the roles whose join tokens the caller may access with the verb: all roles if `access` is allowed,
    /// otherwise those that an RBAC rule names.
    fn token_roles<T>(&self, request: &Request<T>, access: Access<'_>) -> Result<Vec<TokenRole>, Status> {
        let Err(denied) = require(&*self.authorizer, request, access) else { return Ok(TOKEN_ROLES.to_vec()) };
        let is_named = |role: &TokenRole| {
            require(&*self.authorizer, request, token_access(access.verb, Some(role.as_str()))).is_ok()
        };
        let roles: Vec<TokenRole> = TOKEN_ROLES.into_iter().filter(is_named).collect();
        if roles.is_empty() { Err(denied) } else { Ok(roles) }
    }

    fn members(&self) -> AddMemberResponse {
        let members = self.store.status().members.iter().map(wire_member).collect();
        AddMemberResponse { members }
    }
}

#[tonic::async_trait]
impl Cluster for ClusterService {
    async fn status(&self, request: Request<ClusterStatusRequest>) -> Result<Response<ClusterStatusResponse>, Status> {
        require(&*self.authorizer, &request, Access::cluster("get", "status"))?;
        let status = self.store.status();
        let mut response = self.own_status(&status);
        if !self.store.is_in_contact_with_leader() {
            forget_leader(&mut response);
        }
        if !is_forwarded(&request) {
            let others: Vec<String> = others(&status).map(|other| other.api_address.clone()).collect();
            let (others, certificates) = tokio::join!(self.masters.query_statuses(&others), self.certificates.all());
            merge_peer_status(&mut response, others);
            add_expiring_certificates(&mut response, expiring(certificates.certificates, Timestamp::now().as_second()));
        }
        let mut response = Response::new(response);
        if let Some(found) = self.store.divergence() {
            divergence::describe(&self.name, &found).write_to(response.metadata_mut());
        }
        Ok(response)
    }

    async fn add_member(&self, request: Request<AddMemberRequest>) -> Result<Response<AddMemberResponse>, Status> {
        require(&*self.authorizer, &request, Access::cluster("create", "members"))?;
        let may_forward = !is_forwarded(&request);
        let params = request.into_inner();
        let same_name =
            |other: &xebec_store::MemberStatus| other.member.name == params.name && other.member.id != params.id;
        if self.store.status().members.iter().any(same_name) {
            return Err(Status::already_exists(name_conflict_message(&params.name)));
        }
        self.check_encryption_support(&params)?;
        self.check_ca_rotation_support(&params)?;
        let member = store_member(&params)?;
        self.check_reachable(&member).await?;
        match self.add_or_move(member, Instant::now() + JOIN_TIMEOUT).await {
            Ok(()) => Ok(Response::new(self.members())),
            Err(StoreError::NotLeader { .. }) if may_forward => self.add_at_leader(params).await.map(Response::new),
            Err(error) => Err(store_status(error)),
        }
    }

    async fn remove_member(
        &self,
        request: Request<RemoveMemberRequest>,
    ) -> Result<Response<RemoveMemberResponse>, Status> {
        let access = Access { name: Some(&request.get_ref().member), ..Access::cluster("delete", "members") };
        let user = require(&*self.authorizer, &request, access)?;
        let may_forward = !is_forwarded(&request);
        let response = self.remove(&request.get_ref().member, may_forward).await?;
        tracing::warn!(member = request.get_ref().member, user = user.name, "removed cluster member");
        Ok(Response::new(response))
    }

    async fn transfer_leader(
        &self,
        request: Request<TransferLeaderRequest>,
    ) -> Result<Response<TransferLeaderResponse>, Status> {
        require(&*self.authorizer, &request, Access::cluster("update", "leader"))?;
        let may_forward = !is_forwarded(&request);
        Ok(Response::new(self.transfer(&request.get_ref().to, may_forward).await?))
    }

    type SnapshotStream = ReceiverStream<Result<SnapshotPart, Status>>;

    async fn snapshot(
        &self,
        request: Request<SnapshotRequest>,
    ) -> Result<Response<ReceiverStream<Result<SnapshotPart, Status>>>, Status> {
        let user = require(&*self.authorizer, &request, Access::cluster("create", "snapshots"))?;
        self.store.read_barrier(Instant::now() + REQUEST_TIMEOUT).await.map_err(store_status)?;
        tracing::info!(user = user.name, "exporting cluster state");
        Ok(Response::new(export::parts(&self.store)))
    }

    type SaveSnapshotStream = ReceiverStream<Result<StoredSnapshot, Status>>;

    async fn save_snapshot(
        &self,
        request: Request<SaveSnapshotRequest>,
    ) -> Result<Response<ReceiverStream<Result<StoredSnapshot, Status>>>, Status> {
        let user = require(&*self.authorizer, &request, Access::cluster("create", "snapshots"))?;
        tracing::info!(user = user.name, "taking a snapshot");
        Ok(Response::new(self.save_and_upload()))
    }

    async fn list_snapshots(
        &self,
        request: Request<ListSnapshotsRequest>,
    ) -> Result<Response<StoredSnapshots>, Status> {
        require(&*self.authorizer, &request, Access::cluster("list", "snapshots"))?;
        Ok(Response::new(self.run_on_all_locations(&SnapshotTask::List, !is_forwarded(&request)).await))
    }

    async fn delete_snapshot(
        &self,
        request: Request<DeleteSnapshotRequest>,
    ) -> Result<Response<StoredSnapshots>, Status> {
        let name = &request.get_ref().name;
        require(&*self.authorizer, &request, Access { name: Some(name), ..Access::cluster("delete", "snapshots") })?;
        let name: SnapshotName =
            name.parse().map_err(|error: NameError| Status::invalid_argument(error.to_string()))?;
        let may_forward = !is_forwarded(&request);
        let deleted = self.run_on_all_locations(&SnapshotTask::Delete(name.clone()), may_forward).await;
        if may_forward && deleted.snapshots.is_empty() && deleted.failures.is_empty() {
            return Err(Status::not_found(format!("snapshot {name} not found")));
        }
        Ok(Response::new(deleted))
    }

    async fn prune_snapshots(
        &self,
        request: Request<PruneSnapshotsRequest>,
    ) -> Result<Response<StoredSnapshots>, Status> {
        require(&*self.authorizer, &request, Access::cluster("delete", "snapshots"))?;
        let count = NonZeroUsize::new(request.get_ref().retention as usize);
        Ok(Response::new(self.run_on_all_locations(&SnapshotTask::Prune(count), !is_forwarded(&request)).await))
    }

    async fn hash_check(&self, request: Request<HashCheckRequest>) -> Result<Response<HashCheckResponse>, Status> {
        require(&*self.authorizer, &request, Access::cluster("create", "hashchecks"))?;
        let report = self.store.hash_check(Instant::now() + REQUEST_TIMEOUT).await.map_err(store_status)?;
        for member in report.differing() {
            tracing::error!(
                member = member.name,
                revision = report.revision,
                "a master's state hash differs from the majority"
            );
        }
        Ok(Response::new(wire_report(report)))
    }

    async fn recover(&self, request: Request<RecoverRequest>) -> Result<Response<RecoverResponse>, Status> {
        let user = require(&*self.authorizer, &request, Access::cluster("create", "recoveries"))?;
        let response = self.recover_as_single_member().await?;
        tracing::warn!(user = user.name, "recovering this master as a single-member cluster");
        Ok(Response::new(response))
    }

    async fn create_token(
        &self,
        request: Request<CreateTokenRequest>,
    ) -> Result<Response<CreateTokenResponse>, Status> {
        let role = TokenRole::from_wire(request.get_ref().role());
        let user = require(&*self.authorizer, &request, token_access("create", role.map(TokenRole::as_str)))?;
        let role = role.ok_or_else(|| Status::invalid_argument("role must be server or agent"))?;
        let params = request.into_inner();
        if params.description.len() > MAX_DESCRIPTION_BYTES {
            return Err(Status::invalid_argument(format!(
                "the description must be at most {MAX_DESCRIPTION_BYTES} bytes"
            )));
        }
        let ttl = token_ttl(params.ttl_seconds)?;
        let created =
            self.tokens.create_as(&user.name, role, &params.description, ttl, Instant::now() + REQUEST_TIMEOUT).await;
        Ok(Response::new(CreateTokenResponse { token: created.map_err(tokens_status)?.reveal() }))
    }

    async fn list_tokens(&self, request: Request<ListTokensRequest>) -> Result<Response<ListTokensResponse>, Status> {
        let roles = self.token_roles(&request, token_access("list", None))?;
        let now = Timestamp::now();
        let mut found = self.tokens.list(Instant::now() + REQUEST_TIMEOUT).await.map_err(tokens_status)?;
        found.retain(|token| roles.contains(&token.role));
        Ok(Response::new(ListTokensResponse { tokens: found.iter().map(|token| token.to_wire(now)).collect() }))
    }

    async fn delete_token(
        &self,
        request: Request<DeleteTokenRequest>,
    ) -> Result<Response<DeleteTokenResponse>, Status> {
        let (id, deadline) = (&request.get_ref().id, Instant::now() + REQUEST_TIMEOUT);
        let roles = self.token_roles(&request, token_access("delete", Some(id)))?;
        if roles != TOKEN_ROLES {
            let stored_tokens = self.tokens.list(deadline).await.map_err(tokens_status)?;
            if let Some(token) = stored_tokens.iter().find(|token| token.id == *id) {
                require(&*self.authorizer, &request, token_access("delete", Some(token.role.as_str())))?;
            }
        }
        if self.tokens.delete(id, deadline).await.map_err(tokens_status)? {
            Ok(Response::new(DeleteTokenResponse {}))
        } else {
            Err(Status::not_found(format!("token {id} not found")))
        }
    }

    async fn list_certificates(
        &self,
        request: Request<ListCertificatesRequest>,
    ) -> Result<Response<ListCertificatesResponse>, Status> {
        require(&*self.authorizer, &request, Access::cluster("list", "certificates"))?;
        if is_forwarded(&request) {
            let certificates = self.certificates.own.list();
            return Ok(Response::new(ListCertificatesResponse { certificates, ..Default::default() }));
        }
        Ok(Response::new(self.certificates.all().await))
    }

    async fn renew_certificate(
        &self,
        request: Request<RenewCertificateRequest>,
    ) -> Result<Response<RenewCertificateResponse>, Status> {
        let name = &request.get_ref().name;
        let access = Access { name: Some(name), ..Access::cluster("update", "certificates") };
        let user = require(&*self.authorizer, &request, access)?;
        let renewed = self.certificates.renew(name, !is_forwarded(&request)).await?;
        tracing::info!(certificate = name, user = user.name, "renewed certificate");
        Ok(Response::new(RenewCertificateResponse { certificate: Some(renewed) }))
    }

    async fn secrets_encryption(
        &self,
        request: Request<SecretsEncryptionRequest>,
    ) -> Result<Response<SecretsEncryptionResponse>, Status> {
        let change = SecretsChange::try_from(request.get_ref().change)
            .map_err(|_| Status::invalid_argument("this master does not support the requested change"))?;
        let verb = if change == SecretsChange::Unspecified { "get" } else { "update" };
        let user = require(&*self.authorizer, &request, Access::cluster(verb, "secretsencryption"))?;
        if change != SecretsChange::Unspecified {
            self.change_secrets_encryption(change, !is_forwarded(&request)).await?;
            tracing::warn!(user = user.name, ?change, "changed Secrets encryption");
        }
        self.secrets_status().await.map(Response::new)
    }

    async fn share_secrets_keys(
        &self,
        request: Request<ShareSecretsKeysRequest>,
    ) -> Result<Response<ShareSecretsKeysResponse>, Status> {
        require_master(&request)?;
        self.exchange_secrets_keys(&request.get_ref().key).map(Response::new)
    }

    async fn rotate_authorities(
        &self,
        request: Request<RotateAuthoritiesRequest>,
    ) -> Result<Response<RotateAuthoritiesResponse>, Status> {
        let change = RotationChange::try_from(request.get_ref().change)
            .map_err(|_| Status::invalid_argument("this master does not support the requested change"))?;
        let verb = if change == RotationChange::Unspecified { "get" } else { "update" };
        let user = require(&*self.authorizer, &request, Access::cluster(verb, "authorities"))?;
        let may_forward = !is_forwarded(&request);
        if may_forward && matches!(change, RotationChange::Begin | RotationChange::Finish) {
            tracing::warn!(user = user.name, ?change, "CA rotation requested");
        }
        self.rotate(request.get_ref(), change, may_forward).await.map(Response::new)
    }

    async fn share_authorities(
        &self,
        request: Request<ShareAuthoritiesRequest>,
    ) -> Result<Response<ShareAuthoritiesResponse>, Status> {
        require_master(&request)?;
        self.exchange_ca_keys(request.get_ref().given.as_ref()).map(Response::new)
    }

    async fn usage(&self, request: Request<UsageRequest>) -> Result<Response<UsageResponse>, Status> {
        let namespace = Some(request.get_ref().namespace.as_str()).filter(|namespace| !namespace.is_empty());
        let pods = Access { verb: "list", group: METRICS_GROUP, resource: "pods", namespace, name: None };
        require(&*self.authorizer, &request, pods)?;
        let nodes = Access { resource: "nodes", namespace: None, ..pods };
        let mut response = usage::usage_response((self.usage)(), namespace);
        if require(&*self.authorizer, &request, nodes).is_err() {
            response.nodes.clear();
        }
        Ok(Response::new(response))
    }
}

/// Rejects any caller that is not a master. No role can grant this, not even permission to impersonate a master.
fn require_master<T>(request: &Request<T>) -> Result<(), Status> {
    if crate::grpc::is_master(request) {
        return Ok(());
    }
    Err(Status::permission_denied("only masters may exchange keys"))
}

/// The name belongs to another master, or to an earlier installation of the joining master.
fn name_conflict_message(name: &str) -> String {
    format!(
        "the cluster already has a master named {name}; if that master has lost its disk, remove it first: \
         `xebec cluster remove-member {name}`"
    )
}

pub(super) fn leader_address(status: &StoreStatus) -> Option<String> {
    let leader = status.leadership.leader.filter(|leader| *leader != status.node_id)?;
    status.members.iter().find(|member| member.member.id == leader).map(|member| member.member.api_address.clone())
}

fn wire_report(report: HashReport) -> HashCheckResponse {
    let member =
        |entry: xebec_store::MemberHash| MemberHash { id: entry.member.id, name: entry.member.name, hash: entry.hash };
    let HashReport { revision, hash, members } = report;
    HashCheckResponse { revision, hash, members: members.into_iter().map(member).collect() }
}

pub(super) fn wire_member(member: &xebec_store::MemberStatus) -> Member {
    let xebec_store::Member { id, name, peer_address, api_address } = member.member.clone();
    Member { id, name, peer_address, api_address, voter: member.voter }
}

fn member_status(member: &xebec_store::MemberStatus, status: &StoreStatus) -> MemberStatus {
    let is_self = member.member.id == status.node_id;
    let matched = if is_self { Some(status.last_log_index) } else { member.matched_index };
    MemberStatus {
        member: Some(wire_member(member)),
        leader: member.leader,
        reachable: is_self || member.reachable.unwrap_or(false),
        matched_index: matched.unwrap_or(0),
        lag: matched.map_or(0, |matched| status.last_log_index.saturating_sub(matched)),
    }
}

fn store_member(params: &AddMemberRequest) -> Result<xebec_store::Member, Status> {
    let is_address = |text: &str| text.parse::<xebec_proto::endpoint::Endpoint>().is_ok();
    if params.id == 0 || params.name.is_empty() || !is_address(&params.peer_address) || !is_address(&params.api_address)
    {
        return Err(Status::invalid_argument(
            "a member needs an id, a name, and peer and API addresses in host:port form",
        ));
    }
    let AddMemberRequest { id, name, peer_address, api_address, .. } = params.clone();
    Ok(xebec_store::Member { id, name, peer_address, api_address })
}

/// A token's role is used as its resource name, so that `resourceNames: [agent]` grants nothing on server tokens, which
/// give access to every key.
fn token_access<'a>(verb: &'a str, name: Option<&'a str>) -> Access<'a> {
    Access { name, ..Access::cluster(verb, "tokens") }
}

fn token_ttl(seconds: u64) -> Result<SignedDuration, Status> {
    if seconds == 0 {
        return Ok(DEFAULT_TTL);
    }
    let ttl = i64::try_from(seconds).ok().map(SignedDuration::from_secs).filter(|ttl| *ttl <= MAX_TTL);
    ttl.ok_or_else(|| Status::invalid_argument("the TTL of a join token must be at most one year"))
}

pub(super) fn tokens_status(error: TokensError) -> Status {
    match error {
        TokensError::Store { source, .. } => store_status(source),
        TokensError::TooMany => Status::resource_exhausted(error.to_string()),
        _ => Status::internal(error.to_string()),
    }
}
