//! Who is wired to whom in a master.
//!
//! ```text
//! cache ◄─ store      authorizer ◄─ cache      registry ◄─ store, cache, authorizer, admission
//! gRPC: Bootstrap, Cluster, Objects, Nodes     REST: health, the registry's router
//! background: default objects, the signer of certificate requests, certificates by ACME, warnings of what expires, rewriting Secrets, the
//! runtime (all on the leader only); following new authorities (on each)
//! ```

use std::sync::Arc;

use axum::Router;
use tokio::sync::{Mutex, Notify, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;
use xebec_controllers::Settings;
use xebec_proto::v1::UsageWanted;
use xebec_proto::v1::bootstrap_server::BootstrapServer;
use xebec_proto::v1::cluster_server::ClusterServer;
use xebec_proto::v1::liveness_server::LivenessServer;
use xebec_proto::v1::nodes_server::NodesServer;
use xebec_proto::v1::objects_server::ObjectsServer;
use xebec_store::Store;

use super::authorities::{AuthorityKeeper, TrustDistributor};
use super::certificate_signer::CertificateSigner;
use super::certificate_warnings::CertificateWarnings;
use super::config::ServerConfig;
use super::error::ServerError;
use super::health::{Health, Task, Tasks};
use super::health_pages::HealthPages;
use super::in_flight::InFlight;
use super::leader_objects::LeaderObjects;
use super::liveness_relay::{LivenessRelay, LivenessService};
use super::master_addresses::MasterAddresses;
use super::master_file::MasterFile;
use super::reading::Readers;
use super::request_handler::{FlowControl, Observers, RequestHandler};
use super::secrets::SecretsKeeper;
use super::snapshots;
use super::store_quota::QuotaMonitor;
use super::view::View;
use super::{cluster_id, network_settings, networks};
use crate::acme;
use crate::admission::webhooks::{WebhookMetrics, WebhookParts, Webhooks};
use crate::admission::{self, Admission, CertificateSigners, PodCertificates, TrustBundleSigners};
use crate::admission::{NoEscalation, NodeRestriction};
use crate::aggregation::{self, Aggregator, Follow};
use crate::audit::Auditor;
use crate::authn::Authenticator;
use crate::authn::bearer::BearerTokens;
use crate::authn::service_account::ServiceAccountTokens;
use crate::authz::{Authorizer, Rbac, Union};
use crate::bootstrap::admit::Admitter;
use crate::bootstrap::names::Names;
use crate::bootstrap::service::BootstrapService;
use crate::bootstrap::tokens::Tokens;
use crate::cache::Cache;
use crate::cluster::certificates::Certificates;
use crate::cluster::peers::MasterClient;
use crate::cluster::quota::StoreQuota;
use crate::cluster::service::ClusterService;
use crate::cluster::snapshots::Keeper;
use crate::conversion::{ConversionMetrics, Conversions};
use crate::fairness::{self, Config, Fairness};
use crate::grpc::ObjectsService;
use crate::manifests;
use crate::metrics::{Metrics, RequestMetrics};
use crate::nodes::{NodeHub, NodeHubConfig, NodeLiveness, NodeReports, NodeStreams, NodeUsageReport};
use crate::outbound::Dialler;
use crate::pki::{OwnCertificates, Pki};
use crate::registry::{Environment, Registry, RegistryParts, SystemEnvironment};
use crate::request::RequestInfo;
use crate::rest::{self, RestState};
use crate::runtime::{self, NodeWatch, RuntimeParts};

/// Three signing requests and some names; anybody may send one.
const MAX_JOIN_REQUEST: usize = 64 * 1024;

/// What a node says at once: the status of a pod, its own conditions, or a frame of a stream.
const MAX_NODE_MESSAGE: usize = 1024 * 1024;

/// What a master is wired from.
pub(super) struct Assembly<'a> {
    pub(super) config: &'a ServerConfig,
    pub(super) file: &'a MasterFile,
    pub(super) pki: &'a Arc<Pki>,
    pub(super) own: &'a Arc<OwnCertificates>,
    pub(super) store: &'a Store,
    pub(super) cache: &'a Arc<Cache>,
    pub(super) client: &'a MasterClient,
    pub(super) masters: watch::Receiver<Vec<String>>,
    /// Told when an operator has this master made a cluster of its own.
    pub(super) recovery: &'a Arc<Notify>,
    pub(super) secrets: &'a SecretsKeeper,
}

