//! Wires the components of the registry together. Each receives only what it uses, and is built after it.

use std::sync::Arc;

use xebec_model::networking::family::Cidrs;

use super::access::Access;
use super::admission::builtin::BuiltinAdmission;
use super::admission::dynamic::DynamicAdmission;
use super::definitions::Definitions;
use super::delete::Deleter;
use super::guaranteed_update::Updater;
use super::pods::binding::Binder;
use super::pods::disruption::DisruptionBudgets;
use super::pods::eviction::Evictor;
use super::pods::streams::PodLocator;
use super::quota::{QuotaLocks, Quotas};
use super::read::ObjectReader;
use super::read::components::ComponentStatuses;
use super::reservations::Reservations;
use super::storage::Storage;
use super::storage::encryption::SecretEncryption;
use super::storage::reencryption::SecretRewriter;
use super::token::TokenIssuer;
use super::versions::VersionConverter;
use super::virtual_kinds::VirtualKinds;
use super::write::ObjectWriter;
use super::write::pipeline::Pipeline;
use crate::admission::Admission;
use crate::admission::policies::Policies;
use crate::admission::webhooks::Webhooks;
use crate::authn::bearer::BearerTokens;
use crate::authz::Authorizer;
use crate::backend::Backend;
use crate::cache::Cache;
use crate::conversion::Conversions;
use crate::environment::Environment;

/// The dependencies of a registry.
pub struct RegistryParts {
    pub store: Arc<dyn Backend>,
    /// Serves reads. It observes the store.
    pub cache: Arc<Cache>,
    pub authorizer: Arc<dyn Authorizer>,
    /// Built-in admission plugins, in order.
    pub admission: Vec<Arc<dyn Admission>>,
    /// Admission webhooks.
    pub webhooks: Webhooks,
    /// Converts custom resources between versions.
    pub conversions: Arc<Conversions>,
    /// Issues and verifies ServiceAccount tokens.
    pub tokens: Arc<BearerTokens>,
    /// Time, identifiers and randomness.
    pub environment: Arc<dyn Environment>,
    /// The ranges from which cluster IPs are allocated.
    pub service_cidr: Cidrs,
}

/// The components that the methods of the registry call.
pub(super) struct Components {
    pub(super) cache: Arc<Cache>,
    pub(super) tokens: Arc<BearerTokens>,
    pub(super) environment: Arc<dyn Environment>,
    pub(super) storage: Arc<Storage>,
    pub(super) access: Arc<Access>,
    pub(super) dynamic_admission: Arc<DynamicAdmission>,
    pub(super) reader: Arc<ObjectReader>,
    pub(super) writer: ObjectWriter,
    pub(super) deleter: Arc<Deleter>,
    pub(super) binder: Arc<Binder>,
    pub(super) evictor: Evictor,
    pub(super) pod_locator: PodLocator,
    pub(super) token_issuer: TokenIssuer,
    pub(super) secret_rewriter: SecretRewriter,
}

impl Components {
    pub(super) fn new(parts: RegistryParts) -> Components {
        let shared = SharedComponents::new(parts);
        let reader = Arc::new(shared.reader());
        let deleter = Arc::new(shared.deleter(reader.clone()));
        let binder = Arc::new(shared.binder());
        Components {
            writer: shared.writer(binder.clone()),
            evictor: shared.evictor(deleter.clone()),
            pod_locator: shared.pod_locator(),
            token_issuer: shared.token_issuer(),
            secret_rewriter: shared.secret_rewriter(),
            reader,
            deleter,
            binder,
            cache: shared.cache,
            tokens: shared.tokens,
            environment: shared.environment,
            storage: shared.storage,
            access: shared.access,
            dynamic_admission: shared.dynamic_admission,
        }
    }
}

/// The lower components, from which those that implement the verbs are built.
struct SharedComponents {
    store: Arc<dyn Backend>,
    cache: Arc<Cache>,
    authorizer: Arc<dyn Authorizer>,
    conversions: Arc<Conversions>,
    tokens: Arc<BearerTokens>,
    environment: Arc<dyn Environment>,
    storage: Arc<Storage>,
    access: Arc<Access>,
    converter: Arc<VersionConverter>,
    reservations: Arc<Reservations>,
    quotas: Arc<Quotas>,
    definitions: Arc<Definitions>,
    builtin_admission: Arc<BuiltinAdmission>,
    dynamic_admission: Arc<DynamicAdmission>,
    updater: Arc<Updater>,
}

