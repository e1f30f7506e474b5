//! Admission webhooks: external servers that are called on writes and can mutate or reject them.
//!
//! ```text
//!  defaulted ─► plugins ─► mutating webhooks, in sequence ─► if changed: plugins again, then reinvocation
//!            ─► defaulted, validated ─► plugins ─► validating webhooks, in parallel ─► stored
//! ```
//!
//! Configurations are read from the watch cache and compiled once per revision, so a request that matches no webhook
//! costs only two revision comparisons and the rule matching. The webhooks' timeouts are added to the deadline of a
//! write, so that a hanging webhook is handled by its failure policy. [`crate::webhooks::Client`] limits the concurrent
//! calls to one server.

mod attributes;
mod call;
mod configurations;
mod hook;
mod metrics;
mod mutating;
pub(crate) mod response;
mod review;
mod validating;

use std::sync::Arc;
use std::time::Duration;

pub(in crate::admission) use attributes::VersionedObjects;
pub use attributes::{AdmissionAttributes, ObjectView, write_options};
pub use call::FAILED_OPEN_PREFIX;
use configurations::Configurations;
use hook::Hook;
pub use metrics::WebhookMetrics;
pub use mutating::Normalize;
pub(in crate::admission) use mutating::keep_managed_fields;
pub(in crate::admission) use review::request;
use xebec_kinds::Kind;

use super::latest::Latest;
use super::reinvocation::ReinvocationContext;
use crate::authz::Authorizer;
use crate::cache::Cache;
use crate::conversion::Conversions;
use crate::environment::Environment;
use crate::outbound::Dialer;

/// The dependencies of [`Webhooks`].
pub struct WebhookDeps {
    /// Holds the webhook configurations.
    pub cache: Arc<Cache>,
    /// Connects to webhook servers.
    pub dialler: Dialer,
    /// Converts objects to the versions that webhooks request.
    pub conversions: Arc<Conversions>,
    /// Used by `authorizer` in match conditions.
    pub authorizer: Arc<dyn Authorizer>,
    /// Generates the UIDs of AdmissionReviews.
    pub environment: Arc<dyn Environment>,
    pub metrics: WebhookMetrics,
}

/// The reinvocation state of the mutating webhooks for one request.
pub type WebhookRound = ReinvocationContext<Hook>;

/// All admission webhooks of the cluster.
pub struct Webhooks {
    deps: WebhookDeps,
    compiled: Latest<Configurations>,
}

impl Webhooks {
    pub fn new(deps: WebhookDeps) -> Webhooks {
        Webhooks { deps, compiled: Latest::default() }
    }

    /// Whether any validating webhook is configured.
    pub fn has_validators(&self) -> bool {
        !self.current().validating.is_empty()
    }

    /// The longest time that webhooks can take for one write of this kind: all mutating webhooks in sequence, twice if
    /// they can be reinvoked, plus the slowest validating webhook.
    pub(crate) fn max_total_timeout(&self, kind: &Kind) -> Duration {
        let current = self.current();
        let may_apply = |hook: &&Arc<Hook>| hook.criteria.may_match(kind.plural);
        let mutating = current.mutating.iter().filter(may_apply);
        let mutating: Duration = mutating.map(|hook| hook.timeout * (1 + u32::from(hook.reinvoke_if_needed))).sum();
        mutating + current.validating.iter().filter(may_apply).map(|hook| hook.timeout).max().unwrap_or_default()
    }

    /// Returns the current webhooks, recompiled if the cache has changed.
    fn current(&self) -> Arc<Configurations> {
        let deps = &self.deps;
        self.compiled.get(&deps.cache, |before| Configurations::read(&deps.cache, &deps.dialler, before))
    }
}
