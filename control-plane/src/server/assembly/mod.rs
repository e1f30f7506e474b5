//! Wires the components of a master together.
//!
//! ```text
//! cache ◄─ store      authorizer ◄─ cache      registry ◄─ store, cache, authorizer, admission
//! gRPC: Bootstrap, Cluster, Objects, Nodes, Users, History, Volumes     REST: health, the registry's router
//! background, on the leader: default objects, CSR signer, ACME certificates, expiry warnings,
//!                            rewriting Secrets, safe rollouts, the controller manager (controllers and scheduler)
//! background, on every master: CA rotation, the history
//! ```

mod grpc;
mod volumes;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use xebec_apiserver::admission::webhooks::{WebhookDeps, WebhookMetrics, Webhooks};
use xebec_apiserver::admission::{
    Admission, CertificateSigners, NoEscalation, NodeRestriction, PodCertificates, TrustBundleSigners,
};
use xebec_apiserver::aggregation::{Aggregator, WatcherDeps};
use xebec_apiserver::audit::Auditor;
use xebec_apiserver::authn::Authenticator;
use xebec_apiserver::authn::bearer::BearerTokens;
use xebec_apiserver::authn::oidc::OidcAuthenticator;
use xebec_apiserver::authn::service_account::ServiceAccountTokens;
use xebec_apiserver::authn::users::UserTokens;
use xebec_apiserver::authz::{Authorizer, Rbac, Union};
use xebec_apiserver::cache::Cache;
use xebec_apiserver::conversion::{ConversionMetrics, Conversions};
use xebec_apiserver::flow_control::{Config, Fairness};
use xebec_apiserver::metrics::{Metrics, RequestMetrics};
use xebec_apiserver::outbound::Dialer;
use xebec_apiserver::registry::{Environment, Registry, RegistryParts, SystemEnvironment};
use xebec_apiserver::request::RequestInfo;
use xebec_apiserver::rest::RestState;
use xebec_apiserver::{admission, aggregation, flow_control, rest};
use xebec_controllers::Settings;
use xebec_history::Location;
use xebec_proto::task::TaskTrackerExt;
use xebec_store::Store;

use super::ca_rotation::{CaRotator, TrustDistributor};
use super::config::ServerConfig;
use super::console::LinkIssuer;
use super::error::ServerError;
use super::health::{Health, Task, Tasks};
use super::health_endpoints::HealthEndpoints;
use super::history::HistorySetup;
use super::in_flight::InFlight;
use super::isolation::IsolationMonitor;
use super::leader::certificate_signer::CertificateSigner;
use super::leader::certificate_warnings::CertificateWarnings;
use super::leader::leader_objects::LeaderObjects;
use super::liveness_relay::LivenessRelay;
use super::master_addresses::MasterAddresses;
use super::master_file::MasterFile;
use super::node_watch::node_reports;
use super::request_handler::{FlowControl, Observers, RequestHandler};
use super::secrets::SecretsEncryptionManager;
use super::serving::ServingMonitor;
use super::slow_clients::SlowClientMonitor;
use super::startup::{network_settings, networks};
use super::store_quota::QuotaMonitor;
use super::{cluster_id, snapshots};
use crate::agent_sessions::{NodeHub, NodeHubConfig, NodeStreams};
use crate::bootstrap::names::Names;
use crate::cluster::certificates::Certificates;
use crate::cluster::divergence;
use crate::cluster::peers::MasterClient;
use crate::cluster::quota::StoreQuota;
use crate::controller_manager::RuntimeDeps;
use crate::grpc::HistoryService;
use crate::pki::{OwnCertificates, Pki};
use crate::volumes::{BackupMetrics, VolumeBackupConfig};
use crate::warnings::Warnings;
use crate::{acme, controller_manager, manifests, safe_rollouts};

