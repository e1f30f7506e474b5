//! Deprecated aliases that keep renamed and moved exports working.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use axum::body::Body;
use axum::http::{Request, Response};
use jiff::Timestamp;
use rustls::pki_types::CertificateDer;
use tokio::time::Instant;
use xebec_apiserver::encryption::Key;
use xebec_apiserver::request::RequestClass;
use xebec_kv::State;
use xebec_model::networking::family::Cidrs;
use xebec_proto::v1::{Certificate, ClusterStatusResponse, TrustedAuthorities};

use crate::agent_sessions::NodeHub;
use crate::bootstrap::limiter::FailureLimiter;
use crate::bootstrap::names::NamesError;
use crate::bootstrap::record::TokenRole;
use crate::cluster::peers::MasterClient;
use crate::cluster::snapshots::{Address, Bucket, Endpoint, SnapshotError};
use crate::pki::directory::MasterNames;
use crate::pki::rotation::{CaRotation, RotationStage};
use crate::pki::signing::Signable;
use crate::pki::{Ca, CaSet, OwnCertificates, PkiError, Purpose};
use crate::server::health::{CheckKind, Component, Health};
use crate::server::in_flight::{InFlight, Permit};
use crate::server::master_file::{Ipv6Cidrs, MasterFile};
use crate::server::request_handler::RequestHandler;

