//! Assembles a master's gRPC services.

use std::sync::Arc;

use axum::Router;
use tokio::sync::Mutex;
use tonic::service::Routes;
use xebec_apiserver::authz::Authorizer;
use xebec_apiserver::registry::Registry;
use xebec_proto::v1::bootstrap_server::BootstrapServer;
use xebec_proto::v1::cluster_server::ClusterServer;
use xebec_proto::v1::history_server::HistoryServer;
use xebec_proto::v1::liveness_server::LivenessServer;
use xebec_proto::v1::nodes_server::NodesServer;
use xebec_proto::v1::objects_server::ObjectsServer;
use xebec_proto::v1::users_server::UsersServer;
use xebec_proto::v1::volumes_server::VolumesServer;

use super::Assembly;
use crate::agent_sessions::NodeHub;
use crate::bootstrap::admit::Admitter;
use crate::bootstrap::names::Names;
use crate::bootstrap::service::BootstrapService;
use crate::bootstrap::tokens::Tokens;
use crate::cluster::certificates::Certificates;
use crate::cluster::quota::StoreQuota;
use crate::cluster::service::ClusterService;
use crate::cluster::snapshots::SnapshotManager;
use crate::grpc::{HistoryService, ObjectsService};
use crate::manifests;
use crate::server::cluster_id;
use crate::server::liveness_relay::LivenessService;
use crate::server::view::ClusterView;
use crate::users::UsersService;
use crate::volumes::VolumesService;

/// Enough for three signing requests and some names. Unauthenticated clients can send this request.
const MAX_JOIN_REQUEST: usize = 64 * 1024;

/// The size limit of one message from a node: a pod status, the node's conditions, or a stream frame.
const MAX_NODE_MESSAGE: usize = 1024 * 1024;

impl Assembly<'_> {
    pub(super) fn grpc(
        &self,
        authorizer: &Arc<dyn Authorizer>,
        registry: &Registry,
        hub: &NodeHub,
        (history, volumes): (HistoryService, VolumesService),
        (certificates, snapshots, quota): (Arc<Certificates>, Arc<SnapshotManager>, Arc<StoreQuota>),
    ) -> Router {
        let (streams, masters) = (Arc::new(hub.clone()), self.masters.clone());
        let objects = ObjectsService { registry: registry.clone(), streams, masters };
        let (usage, cache) = (hub.clone(), self.cache.clone());
        let tokens = Tokens::new(self.store.clone(), self.pki.clone());
        let view = ClusterView { store: self.store.clone(), cache: self.cache.clone(), file: self.file.clone() };
        let names = Names::new(Arc::new(self.store.clone()));
        let admitter = Admitter::new(self.pki.clone());
        let bootstrap = BootstrapService::new(tokens.clone(), names.clone(), admitter, Arc::new(view));
        let cluster = ClusterService {
            store: self.store.clone(),
            tokens,
            names,
            authorizer: authorizer.clone(),
            masters: self.client.clone(),
            name: self.file.name.clone(),
            supersedes: self.file.supersedes.clone(),
            certificates,
            usage: Arc::new(move || usage.usage()),
            recovery: self.recovery.clone(),
            snapshots,
            quota,
            manifests: Arc::new(move || manifests::manifest_errors(&cache)),
            pki: self.pki.clone(),
            beginning: Mutex::default(),
        };
        let users = UsersService {
            store: self.store.clone(),
            registry: registry.clone(),
            authorizer: authorizer.clone(),
            pki: self.pki.clone(),
        };
        let routes = Routes::new(BootstrapServer::new(bootstrap).max_decoding_message_size(MAX_JOIN_REQUEST))
            .add_service(ClusterServer::new(cluster))
            .add_service(LivenessServer::new(LivenessService::new(self.store, hub, authorizer)))
            .add_service(NodesServer::new(hub.service()).max_decoding_message_size(MAX_NODE_MESSAGE))
            .add_service(HistoryServer::new(history))
            .add_service(UsersServer::new(users))
            .add_service(VolumesServer::new(volumes))
            .add_service(ObjectsServer::new(objects));
        cluster_id::with_header(routes.into_axum_router(), &self.file.cluster_id)
    }
}