/// The inputs from which a master is assembled.
pub(super) struct Assembly<'a> {
    pub(super) config: &'a ServerConfig,
    pub(super) configured_toleration: Option<Duration>,
    pub(super) file: &'a MasterFile,
    pub(super) pki: &'a Arc<Pki>,
    pub(super) own_certificates: &'a Arc<OwnCertificates>,
    pub(super) store: &'a Store,
    pub(super) cache: &'a Arc<Cache>,
    pub(super) client: &'a MasterClient,
    pub(super) masters: watch::Receiver<Vec<String>>,
    /// Notified when an operator recovers this master as a single-member cluster.
    pub(super) recovery: &'a Arc<Notify>,
    pub(super) secrets: &'a SecretsEncryptionManager,
    pub(super) links: &'a LinkIssuer,
    pub(super) oidc: &'a Arc<OidcAuthenticator>,
    pub(super) history: &'a HistorySetup,
    pub(super) volume_backups: &'a VolumeBackupConfig,
}

impl Assembly<'_> {
    /// Wires all components, starts the background tasks and returns the request handler and the monitor that must end
    /// before it. Fails if the audit log cannot be started.
    pub(super) fn build(
        &self,
        tasks: &TaskTracker,
        shutdown: &CancellationToken,
    ) -> Result<(RequestHandler, ServingMonitor), ServerError> {
        let rbac = Arc::new(Rbac::new(self.cache.clone()));
        let authorizer: Arc<dyn Authorizer> = Arc::new(Union::new(self.cache.clone(), rbac.clone()));
        let tokens = self.bearer_tokens(tasks, shutdown);
        let environment: Arc<dyn Environment> = Arc::new(SystemEnvironment);
        let dialler = Dialer::new(self.cache.clone(), environment.clone());
        let (webhooks, conversion_metrics) = (WebhookMetrics::default(), ConversionMetrics::default());
        let conversions = Arc::new(Conversions::new(dialler.clone(), environment.clone(), conversion_metrics.clone()));
        let hooks = Webhooks::new(WebhookDeps {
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
        let hub = self.hub(&registry, tasks, shutdown);
        let history = self.history(&registry, &authorizer, &hub, tasks, shutdown);
        let serving = ServingMonitor::new(self.store, self.cache, &hub);
        let nodes: Arc<dyn NodeStreams> = Arc::new(hub.clone());
        dialler.set_node_streams(&nodes);
        tasks.spawn_boxed(LivenessRelay::new(self.store, &hub, self.client).run(shutdown.clone()));
        let trust_distributor = TrustDistributor::new(hub.clone(), self.settings(), &self.pki.cas());
        let mut monitored_tasks = Tasks::new();
        let default_objects =
            tasks.spawn_boxed(self.leader_objects(&registry, &trust_distributor, &serving).run(shutdown.clone()));
        monitored_tasks.insert(Task::DefaultObjects, default_objects.abort_handle());
        tasks.spawn_boxed(self.secrets.clone().run(registry.clone(), shutdown.clone()));
        if let Some(encryption) = self.config.network_encryption {
            tasks.spawn_boxed(network_settings::set(registry.clone(), encryption, shutdown.clone()));
        }
        tasks.spawn_boxed(self.certificate_signer(&registry, &authorizer).run(shutdown.clone()));
        let certificates = self.certificates(&hub);
        tasks.spawn_boxed(self.certificate_warnings(&registry, &certificates).run(shutdown.clone()));
        let aggregator = self.aggregator(&registry, &dialler, (tasks, &mut monitored_tasks), shutdown);
        let runtime = self.runtime(&registry, &hub, &aggregator, &trust_distributor);
        let terms = controller_manager::run_terms(runtime, self.configured_toleration);
        let controllers = tasks.spawn_boxed(shutdown.clone().run_until_cancelled_owned(terms));
        monitored_tasks.insert(Task::Controllers, controllers.abort_handle());
        tasks.spawn_boxed(self.ca_rotator(&registry, trust_distributor).run(shutdown.clone()));
        self.start_reconcilers(&registry, tasks, shutdown);
        let flow_control = self.flow_control(tasks, shutdown);
        let snapshots = snapshots::start_manager(self.config, self.file, self.store, &registry, tasks, shutdown);
        let quota_monitor = QuotaMonitor::new(quota.clone());
        tasks.spawn_boxed(quota_monitor.clone().run(registry.clone(), self.store.leadership(), shutdown.clone()));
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
            conversion_metrics.register(registry);
            certificates.register(registry);
            registry.register_collector(Box::new(BackupMetrics(self.cache.clone())));
        });
        let state = self.rest_state(&registry, &hub, nodes, (dialler, aggregator));
        let rest = self.rest(state, &authorizer, monitored_tasks).merge(metrics.router());
        let observers = Observers { metrics: requests, audit };
        let authenticator = self.authenticator(tokens, &authorizer);
        let volumes = self.volumes(&registry, &authorizer, &hub, tasks, shutdown);
        let grpc = self.grpc(&authorizer, &registry, &hub, (history, volumes), (certificates, snapshots, quota));
        let handler = RequestHandler::new(grpc, rest, flow_control, observers, authenticator);
        Ok((self.monitor_isolation(handler, &registry, &hub, tasks, shutdown), serving))
    }

    fn start_reconcilers(&self, registry: &Registry, tasks: &TaskTracker, shutdown: &CancellationToken) {
        tasks.spawn_boxed(manifests::run(self.manifests(registry), shutdown.clone()));
        tasks.spawn_boxed(safe_rollouts::run(registry.clone(), self.store.clone(), shutdown.clone()));
        tasks.spawn_boxed(crate::users::expiry::run(registry.clone(), self.store.clone(), shutdown.clone()));
        tasks.spawn_boxed(acme::run(registry.clone(), self.store.leadership(), shutdown.clone()));
    }

    fn monitor_isolation(
        &self,
        handler: RequestHandler,
        registry: &Registry,
        hub: &NodeHub,
        tasks: &TaskTracker,
        shutdown: &CancellationToken,
    ) -> RequestHandler {
        let monitor = IsolationMonitor {
            store: self.store.clone(),
            registry: registry.clone(),
            warnings: hub.warnings().clone(),
            name: self.file.name.clone(),
            data_dir: self.config.data_dir.clone(),
            reconnect: handler.reconnect.clone(),
        };
        tasks.spawn_boxed(shutdown.clone().run_until_cancelled_owned(monitor.run()));
        let store = self.store.clone();
        let name = self.file.name.clone();
        handler.with_refusal(move || divergence::refusal(&store, &name))
    }

    fn history(
        &self,
        registry: &Registry,
        authorizer: &Arc<dyn Authorizer>,
        hub: &NodeHub,
        tasks: &TaskTracker,
        shutdown: &CancellationToken,
    ) -> HistoryService {
        let location = Location::new(&self.config.data_dir, &self.file.cluster_id, &self.file.supersedes);
        let service = self.history.service(location, self.store, registry, authorizer);
        if let Some(task) = self.history.task(&service, self.store, self.client) {
            tasks.spawn_boxed(task.run(self.file.name.clone(), hub.warnings().clone(), shutdown.clone()));
        }
        service
    }

    fn rest_state(
        &self,
        registry: &Registry,
        hub: &NodeHub,
        streams: Arc<dyn NodeStreams>,
        (dialler, aggregator): (Dialer, Aggregator),
    ) -> RestState {
        let api_address = self.file.api_address().into();
        RestState { registry: registry.clone(), streams, nodes: node_reports(hub), dialler, aggregator, api_address }
    }

    fn authenticator(&self, tokens: Arc<BearerTokens>, authorizer: &Arc<dyn Authorizer>) -> Arc<Authenticator> {
        let pki = self.pki.clone();
        Arc::new(Authenticator {
            store: Arc::new(self.store.clone()),
            cache: self.cache.clone(),
            tokens,
            trusts: Arc::new(move |signer| pki.cas().client.trusts(signer)),
            authorizer: authorizer.clone(),
            environment: Arc::new(SystemEnvironment),
        })
    }

    fn flow_control(&self, tasks: &TaskTracker, shutdown: &CancellationToken) -> FlowControl {
        let seats = u32::try_from(self.config.max_requests).unwrap_or(u32::MAX);
        let fairness = Fairness::new(seats, Config::suggested());
        let readers = SlowClientMonitor::default();
        tasks.spawn_boxed(flow_control::watch_config(fairness.clone(), self.cache.clone(), shutdown.clone()));
        tasks.spawn_boxed(readers.clone().watch(shutdown.clone()));
        let cache = self.cache.clone();
        let objects = move |info: &RequestInfo| {
            let kind = cache.catalogue().find(&info.group, &info.version, &info.resource);
            kind.map_or(0, |kind| cache.snapshot(kind).count(info.namespace.as_deref()))
        };
        FlowControl { in_flight: InFlight::new(self.config.max_streams), fairness, readers, objects: Arc::new(objects) }
    }

    fn hub(&self, registry: &Registry, tasks: &TaskTracker, shutdown: &CancellationToken) -> NodeHub {
        let (recorder, recording) = controller_manager::recorder(registry.clone(), controller_manager::AUTHOR);
        tasks.spawn_boxed(shutdown.clone().run_until_cancelled_owned(recording));
        let warnings = Warnings::new(self.cache.clone(), move |event| recorder.record(event));
        let config = NodeHubConfig {
            master_name: self.file.name.clone(),
            cluster_id: self.file.cluster_id.clone(),
            supersedes: self.file.supersedes.clone(),
            cluster_cidr: self.file.pod_cidrs(),
            service_cidr: self.file.service_cidrs(),
            heartbeat_interval: self.config.node_heartbeat_interval,
        };
        NodeHub::with_warnings(registry.clone(), self.masters.clone(), config, warnings)
    }

    fn settings(&self) -> Settings {
        Settings {
            cluster_cidr: self.file.pod_cidrs(),
            node_monitor_grace: self.config.node_monitor_grace,
            serving_ca: self.pki.cas().serving.bundle(),
        }
    }

    fn runtime(
        &self,
        registry: &Registry,
        hub: &NodeHub,
        aggregator: &Aggregator,
        trust_distributor: &TrustDistributor,
    ) -> RuntimeDeps {
        RuntimeDeps {
            registry: registry.clone(),
            leadership: self.store.leadership(),
            nodes: Arc::new(hub.clone()),
            aggregator: aggregator.clone(),
            settings: trust_distributor.settings(),
            decide: xebec_controllers::reconcile,
        }
    }

    fn bearer_tokens(&self, tasks: &TaskTracker, shutdown: &CancellationToken) -> Arc<BearerTokens> {
        let users = Arc::new(UserTokens::new(Arc::new(self.store.clone()), Arc::new(SystemEnvironment)));
        tasks.spawn_boxed(shutdown.clone().run_until_cancelled_owned(users.clone().run()));
        let tokens = BearerTokens::new(self.service_account_tokens(), self.cache.clone());
        Arc::new(tokens.with_users(users).with_oidc(self.oidc.clone()))
    }

    fn service_account_tokens(&self) -> ServiceAccountTokens {
        let (pki, issuers) = (self.pki.clone(), self.config.service_account_issuers.clone());
        ServiceAccountTokens::with_keys(Arc::new(move || pki.token_keys()), issuers, self.cache.clone())
    }

    fn ca_rotator(&self, registry: &Registry, trust_distributor: TrustDistributor) -> CaRotator {
        CaRotator {
            registry: registry.clone(),
            store: self.store.clone(),
            pki: self.pki.clone(),
            own_certificates: self.own_certificates.clone(),
            masters: self.client.clone(),
            trust_distributor,
        }
    }

    fn manifests(&self, registry: &Registry) -> manifests::ManifestsContext {
        let store = self.store.clone();
        let members = move || store.status().members.into_iter().map(|member| member.member.name).collect::<Vec<_>>();
        manifests::ManifestsContext {
            registry: registry.clone(),
            dir: self.config.data_dir.join("manifests"),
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
        let auth_plugins: [Arc<dyn Admission>; 6] = [
            Arc::new(NodeRestriction::new(self.cache.clone())),
            Arc::new(admission::ExternalIps::new(self.cache.clone(), authorizer.clone())),
            Arc::new(CertificateSigners::new(authorizer.clone())),
            Arc::new(TrustBundleSigners::new(authorizer.clone())),
            Arc::new(PodCertificates::new(self.cache.clone(), authorizer.clone())),
            Arc::new(NoEscalation::new(rbac.clone(), authorizer.clone())),
        ];
        admission.extend(auth_plugins);
        Registry::new(RegistryParts {
            store: quota.clone(),
            cache: self.cache.clone(),
            authorizer: authorizer.clone(),
            admission,
            webhooks,
            conversions,
            tokens: tokens.clone(),
            environment: Arc::new(SystemEnvironment),
            service_cidr: self.file.service_cidrs(),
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
            own: self.own_certificates.clone(),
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

    fn leader_objects(
        &self,
        registry: &Registry,
        trust_distributor: &TrustDistributor,
        serving: &ServingMonitor,
    ) -> LeaderObjects {
        let [kubernetes_address, name_server_address] = [networks::kubernetes_address, networks::dns_address]
            .map(|address| address(&self.file.service_cidrs()).map(|address| address.to_string()).unwrap_or_default());
        LeaderObjects {
            registry: registry.clone(),
            leadership: self.store.leadership(),
            masters: self.masters.clone(),
            unready: serving.unready.subscribe(),
            raft_ports: Box::new({
                let store = self.store.clone();
                // A pod on the console's port would have its origin, and so its session tokens.
                let links = self.links.clone();
                move || super::view::raft_ports(&store.status()).into_iter().chain(links.port()).collect()
            }),
            api_address: Box::new({
                let store = self.store.clone();
                move || super::shared_address::stored_address(&store)
            }),
            addresses: MasterAddresses::new(self.file.service_cidrs().primary_family()),
            kubernetes_address,
            dns_address: name_server_address,
            service_cidrs: self
                .file
                .service_cidrs()
                .all()
                .map(|range| format!("{}/{}", range.network(), range.prefix()))
                .collect(),
            authentication: trust_distributor.aggregated_api_config(),
            synced_revisions: Vec::new(),
        }
    }

    /// Starts the tasks that track aggregated APIs and maintain the APIServices of the built-in APIs.
    fn aggregator(
        &self,
        registry: &Registry,
        dialler: &Dialer,
        (tasks, monitored_tasks): (&TaskTracker, &mut Tasks),
        shutdown: &CancellationToken,
    ) -> Aggregator {
        let aggregator = Aggregator::default();
        let parts = WatcherDeps {
            registry: registry.clone(),
            leadership: self.store.leadership(),
            dialler: dialler.clone(),
            proxy: self.pki.front_proxy.clone(),
        };
        let discovery_task =
            tasks.spawn_boxed(aggregation::watch_api_services(parts, aggregator.clone(), shutdown.clone()));
        monitored_tasks.insert(Task::Aggregator, discovery_task.abort_handle());
        let api_services_task = tasks.spawn_boxed(aggregation::run_autoregister(
            registry.clone(),
            self.store.leadership(),
            shutdown.clone(),
        ));
        monitored_tasks.insert(Task::ApiServices, api_services_task.abort_handle());
        aggregator
    }

    fn rest(&self, state: RestState, authorizer: &Arc<dyn Authorizer>, tasks: Tasks) -> Router {
        let (store, cache) = (self.store.clone(), self.cache.clone());
        let health = HealthEndpoints::new(Health { store, cache, tasks, log: Arc::default() });
        let levels = Metrics::slis(authorizer.clone(), |registry| health.register(registry));
        cluster_id::with_header(
            cluster_id::with_master(health.router(), &self.file.api_address()),
            &self.file.cluster_id,
        )
        .merge(levels.router())
        .merge(self.links.router())
        .merge(super::login_settings::router(self.oidc.clone()))
        .merge(rest::router(state))
    }
}