#[deprecated(note = "use `xebec_apiserver::admission`")]
pub mod admission {
    pub use xebec_apiserver::admission::*;
    #[deprecated(note = "use `xebec_apiserver::admission::cel_variables`")]
    pub mod facts {
        pub use xebec_apiserver::admission::cel_variables::AdmissionVariables as Facts;
        pub use xebec_apiserver::admission::cel_variables::*;
    }
    #[deprecated(note = "use `xebec_apiserver::admission::matching`")]
    pub mod matching {
        pub use xebec_apiserver::admission::matching::*;
        pub use xebec_apiserver::admission::matching::{MatchCriteria as Criteria, MatchRequest as Subject};
    }
    #[deprecated(note = "use `xebec_apiserver::admission::webhooks`")]
    pub mod webhooks {
        pub use xebec_apiserver::admission::webhooks::*;
        pub use xebec_apiserver::admission::webhooks::{
            AdmissionAttributes as Question, Normalize as Settle, ObjectView as View, WebhookDeps as WebhookParts,
            WebhookRound as Round,
        };
    }
}
#[deprecated(note = "use `xebec_apiserver::aggregation`")]
pub mod aggregation {
    pub use xebec_apiserver::aggregation::*;
    pub use xebec_apiserver::aggregation::{
        WatcherDeps as Follow, run_autoregister as keep, watch_api_services as follow,
    };
}
#[deprecated(note = "use `xebec_apiserver::audit`")]
pub mod audit {
    pub use xebec_apiserver::audit::*;
    pub use xebec_apiserver::audit::{AuditRecord as Record, AuditTarget as Subject};
}
#[deprecated(note = "use `xebec_apiserver::authn`")]
pub mod authn {
    pub use xebec_apiserver::authn::*;
    #[deprecated(note = "use `xebec_apiserver::authn::bearer`")]
    pub mod bearer {
        pub use xebec_apiserver::authn::bearer::BearerTokenError as BearerRefusal;
        pub use xebec_apiserver::authn::bearer::*;
    }
    #[deprecated(note = "use `xebec_apiserver::authn::jwt`")]
    pub mod jwt {
        pub use xebec_apiserver::authn::jwt::looks_like_jwt as looks_like_one;
        pub use xebec_apiserver::authn::jwt::*;
    }
    #[deprecated(note = "use `xebec_apiserver::authn::service_account`")]
    pub mod service_account {
        pub use xebec_apiserver::authn::service_account::VerifiedToken as TokenHolder;
        pub use xebec_apiserver::authn::service_account::*;
        #[deprecated(note = "use `xebec_apiserver::authn::service_account::claims`")]
        pub mod claims {
            pub use xebec_apiserver::authn::service_account::claims::*;
            pub use xebec_apiserver::authn::service_account::claims::{
                KubernetesClaims as Private, TokenParams as Draft,
            };
        }
        #[deprecated(note = "use `xebec_apiserver::authn::service_account::request`")]
        pub mod request {
            pub use xebec_apiserver::authn::service_account::request::*;
            pub use xebec_apiserver::authn::service_account::request::{
                BoundObjectKind as BindingKind, BoundObjectRef as Binding,
                POD_DEFAULT_TOKEN_SECONDS as PODS_OWN_SECONDS,
            };
        }
        #[deprecated(note = "use `xebec_apiserver::authn::service_account::verify`")]
        pub mod verify {
            pub use xebec_apiserver::authn::service_account::verify::*;
            pub use xebec_apiserver::authn::service_account::verify::{
                ObjectLookup as World, TokenError as Refusal, validate_claims as holder,
            };
        }
    }
}
#[deprecated(note = "use `xebec_apiserver::authz`")]
pub mod authz {
    pub use xebec_apiserver::authz::*;
    #[deprecated(note = "use `xebec_apiserver::authz::escalation`")]
    pub mod escalation {
        pub use xebec_apiserver::authz::escalation::first_uncovered as missing;
        pub use xebec_apiserver::authz::escalation::*;
    }
}
#[deprecated(note = "use `xebec_apiserver::backend`")]
pub use xebec_apiserver::backend;
#[deprecated(note = "use `xebec_apiserver::cache`")]
pub mod cache {
    pub use xebec_apiserver::cache::SnapshotCursor as Walk;
    pub use xebec_apiserver::cache::*;
}
#[deprecated(note = "use `xebec_apiserver::conversion`")]
pub use xebec_apiserver::conversion;
#[deprecated(note = "use `xebec_apiserver::encryption`")]
pub mod encryption {
    pub use xebec_apiserver::encryption::*;
    pub use xebec_apiserver::encryption::{
        DecryptError as OpenError, EncryptionPolicy as Policy, POLICY_STORAGE_KEY as PLACE, key_id_of as key_of,
        required_keys as needed,
    };
}
#[deprecated(note = "use `xebec_apiserver::environment`")]
pub use xebec_apiserver::environment;
#[deprecated(note = "use `xebec_apiserver::flow_control`")]
pub mod fairness {
    pub use xebec_apiserver::flow_control::watch_config as follow;
    pub use xebec_apiserver::flow_control::*;
    #[deprecated(note = "use `xebec_apiserver::flow_control::defaults`")]
    pub mod defaults {
        pub use xebec_apiserver::flow_control::defaults::reset_spec as restored;
        pub use xebec_apiserver::flow_control::defaults::*;
    }
}
#[cfg(feature = "fuzzing")]
#[deprecated(note = "use `xebec_apiserver::fuzzing`")]
pub use xebec_apiserver::fuzzing;
#[deprecated(note = "use `xebec_apiserver::metrics`")]
pub mod metrics {
    pub use xebec_apiserver::metrics::*;
    #[deprecated(note = "use `xebec_apiserver::metrics::requests`")]
    pub mod requests {
        pub use xebec_apiserver::metrics::requests::RequestTracker as Account;
        pub use xebec_apiserver::metrics::requests::*;
    }
}
#[deprecated(note = "use `xebec_control_plane::agent_sessions`")]
pub mod nodes {
    pub use crate::agent_sessions::ReportedCertificate as HeldCertificate;
    pub use crate::agent_sessions::*;
}
#[deprecated(note = "use `xebec_apiserver::outbound`")]
pub mod outbound {
    pub use xebec_apiserver::outbound::*;
    pub use xebec_apiserver::outbound::{AllowedBackends as Reach, Dialer as Dialler, node_error as node_refusal};
    #[deprecated(note = "use `xebec_apiserver::outbound::web`")]
    pub mod web {
        pub use xebec_apiserver::outbound::web::is_loopback as is_here;
        pub use xebec_apiserver::outbound::web::*;
    }
}
#[deprecated(note = "use `xebec_apiserver::registry`")]
pub mod registry {
    pub use xebec_apiserver::registry::*;
    pub use xebec_apiserver::registry::{
        ApplyConfiguration as Configuration, DeletedCollection as DeletedMany, PodAccess as Access,
        node_error as node_refusal,
    };
}
#[deprecated(note = "use `xebec_apiserver::request`")]
pub mod request {
    pub use xebec_apiserver::request::*;
    pub use xebec_apiserver::request::{
        MAX_AUDIT_VALUE_BYTES as LONGEST, RequestClass as Class, RequestMetricLabels as Classified,
    };
}
#[deprecated(note = "use `xebec_apiserver::rest`")]
pub use xebec_apiserver::rest;
#[deprecated(note = "use `xebec_control_plane::controller_manager`")]
pub mod runtime {
    pub use crate::controller_manager::RuntimeDeps as RuntimeParts;
    pub use crate::controller_manager::*;
}
#[deprecated(note = "use `xebec_apiserver::webhooks`")]
pub mod webhooks {
    pub use xebec_apiserver::webhooks::CallError as AskError;
    pub use xebec_apiserver::webhooks::*;
}

