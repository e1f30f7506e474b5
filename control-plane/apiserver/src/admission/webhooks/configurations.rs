//! A snapshot of all webhook configurations, compiled from the watch cache.

use std::sync::Arc;

use serde_json::Value;
use xebec_kinds::Kind;
use xebec_kinds::kinds::{MUTATING_WEBHOOK_CONFIGURATION, VALIDATING_WEBHOOK_CONFIGURATION};
use xebec_model::value;

use super::hook::{Clients, Hook};
use crate::admission::latest::Snapshot;
use crate::cache::Cache;
use crate::outbound::Dialer;

/// Compiled webhooks, sorted by configuration name and then by position in the configuration.
#[derive(Default)]
pub(super) struct Configurations {
    pub(super) mutating: Arc<[Arc<Hook>]>,
    pub(super) validating: Vec<Arc<Hook>>,
    clients: Clients,
    /// The revisions of the two configuration kinds at which the snapshot was taken.
    revisions: [u64; 2],
}

impl Snapshot for Configurations {
    fn is_current(&self, cache: &Cache) -> bool {
        self.revisions == revisions(cache)
    }
}

impl Configurations {
    /// Compiles the configurations in the cache. Clients whose `clientConfig` is unchanged since `before` are reused
    /// with their connections.
    pub(super) fn read(cache: &Cache, dialler: &Dialer, before: &Configurations) -> Configurations {
        let revisions = revisions(cache);
        let mut clients = Clients::new();
        let mut read = |kind: &Kind| {
            let mut hooks = Vec::new();
            for stored in cache.list(kind, None) {
                let (name, configuration) = (&stored.object.meta().name, stored.object.to_value());
                let webhooks = value::list(&configuration, "/webhooks").iter();
                hooks.extend(
                    webhooks.filter_map(|webhook| compile(name, webhook, dialler, &before.clients, &mut clients)),
                );
            }
            hooks
        };
        let (mutating, validating) = (read(&MUTATING_WEBHOOK_CONFIGURATION), read(&VALIDATING_WEBHOOK_CONFIGURATION));
        Configurations { mutating: mutating.into(), validating, clients, revisions }
    }
}

fn compile(
    name: &str,
    webhook: &Value,
    dialler: &Dialer,
    previous: &Clients,
    clients: &mut Clients,
) -> Option<Arc<Hook>> {
    let hook = Hook::read(name, webhook, dialler, previous, clients);
    let report = |error| tracing::error!(configuration = name, %error, "failed to parse stored webhook");
    hook.map(Arc::new).map_err(report).ok()
}

fn revisions(cache: &Cache) -> [u64; 2] {
    [&MUTATING_WEBHOOK_CONFIGURATION, &VALIDATING_WEBHOOK_CONFIGURATION].map(|kind| cache.kind_revision(kind))
}
