//! Admission policies: CEL expressions that mutate or reject a request in process, without calling a webhook.
//!
//! ```text
//!  defaulted ─► plugins ─► MutatingAdmissionPolicies ─► mutating webhooks ─► …
//!            ─► validated ─► plugins ─► ValidatingAdmissionPolicies ─► validating webhooks ─► stored
//! ```
//!
//! A policy takes effect through a binding. Both are read from the watch cache, and a policy is compiled once per
//! revision. The cost per request is bounded by each policy's CEL budget ([`xebec_model::cel`]). A request that matches
//! no policy costs only four revision comparisons and the rule matching. Policies do not apply to policies and
//! bindings, so a policy that rejects everything can still be deleted.

mod binding;
mod mutating;
mod params;
mod policy_set;
mod request;
mod validating;

use std::sync::Arc;

use binding::Binding;
use policy_set::PolicySet;

use super::latest::Latest;
use super::reinvocation::ReinvocationContext;
use crate::authz::Authorizer;
use crate::cache::Cache;
use crate::conversion::Conversions;

/// The reinvocation state of the mutating policies for one request.
pub type PolicyRound = ReinvocationContext<Binding>;

/// All admission policies of the cluster.
pub struct Policies {
    cache: Arc<Cache>,
    authorizer: Arc<dyn Authorizer>,
    conversions: Arc<Conversions>,
    compiled: Latest<PolicySet>,
}

impl Policies {
    /// Reads the policies from `cache`. Expressions can query `authorizer`, and see objects converted to the versions
    /// that the policy's rules name.
    pub fn new(cache: Arc<Cache>, authorizer: Arc<dyn Authorizer>, conversions: Arc<Conversions>) -> Policies {
        Policies { cache, authorizer, conversions, compiled: Latest::default() }
    }

    /// Whether any validating policy is bound.
    pub fn has_validators(&self) -> bool {
        !self.current().validating.is_empty()
    }

    /// Starts the first round of mutating policies for a request.
    pub fn round(&self) -> PolicyRound {
        ReinvocationContext::new(self.current().mutating.clone())
    }

    /// Returns the current policies, recompiled if the cache has changed.
    fn current(&self) -> Arc<PolicySet> {
        self.compiled.get(&self.cache, |before| PolicySet::read(&self.cache, before))
    }
}