pub(crate) mod deprecated_bootstrap_admit_aliases {
    #[deprecated(note = "use `JoinClusterInfo`")]
    pub use crate::bootstrap::admit::JoinClusterInfo as ClusterFacts;
}

pub(crate) mod deprecated_bootstrap_record_aliases {
    #[deprecated(note = "use `JoinTokenError`")]
    pub use crate::bootstrap::record::JoinTokenError as TokenRefusal;
}

pub(crate) mod deprecated_bootstrap_service_aliases {
    #[deprecated(note = "use `ClusterInfoSource`")]
    pub use crate::bootstrap::service::ClusterInfoSource as Facts;
}

pub(crate) mod deprecated_cluster_certificates_aliases {
    #[deprecated(note = "use `NODE_PURPOSE`")]
    pub use crate::cluster::certificates::NODE_PURPOSE as OF_NODE;
    #[deprecated(note = "use `expiring`")]
    pub use crate::cluster::certificates::expiring as ending;
}

pub(crate) mod deprecated_cluster_recovery_aliases {
    #[deprecated(note = "use `quorum_with_self`")]
    pub use crate::cluster::recovery::quorum_with_self as majority_with_us;
}

pub(crate) mod deprecated_cluster_snapshots_aliases {
    #[deprecated(note = "use `S3Error`")]
    pub use crate::cluster::snapshots::S3Error as Refusal;
    #[deprecated(note = "use `SnapshotManager`")]
    pub use crate::cluster::snapshots::SnapshotManager as Keeper;
    #[deprecated(note = "use `SnapshotManagerParts`")]
    pub use crate::cluster::snapshots::SnapshotManagerParts as KeeperParts;
    #[deprecated(note = "use `SnapshotTask`")]
    pub use crate::cluster::snapshots::SnapshotTask as Task;
}

pub(crate) mod deprecated_cluster_usage_aliases {
    #[deprecated(note = "use `usage_response`")]
    pub use crate::cluster::usage::usage_response as answer;
}

pub(crate) mod deprecated_pki_aliases {
    #[deprecated(note = "use `Ca`")]
    pub use crate::pki::Ca as Authority;
    #[deprecated(note = "use `CaSet`")]
    pub use crate::pki::CaSet as Authorities;
    #[deprecated(note = "use `xebec_control_plane::pki::ca_set`")]
    pub mod authorities {
        pub use crate::pki::ca_set::CaSet as Authorities;
        pub use crate::pki::ca_set::*;
    }
    #[deprecated(note = "use `xebec_control_plane::pki::ca`")]
    pub mod authority {
        pub use crate::pki::ca::Ca as Authority;
        pub use crate::pki::ca::*;
    }
}

pub(crate) mod deprecated_pki_kubeconfig_aliases {
    #[deprecated(note = "use `matches_cas`")]
    pub use crate::pki::kubeconfig::matches_cas as is_by;
}

