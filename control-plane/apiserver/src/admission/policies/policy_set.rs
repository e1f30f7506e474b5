//! A snapshot of all bound policies, compiled from the watch cache.

use std::collections::BTreeMap;
use std::sync::Arc;

use xebec_kinds::Kind;
use xebec_kinds::kinds::{
    MUTATING_ADMISSION_POLICY, MUTATING_ADMISSION_POLICY_BINDING, VALIDATING_ADMISSION_POLICY,
    VALIDATING_ADMISSION_POLICY_BINDING,
};
use xebec_model::value;

use super::binding::{Binding, CompiledPolicy};
use crate::admission::latest::Snapshot;
use crate::cache::Cache;

/// Each policy kind, followed by its binding kind.
const KINDS: [&Kind; 4] = [
    &MUTATING_ADMISSION_POLICY,
    &MUTATING_ADMISSION_POLICY_BINDING,
    &VALIDATING_ADMISSION_POLICY,
    &VALIDATING_ADMISSION_POLICY_BINDING,
];

type PoliciesByName = BTreeMap<String, Arc<CompiledPolicy>>;

/// Policies with their bindings, sorted by policy name and then by binding name.
#[derive(Default)]
pub(super) struct PolicySet {
    pub(super) mutating: Arc<[Arc<Binding>]>,
    pub(super) validating: Vec<Arc<Binding>>,
    mutating_policies: PoliciesByName,
    validating_policies: PoliciesByName,
    /// The revisions of [`KINDS`] at which the snapshot was taken.
    revisions: [u64; 4],
}

impl Snapshot for PolicySet {
    fn is_current(&self, cache: &Cache) -> bool {
        self.revisions == revisions(cache)
    }
}

impl PolicySet {
    /// Compiles the policies in the cache. Policies that are unchanged since `before` are reused.
    pub(super) fn read(cache: &Cache, before: &PolicySet) -> PolicySet {
        let revisions = revisions(cache);
        let [mutating_policies, validating_policies] =
            [(KINDS[0], &before.mutating_policies), (KINDS[2], &before.validating_policies)]
                .map(|(kind, before)| policies(cache, kind, before));
        let (mutating, validating) =
            (bindings(cache, KINDS[1], &mutating_policies), bindings(cache, KINDS[3], &validating_policies));
        PolicySet { mutating: mutating.into(), validating, mutating_policies, validating_policies, revisions }
    }
}

fn revisions(cache: &Cache) -> [u64; 4] {
    KINDS.map(|kind| cache.kind_revision(kind))
}

fn policies(cache: &Cache, kind: &Kind, before: &PoliciesByName) -> PoliciesByName {
    let mut by_name = PoliciesByName::new();
    for stored in cache.list(kind, None) {
        let name = stored.object.meta().name.clone();
        if let Some(previous) = before.get(&name).filter(|previous| previous.revision == stored.revision) {
            by_name.insert(name, previous.clone());
            continue;
        }
        match CompiledPolicy::read(&name, stored.revision, &stored.to_value()) {
            Ok(compiled) => drop(by_name.insert(name, Arc::new(compiled))),
            Err(error) => tracing::error!(policy = name, %error, "failed to parse stored admission policy"),
        }
    }
    by_name
}

fn bindings(cache: &Cache, kind: &Kind, policies: &PoliciesByName) -> Vec<Arc<Binding>> {
    let mut bindings = Vec::new();
    for stored in cache.list(kind, None) {
        let (name, object) = (&stored.object.meta().name, stored.to_value());
        let policy = value::text(&object, "/spec/policyName").and_then(|policy| policies.get(policy));
        let Some(policy) = policy else { continue };
        match Binding::read(name, policy.clone(), &object) {
            Ok(binding) => bindings.push(Arc::new(binding)),
            Err(error) => tracing::error!(binding = name, %error, "failed to parse stored admission policy binding"),
        }
    }
    bindings.sort_by(|a, b| (&a.policy.name, &a.name).cmp(&(&b.policy.name, &b.name)));
    bindings
}