impl Assembly<'_> {
    /// Wires everything, starts what works in the background, and returns what answers requests. Fails when audit records cannot be kept.
    pub(super) fn build(
        &self,
        tasks: &TaskTracker,
        shutdown: &CancellationToken,
    ) -> Result<RequestHandler, ServerError> {
        let rbac = Arc::new(Rbac::new(self.cache.clone()));
        let authorizer: Arc<dyn Authorizer> = Arc::new(Union::new(self.cache.clone(), rbac.clone()));
        let accounts = self.service_account_tokens();
        let tokens = Arc::new(BearerTokens::new(accounts, self.cache.clone()));
        let environment: Arc<dyn Environment> = Arc::new(SystemEnvironment);
        let dialler = Dialler::new(self.cache.clone(), environment.clone());
        let (webhooks, converted) = (WebhookMetrics::default(), ConversionMetrics::default());
        let conversions = Arc::new(Conversions::new(dialler.clone(), environment.clone(), converted.clone()));
        let hooks = Webhooks::new(WebhookParts {
            cache: self.cache.clone(),
            dialler: dialler.clone(),
            conversions: conversions.clone(),
            authorizer: authorizer.clone(),
            environment,
            metrics: webhooks.clone(),
        });
        let quota =
            Arc::new(StoreQuota::new(Arc::new(self.store.clone()), self.cache.clone(), self.config.store_quota));
        let registry = self.registry(&rbac, &authorizer, &tokens, (hooks, conversions), &quota);
        let hub = self.hub(&registry);
        let nodes: Arc<dyn NodeStreams> = Arc::new(hub.clone());
        dialler.reach_nodes_by(&nodes);
        tasks.spawn(LivenessRelay::new(self.store, &hub, self.client).run(shutdown.clone()));
        let trust_distributor = TrustDistributor::new(hub.clone(), self.settings(), &self.pki.authorities());
        let mut watched = Tasks::new();
        let default_objects = tasks.spawn(self.leader_objects(&registry, &trust_distributor).run(shutdown.clone()));
        watched.insert(Task::DefaultObjects, default_objects.abort_handle());
        tasks.spawn(self.secrets.clone().run(registry.clone(), shutdown.clone()));
        if let Some(encryption) = self.config.network_encryption {
            tasks.spawn(network_settings::set(registry.clone(), encryption, shutdown.clone()));
        }
        tasks.spawn(self.certificate_signer(&registry, &authorizer).run(shutdown.clone()));
        let certificates = self.certificates(&hub);
        tasks.spawn(self.certificate_warnings(&registry, &certificates).run(shutdown.clone()));
        let aggregator = self.aggregator(&registry, &dialler, (tasks, &mut watched), shutdown);
        let runtime = self.runtime(&registry, &hub, &aggregator, &trust_distributor);
        let controllers = tasks.spawn(runtime::run(runtime, shutdown.clone().cancelled_owned()));
        watched.insert(Task::Controllers, controllers.abort_handle());
        tasks.spawn(self.authority_keeper(&registry, trust_distributor).run(shutdown.clone()));
        tasks.spawn(manifests::run(self.manifests(&registry), shutdown.clone()));
        tasks.spawn(acme::run(registry.clone(), self.store.leadership(), shutdown.clone()));
        let flow_control = self.flow_control(tasks, shutdown);
        let snapshots = snapshots::keeper(self.config, self.file, self.store, &registry, tasks, shutdown);
        let quota_monitor = QuotaMonitor::new(quota.clone());
        tasks.spawn(quota_monitor.clone().run(registry.clone(), self.store.leadership(), shutdown.clone()));
        let audit = Auditor::start(&self.config.audit, &self.config.data_dir);
        let audit = audit.map_err(|source| ServerError::Audit { source })?;
        let requests = RequestMetrics::default();
        let metrics = Metrics::new(authorizer.clone(), &requests, |registry| {
            self.store.register_metrics(registry);
            flow_control.fairness.register(registry);
            audit.register(registry);
            snapshots.register(registry);
            quota_monitor.register(registry);
            webhooks.register(registry);
            converted.register(registry);
            certificates.register(registry);
        });
        let state = self.rest_state(&registry, &hub, nodes, (dialler, aggregator));
        let rest = self.rest(state, &authorizer, watched).merge(metrics.router());
        let observers = Observers { metrics: requests, audit };
        let authenticator = self.authenticator(tokens, &authorizer);
        let grpc = self.grpc(&authorizer, &registry, &hub, (certificates, snapshots, quota));
        Ok(RequestHandler::new(grpc, rest, flow_control, observers, authenticator))
    }

    fn rest_state(
        &self,
        registry: &Registry,
        hub: &NodeHub,
        streams: Arc<dyn NodeStreams>,
        (dialler, aggregator): (Dialler, Aggregator),
    ) -> RestState {
        let api_address = self.file.api_address().into();
        RestState { registry: registry.clone(), streams, nodes: reports(hub), dialler, aggregator, api_address }
    }

    fn authenticator(&self, tokens: Arc<BearerTokens>, authorizer: &Arc<dyn Authorizer>) -> Arc<Authenticator> {
        let pki = self.pki.clone();
        Arc::new(Authenticator {
            store: Arc::new(self.store.clone()),
            cache: self.cache.clone(),
            tokens,
            trusts: Arc::new(move |signer| pki.authorities().client.trusts(signer)),
            authorizer: authorizer.clone(),
            environment: Arc::new(SystemEnvironment),
        })
    }

    fn flow_control(&self, tasks: &TaskTracker, shutdown: &CancellationToken) -> FlowControl {
        let seats = u32::try_from(self.config.max_requests).unwrap_or(u32::MAX);
        let fairness = Fairness::new(seats, Config::suggested());
        let readers = Readers::default();
        tasks.spawn(fairness::follow(fairness.clone(), self.cache.clone(), shutdown.clone()));
        tasks.spawn(readers.clone().watch(shutdown.clone()));
        let cache = self.cache.clone();
        let objects = move |info: &RequestInfo| {
            let kind = cache.catalogue().find(&info.group, &info.version, &info.resource);
            kind.map_or(0, |kind| cache.snapshot(kind).count(info.namespace.as_deref()))
        };
        FlowControl { in_flight: InFlight::new(self.config.max_streams), fairness, readers, objects: Arc::new(objects) }
    }

    fn hub(&self, registry: &Registry) -> NodeHub {
        let config = NodeHubConfig {
            master_name: self.file.name.clone(),
            cluster_id: self.file.cluster_id.clone(),
            supersedes: self.file.supersedes.clone(),
            cluster_cidr: self.file.pods(),
            service_cidr: self.file.services(),
            heartbeat_interval: self.config.node_heartbeat_interval,
        };
        NodeHub::new(registry.clone(), self.masters.clone(), config)
    }

    fn settings(&self) -> Settings {
        Settings {
            cluster_cidr: self.file.pods(),
            node_monitor_grace: self.config.node_monitor_grace,
            serving_ca: self.pki.authorities().serving.bundle(),
        }
    }

    fn runtime(
        &self,
        registry: &Registry,
        hub: &NodeHub,
        aggregator: &Aggregator,
        trust_distributor: &TrustDistributor,
    ) -> RuntimeParts {
        RuntimeParts {
            registry: registry.clone(),
            leadership: self.store.leadership(),
            nodes: Arc::new(hub.clone()),
            aggregator: aggregator.clone(),
            settings: trust_distributor.settings(),
            decide: xebec_controllers::reconcile,
        }
    }

    fn service_account_tokens(&self) -> ServiceAccountTokens {
        let (pki, issuers) = (self.pki.clone(), self.config.service_account_issuers.clone());
        ServiceAccountTokens::with_keys(Arc::new(move || pki.token_keys()), issuers, self.cache.clone())
    }

    fn authority_keeper(&self, registry: &Registry, trust_distributor: TrustDistributor) -> AuthorityKeeper {
        AuthorityKeeper {
            registry: registry.clone(),
            store: self.store.clone(),
            pki: self.pki.clone(),
            own: self.own.clone(),
            masters: self.client.clone(),
            trust_distributor,
        }
    }

    fn manifests(&self, registry: &Registry) -> manifests::Context {
        let store = self.store.clone();
        let members = move || store.status().members.into_iter().map(|member| member.member.name).collect::<Vec<_>>();
        manifests::Context {
            registry: registry.clone(),
            folder: self.config.data_dir.join("manifests"),
            master: self.file.name.clone(),
            members: Arc::new(members),
        }
    }

    fn registry(
        &self,
        rbac: &Arc<Rbac>,
        authorizer: &Arc<dyn Authorizer>,
        tokens: &Arc<BearerTokens>,
        (webhooks, conversions): (Webhooks, Arc<Conversions>),
        quota: &Arc<StoreQuota>,
    ) -> Registry {
        let mut admission = admission::plugins(self.cache, self.config.unreachable_toleration);
        let own: [Arc<dyn Admission>; 6] = [
            Arc::new(NodeRestriction::new(self.cache.clone())),
            Arc::new(admission::ExternalIps::new(self.cache.clone(), authorizer.clone())),
            Arc::new(CertificateSigners::new(authorizer.clone())),
            Arc::new(TrustBundleSigners::new(authorizer.clone())),
            Arc::new(PodCertificates::new(self.cache.clone(), authorizer.clone())),
            Arc::new(NoEscalation::new(rbac.clone(), authorizer.clone())),
        ];
        admission.extend(own);
        Registry::new(RegistryParts {
            store: quota.clone(),
            cache: self.cache.clone(),
            authorizer: authorizer.clone(),
            admission,
            webhooks,
            conversions,
            tokens: tokens.clone(),
            environment: Arc::new(SystemEnvironment),
            service_cidr: self.file.services(),
        })
    }

    fn certificate_signer(&self, registry: &Registry, authorizer: &Arc<dyn Authorizer>) -> CertificateSigner {
        CertificateSigner {
            registry: registry.clone(),
            authorizer: authorizer.clone(),
            pki: self.pki.clone(),
            names: Names::new(Arc::new(self.store.clone())),
            leadership: self.store.leadership(),
        }
    }

    fn certificates(&self, hub: &NodeHub) -> Arc<Certificates> {
        Arc::new(Certificates {
            own: self.own.clone(),
            store: self.store.clone(),
            cache: self.cache.clone(),
            nodes: hub.clone(),
            masters: self.client.clone(),
        })
    }

    fn certificate_warnings(&self, registry: &Registry, certificates: &Arc<Certificates>) -> CertificateWarnings {
        CertificateWarnings {
            registry: registry.clone(),
            leadership: self.store.leadership(),
            certificates: certificates.clone(),
        }
    }

    fn leader_objects(&self, registry: &Registry, trust_distributor: &TrustDistributor) -> LeaderObjects {
        let [kubernetes_address, name_server_address] = [networks::kubernetes_address, networks::name_server_address]
            .map(|address| address(&self.file.services()).map(|address| address.to_string()).unwrap_or_default());
        LeaderObjects {
            registry: registry.clone(),
            leadership: self.store.leadership(),
            masters: self.masters.clone(),
            raft_ports: Box::new({
                let store = self.store.clone();
                move || super::view::raft_ports(&store.status())
            }),
            addresses: MasterAddresses::new(self.file.services().first_family()),
            kubernetes_address,
            name_server_address,
            service_cidrs: self
                .file
                .services()
                .all()
                .map(|range| format!("{}/{}", range.network(), range.prefix()))
                .collect(),
            authentication: trust_distributor.servers(),
            reviewed: Vec::new(),
        }
    }

    fn grpc(
        &self,
        authorizer: &Arc<dyn Authorizer>,
        registry: &Registry,
        hub: &NodeHub,
        (certificates, snapshots, quota): (Arc<Certificates>, Arc<Keeper>, Arc<StoreQuota>),
    ) -> Router {
        let (streams, masters) = (Arc::new(hub.clone()), self.masters.clone());
        let objects = ObjectsService { registry: registry.clone(), streams, masters };
        let (usage, cache) = (hub.clone(), self.cache.clone());
        let tokens = Tokens::new(self.store.clone(), self.pki.clone());
        let view = View { store: self.store.clone(), cache: self.cache.clone(), file: self.file.clone() };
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
            manifests: Arc::new(move || manifests::faults(&cache)),
            pki: self.pki.clone(),
            beginning: Mutex::default(),
        };
        let routes = Routes::new(BootstrapServer::new(bootstrap).max_decoding_message_size(MAX_JOIN_REQUEST))
            .add_service(ClusterServer::new(cluster))
            .add_service(LivenessServer::new(LivenessService::new(self.store, hub, authorizer)))
            .add_service(NodesServer::new(hub.service()).max_decoding_message_size(MAX_NODE_MESSAGE))
            .add_service(ObjectsServer::new(objects));
        cluster_id::named(routes.into_axum_router(), &self.file.cluster_id)
    }

    /// Tells which APIs servers in the cluster serve, and keeps the APIServices of the masters' own.
    fn aggregator(
        &self,
        registry: &Registry,
        dialler: &Dialler,
        (tasks, watched): (&TaskTracker, &mut Tasks),
        shutdown: &CancellationToken,
    ) -> Aggregator {
        let aggregator = Aggregator::default();
        let parts = Follow {
            registry: registry.clone(),
            leadership: self.store.leadership(),
            dialler: dialler.clone(),
            proxy: self.pki.front_proxy.clone(),
        };
        let following = tasks.spawn(aggregation::follow(parts, aggregator.clone(), shutdown.clone()));
        watched.insert(Task::Aggregator, following.abort_handle());
        let keeping = tasks.spawn(aggregation::keep(registry.clone(), self.store.leadership(), shutdown.clone()));
        watched.insert(Task::ApiServices, keeping.abort_handle());
        aggregator
    }

    fn rest(&self, state: RestState, authorizer: &Arc<dyn Authorizer>, tasks: Tasks) -> Router {
        let (store, cache) = (self.store.clone(), self.cache.clone());
        let health = HealthPages::of(Health { store, cache, tasks, log: Arc::default() });
        let levels = Metrics::of_service_levels(authorizer.clone(), |registry| health.register(registry));
        cluster_id::named(health.router(), &self.file.cluster_id).merge(levels.router()).merge(rest::router(state))
    }
}

fn reports(hub: &NodeHub) -> Arc<NodeReports> {
    let hub = hub.clone();
    Arc::new(move |node: &str, wanted: Option<UsageWanted>| match wanted {
        Some(wanted) => hub.report_in_detail(node, wanted),
        None => hub.report(node),
    })
}

impl NodeWatch for NodeHub {
    fn liveness(&self) -> Vec<NodeLiveness> {
        Self::liveness(self)
    }

    fn changed(&self) -> watch::Receiver<u64> {
        Self::changed(self)
    }

    fn usage(&self) -> Vec<NodeUsageReport> {
        Self::usage(self)
    }
}