pub(crate) mod deprecated_pki_leaf_aliases {
    #[deprecated(note = "use `LEAF_LIFETIME`")]
    pub use crate::pki::leaf::LEAF_LIFETIME as LEAF_LIFE;
}

pub(crate) mod deprecated_pki_rotating_aliases {
    #[deprecated(note = "use `ReloadableCert`")]
    pub use crate::pki::rotating::ReloadableCert as Rotating;
}

pub(crate) mod deprecated_pki_rotation_aliases {
    #[deprecated(note = "use `CaRotation`")]
    pub use crate::pki::rotation::CaRotation as Rotation;
    #[deprecated(note = "use `RotationStage`")]
    pub use crate::pki::rotation::RotationStage as Stage;
}

pub(crate) mod deprecated_pki_signing_aliases {
    #[deprecated(note = "use `xebec_apiserver::authn::csr::subject`")]
    pub use xebec_apiserver::authn::csr::subject;
}

pub(crate) mod deprecated_server_aliases {
    #[deprecated(note = "use `xebec_control_plane::server::slow_clients`")]
    pub mod reading {
        pub use crate::server::slow_clients::SlowClientMonitor as Readers;
        pub use crate::server::slow_clients::*;
    }
}

pub(crate) mod deprecated_server_disaster_aliases {
    #[deprecated(note = "use `KeyUsage`")]
    pub use crate::server::disaster::KeyUsage as Usage;
    #[deprecated(note = "use `SnapshotContents`")]
    pub use crate::server::disaster::SnapshotContents as Contents;
    #[deprecated(note = "use `StateSummary`")]
    pub use crate::server::disaster::StateSummary as Summary;
}

pub(crate) mod deprecated_server_health_aliases {
    #[deprecated(note = "use `CheckKind`")]
    pub use crate::server::health::CheckKind as Question;
    #[deprecated(note = "use `LogMonitor`")]
    pub use crate::server::health::LogMonitor as LogReader;
}

impl NodeHub {
    #[deprecated(note = "use `set_trusted_cas`")]
    pub fn tell_authorities(&self, cas: TrustedAuthorities) {
        self.set_trusted_cas(cas)
    }
}

impl FailureLimiter {
    #[deprecated(note = "use `record_failure`")]
    pub fn failed(&self, address: IpAddr, now: Instant) {
        self.record_failure(address, now)
    }
}

impl NamesError {
    #[deprecated(note = "use `is_permanent`")]
    pub fn is_final(&self) -> bool {
        self.is_permanent()
    }
}

impl TokenRole {
    #[deprecated(note = "use `as_str`")]
    pub fn word(self) -> &'static str {
        self.as_str()
    }
}

impl MasterClient {
    #[deprecated(note = "use `query_statuses`")]
    pub async fn ask_all(&self, addresses: &[String]) -> Vec<ClusterStatusResponse> {
        self.query_statuses(addresses).await
    }
}

impl Address {
    #[deprecated(note = "use `has_s3_scheme`")]
    pub fn is_meant(text: &str) -> bool {
        Self::has_s3_scheme(text)
    }
}

impl Bucket {
    #[deprecated(note = "use `list_all`")]
    pub async fn all(&self) -> Result<Vec<Address>, SnapshotError> {
        self.list_all().await
    }
}

impl Endpoint {
    #[deprecated(note = "use `is_plaintext`")]
    pub fn is_plain(&self) -> bool {
        self.is_plaintext()
    }
}

impl CaSet {
    #[deprecated(note = "use `is_same_as`")]
    pub fn are(&self, other: &Self) -> bool {
        self.is_same_as(other)
    }

    #[deprecated(note = "use `any_expiring`")]
    pub fn are_ending(&self, now: Timestamp) -> bool {
        self.any_expiring(now)
    }

    #[deprecated(note = "use `for_purpose`")]
    pub fn of(&self, purpose: Purpose) -> &Ca {
        self.for_purpose(purpose)
    }
}