impl SharedComponents {
    fn new(parts: RegistryParts) -> SharedComponents {
        let RegistryParts {
            store,
            cache,
            authorizer,
            admission: plugins,
            webhooks,
            conversions,
            tokens,
            environment,
            service_cidr,
        } = parts;
        let policies = Policies::new(cache.clone(), authorizer.clone(), conversions.clone());
        let encryption =
            Arc::new(SecretEncryption { store: store.clone(), cache: cache.clone(), environment: environment.clone() });
        let storage = Arc::new(Storage {
            encryption: encryption.clone(),
            store: store.clone(),
            cache: cache.clone(),
            stamp_clock: Default::default(),
        });
        let access = Arc::new(Access { encryption, authorizer: authorizer.clone() });
        let converter = Arc::new(VersionConverter { conversions: conversions.clone() });
        let reservations = Arc::new(Reservations {
            store: store.clone(),
            cache: cache.clone(),
            environment: environment.clone(),
            service_cidr,
        });
        let quotas = Arc::new(Quotas { storage: storage.clone(), cache: cache.clone(), locks: QuotaLocks::default() });
        let definitions =
            Arc::new(Definitions { storage: storage.clone(), cache: cache.clone(), environment: environment.clone() });
        let builtin_admission = Arc::new(BuiltinAdmission {
            storage: storage.clone(),
            cache: cache.clone(),
            plugins,
            environment: environment.clone(),
        });
        let dynamic_admission = Arc::new(DynamicAdmission {
            reservations: reservations.clone(),
            builtin_admission: builtin_admission.clone(),
            policies,
            webhooks,
        });
        let updater = Arc::new(Updater {
            storage: storage.clone(),
            reservations: reservations.clone(),
            quotas: quotas.clone(),
            contention: Default::default(),
        });
        SharedComponents {
            store,
            cache,
            authorizer,
            conversions,
            tokens,
            environment,
            storage,
            access,
            converter,
            reservations,
            quotas,
            definitions,
            builtin_admission,
            dynamic_admission,
            updater,
        }
    }

    fn reader(&self) -> ObjectReader {
        let component_statuses =
            Arc::new(ComponentStatuses { storage: self.storage.clone(), cache: self.cache.clone() });
        ObjectReader {
            end_watches: Arc::default(),
            storage: self.storage.clone(),
            access: self.access.clone(),
            converter: self.converter.clone(),
            component_statuses,
            store: self.store.clone(),
            cache: self.cache.clone(),
            environment: self.environment.clone(),
        }
    }

    fn writer(&self, binder: Arc<Binder>) -> ObjectWriter {
        let virtual_kinds = Arc::new(VirtualKinds {
            storage: self.storage.clone(),
            dynamic_admission: self.dynamic_admission.clone(),
            binder,
            authorizer: self.authorizer.clone(),
            tokens: self.tokens.clone(),
            environment: self.environment.clone(),
        });
        let pipeline = Arc::new(Pipeline {
            reservations: self.reservations.clone(),
            definitions: self.definitions.clone(),
            builtin_admission: self.builtin_admission.clone(),
            dynamic_admission: self.dynamic_admission.clone(),
            conversions: self.conversions.clone(),
            environment: self.environment.clone(),
        });
        ObjectWriter {
            storage: self.storage.clone(),
            access: self.access.clone(),
            converter: self.converter.clone(),
            reservations: self.reservations.clone(),
            quotas: self.quotas.clone(),
            definitions: self.definitions.clone(),
            builtin_admission: self.builtin_admission.clone(),
            dynamic_admission: self.dynamic_admission.clone(),
            updater: self.updater.clone(),
            virtual_kinds,
            pipeline,
            conversions: self.conversions.clone(),
            environment: self.environment.clone(),
        }
    }

    fn deleter(&self, reader: Arc<ObjectReader>) -> Deleter {
        Deleter {
            access: self.access.clone(),
            converter: self.converter.clone(),
            builtin_admission: self.builtin_admission.clone(),
            dynamic_admission: self.dynamic_admission.clone(),
            updater: self.updater.clone(),
            reader,
            environment: self.environment.clone(),
        }
    }

    fn binder(&self) -> Binder {
        Binder {
            access: self.access.clone(),
            builtin_admission: self.builtin_admission.clone(),
            dynamic_admission: self.dynamic_admission.clone(),
            updater: self.updater.clone(),
            cache: self.cache.clone(),
            environment: self.environment.clone(),
        }
    }

    fn evictor(&self, deleter: Arc<Deleter>) -> Evictor {
        let budgets = Arc::new(DisruptionBudgets {
            updater: self.updater.clone(),
            cache: self.cache.clone(),
            environment: self.environment.clone(),
        });
        Evictor {
            storage: self.storage.clone(),
            access: self.access.clone(),
            dynamic_admission: self.dynamic_admission.clone(),
            updater: self.updater.clone(),
            deleter,
            budgets,
            environment: self.environment.clone(),
        }
    }

    fn pod_locator(&self) -> PodLocator {
        PodLocator {
            storage: self.storage.clone(),
            access: self.access.clone(),
            dynamic_admission: self.dynamic_admission.clone(),
        }
    }

    fn token_issuer(&self) -> TokenIssuer {
        TokenIssuer {
            storage: self.storage.clone(),
            access: self.access.clone(),
            builtin_admission: self.builtin_admission.clone(),
            dynamic_admission: self.dynamic_admission.clone(),
            tokens: self.tokens.clone(),
            environment: self.environment.clone(),
        }
    }

    fn secret_rewriter(&self) -> SecretRewriter {
        SecretRewriter { storage: self.storage.clone(), store: self.store.clone(), cache: self.cache.clone() }
    }
}
