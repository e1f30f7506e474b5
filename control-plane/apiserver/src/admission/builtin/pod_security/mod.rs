//! Pod Security Admission: enforces the Pod Security Standards according to the namespace's labels
//! (`pod-security.kubernetes.io/{enforce,audit,warn}` and `…-version`).
//!
//! `enforce` rejects violating pods. `warn` returns warnings to the client that writes a violating pod or pod template,
//! and `audit` adds the violations to the audit log, whether or not the request is rejected. A namespace without labels
//! is `privileged`, which allows everything.
//!
//! [`policy`] parses the labels; [`checks`] holds the rules, one family per file, each a pure function of the pod spec.

mod checks;
mod pod_info;
mod policy;

use std::sync::Arc;

use xebec_kinds::kinds::{NAMESPACE, POD};
use xebec_model::{FieldErrors, Status, StringMap, Subresource};

use self::pod_info::{PodInfo, template_pointer};
use self::policy::{Policies, Policy};
use crate::admission::{Admission, AdmissionRequest, Operation};
use crate::cache::Cache;

/// Maximum number of existing pods checked when a namespace's enforce level changes.
const MAX_PODS_CHECKED: usize = 3_000;

/// The audit annotations for the enforced level and for violations.
const ENFORCE_POLICY: &str = "pod-security.kubernetes.io/enforce-policy";
const AUDIT_VIOLATIONS: &str = "pod-security.kubernetes.io/audit-violations";

/// The `PodSecurity` admission plugin.
pub struct PodSecurity {
    cache: Arc<Cache>,
}

impl PodSecurity {
    /// Looks up namespaces in `cache`.
    pub fn new(cache: Arc<Cache>) -> Self {
        Self { cache }
    }

    fn policies(&self, namespace: &str) -> Policies {
        let stored = self.cache.get(&NAMESPACE, None, namespace);
        stored.map(|stored| Policies::read(&stored.object.meta().labels).0).unwrap_or_default()
    }

    /// Validates a namespace's labels, and warns about existing pods that violate a changed enforce level.
    fn namespace(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        let (policies, errors) = Policies::read(&labels(request.object));
        let before = request.old.map(|old| Policies::read(&labels(old)));
        // Labels that were already invalid must not block other updates; otherwise such a namespace could not even be
        // deleted.
        let is_known = before.as_ref().is_some_and(|(_, known)| *known == errors);
        if !errors.is_empty() && !is_known {
            return Err(Status::invalid(request.kind, request.name, &FieldErrors::from_iter(errors)));
        }
        if before.is_some_and(|(before, _)| before.enforce != policies.enforce) {
            self.warn_about_existing_pods(request, &policies.enforce);
        }
        Ok(())
    }

    fn warn_about_existing_pods(&self, request: &AdmissionRequest<'_>, enforced: &Policy) {
        let pods = self.cache.list(&POD, Some(request.name));
        let violations = pods.iter().take(MAX_PODS_CHECKED).filter_map(|stored| {
            let subject = PodInfo::of_pod(&stored.object.to_value())?;
            Some((stored.object.meta().name.clone(), checks::describe_violations(enforced, &subject)?))
        });
        let mut violations: Vec<(String, String)> = violations.collect();
        if violations.is_empty() {
            return;
        }
        violations.sort();
        let level = quoted(enforced);
        let namespace = request.name;
        request.warnings.add(format!(
            "existing pods in namespace \"{namespace}\" violate the new PodSecurity enforce level {level}"
        ));
        violations.iter().for_each(|(pod, violation)| request.warnings.add(format!("{pod}: {violation}")));
    }
}

impl Admission for PodSecurity {
    fn name(&self) -> &'static str {
        "PodSecurity"
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        let writes = matches!(request.operation, Operation::Create | Operation::Update)
            && matches!(request.subresource, None | Some(Subresource::EphemeralContainers));
        if !writes {
            return Ok(());
        }
        if *request.kind == NAMESPACE {
            return self.namespace(request);
        }
        let Some(pointer) = template_pointer(request.kind) else { return Ok(()) };
        let policies = self.policies(request.namespace.unwrap_or_default());
        if policies.allow_everything() {
            return Ok(());
        }
        match subject_of_change(request, pointer) {
            Some(subject) => evaluate(request, &subject, &policies),
            None => Ok(()),
        }
    }
}

fn evaluate(request: &AdmissionRequest<'_>, subject: &PodInfo, policies: &Policies) -> Result<(), Status> {
    let would_violate = |policy: &Policy| {
        let violation = checks::describe_violations(policy, subject)?;
        Some(format!("would violate PodSecurity {}: {violation}", quoted(policy)))
    };
    if let Some(violation) = would_violate(&policies.audit) {
        request.annotations.add(AUDIT_VIOLATIONS, &violation);
    }
    if subject.is_pod {
        request.annotations.add(ENFORCE_POLICY, &policies.enforce.to_string());
        if let Some(violation) = checks::describe_violations(&policies.enforce, subject) {
            let message = format!("violates PodSecurity {}: {violation}", quoted(&policies.enforce));
            return Err(Status::forbidden(request.kind, request.name, message));
        }
    }
    if let Some(violation) = would_violate(&policies.warn) {
        request.warnings.add(violation);
    }
    Ok(())
}

/// Returns the pod or pod template to check. An existing pod was checked on creation, and is checked again only if it
/// starts to run something else.
fn subject_of_change(request: &AdmissionRequest<'_>, pointer: &str) -> Option<PodInfo> {
    let subject = PodInfo::of(request.object, pointer)?;
    let before = request.old.filter(|_| subject.is_pod).and_then(|old| PodInfo::of(old, pointer));
    before.is_none_or(|before| subject.has_new_images_or_containers(&before)).then_some(subject)
}

fn labels(namespace: &serde_json::Value) -> StringMap {
    let labels = namespace.pointer("/metadata/labels").cloned().unwrap_or_default();
    serde_json::from_value(labels).unwrap_or_default()
}

fn quoted(policy: &Policy) -> String {
    format!("\"{policy}\"")
}

#[cfg(test)]
mod tests;