impl Ca {
    #[deprecated(note = "use `with_trusted`")]
    pub fn beside(&self, others: &[CertificateDer<'static>]) -> Result<Self, PkiError> {
        self.with_trusted(others)
    }

    #[deprecated(note = "use `is_expiring`")]
    pub fn is_ending(&self, now: Timestamp) -> bool {
        self.is_expiring(now)
    }
}

impl OwnCertificates {
    #[deprecated(note = "use `cas`")]
    pub fn authorities(&self) -> Vec<Certificate> {
        self.cas()
    }

    #[deprecated(note = "use `client_ca_name`")]
    pub fn client_authority(&self, sha256: Option<[u8; 32]>) -> String {
        self.client_ca_name(sha256)
    }

    #[deprecated(note = "use `renew_due`")]
    pub fn renew_aged(&self, now: Timestamp) -> Result<usize, PkiError> {
        self.renew_due(now)
    }
}

impl crate::pki::Pki {
    #[deprecated(note = "use `cas`")]
    pub fn authorities(&self) -> Arc<CaSet> {
        self.cas()
    }

    #[deprecated(note = "use `restore_from`")]
    pub fn take_over(data_dir: &Path, source: &Path, names: &MasterNames, now: Timestamp) -> Result<(), PkiError> {
        Self::restore_from(data_dir, source, names, now)
    }
}

impl Purpose {
    #[deprecated(note = "use `as_str`")]
    pub fn word(self) -> &'static str {
        self.as_str()
    }
}

impl CaRotation {
    #[deprecated(note = "use `is_applied_by`")]
    pub fn is_followed(&self, state: &State, member: u64) -> bool {
        self.is_applied_by(state, member)
    }
}

impl RotationStage {
    #[deprecated(note = "use `is_renewing_clients`")]
    pub fn renews_callers(self) -> bool {
        self.is_renewing_clients()
    }
}

impl Signable {
    #[deprecated(note = "use `expires_at`")]
    pub fn until(&self) -> Option<Timestamp> {
        self.expires_at()
    }
}

impl Health {
    #[deprecated(note = "use `failure`")]
    pub fn lacks(&self, component: Component, kind: CheckKind) -> Option<&'static str> {
        self.failure(component, kind)
    }
}

impl InFlight {
    #[deprecated(note = "use `try_acquire`")]
    pub fn enter(&self, class: RequestClass, user: &str) -> Option<Permit> {
        self.try_acquire(class, user)
    }
}

impl Ipv6Cidrs {
    #[deprecated(note = "use `from_cidrs`")]
    pub fn of(pod_cidrs: &Cidrs, service_cidrs: &Cidrs) -> Option<Self> {
        Self::from_cidrs(pod_cidrs, service_cidrs)
    }
}

impl MasterFile {
    #[deprecated(note = "use `pod_cidrs`")]
    pub fn pods(&self) -> Cidrs {
        self.pod_cidrs()
    }

    #[deprecated(note = "use `service_cidrs`")]
    pub fn services(&self) -> Cidrs {
        self.service_cidrs()
    }
}

impl RequestHandler {
    #[deprecated(note = "use `handle`")]
    pub async fn answer(&self, request: Request<Body>) -> Response<Body> {
        self.handle(request).await
    }
}

impl crate::pki::Pki {
    #[deprecated(note = "use `apply_rotation`")]
    pub fn follow(&self, rotation: &CaRotation, now: Timestamp) -> Result<bool, PkiError> {
        self.apply_rotation(rotation, now)
    }

    #[deprecated(note = "use `store_secrets_key`")]
    pub fn hold(&self, key: Key) -> Result<(), PkiError> {
        self.store_secrets_key(key)
    }

    #[deprecated(note = "use `newest_cas`")]
    pub fn newest(&self) -> Result<Arc<CaSet>, PkiError> {
        self.newest_cas()
    }

    #[deprecated(note = "use `store_next_cas`")]
    pub fn prepare(&self, next: &CaSet) -> Result<(), PkiError> {
        self.store_next_cas(next)
    }
}
