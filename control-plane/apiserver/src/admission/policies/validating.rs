//! Evaluates the ValidatingAdmissionPolicies that match a request. Failures deny the request, add a warning or are
//! audited.

use std::sync::Arc;

use serde_json::{Value, json};
use xebec_kinds::Kind;
use xebec_kinds::admission::policy::{Activation, AuditAnnotation, ValidationFailure};
use xebec_model::{Cause, Details, Reason, Status};

use super::Policies;
use super::binding::{Binding, ValidationActions};
use super::request::VersionedRequest;
use crate::admission::cel_variables::AdmissionVariables;
use crate::admission::webhooks::AdmissionAttributes;
use crate::blocking::run_blocking;

/// The audit annotation that lists validation failures.
const VALIDATION_FAILURE_ANNOTATION: &str = "validation.policy.admission.k8s.io/validation_failure";

/// The result of evaluating one binding.
struct BindingResult<'a> {
    binding: &'a Binding,
    findings: Vec<ValidationFailure>,
    audit_annotations: Vec<AuditAnnotation>,
}

impl Policies {
    /// Evaluates every policy that matches the request. The first failure with the `Deny` action provides the error,
    /// and all such failures are listed as its causes.
    pub async fn validate(&self, attrs: &AdmissionAttributes<'_>) -> Result<(), Status> {
        let current = self.current();
        let matching = self.matching_bindings(&current.validating, attrs);
        let mut views: Vec<VersionedRequest<'_>> = Vec::new();
        for (_, kind) in &matching {
            if !views.iter().any(|view| view.kind == *kind) {
                views.push(self.view(attrs, kind).await?);
            }
        }
        let variables_by_view: Vec<(&VersionedRequest<'_>, AdmissionVariables<'_>)> =
            views.iter().map(|view| (view, self.variables(attrs, view))).collect();
        let variables =
            |kind: &Kind| variables_by_view.iter().find(|(view, _)| view.kind == kind).map(|(_, variables)| variables);
        let evaluated =
            matching.iter().filter_map(|(binding, kind)| Some(self.evaluate(binding, variables(kind)?, attrs)));
        let results: Vec<BindingResult<'_>> = run_blocking(!matching.is_empty(), || evaluated.collect());
        add_audit_annotations(&results, attrs);
        warn(&results, attrs);
        deny_on_failure(&results, attrs)
    }

    /// Returns the `bindings` that match the request, each with the version in which it sees the object.
    pub(super) fn matching_bindings(
        &self,
        bindings: &[Arc<Binding>],
        attrs: &AdmissionAttributes<'_>,
    ) -> Vec<(Arc<Binding>, &'static Kind)> {
        attrs.with_match_request(&self.cache, |subject| {
            if subject.is_policy() {
                return Vec::new();
            }
            let matched =
                |binding: &Arc<Binding>| binding.matches(subject).map(|versioned| (binding.clone(), versioned));
            bindings.iter().filter_map(matched).collect()
        })
    }

    fn evaluate<'a>(
        &self,
        binding: &'a Binding,
        variables: &AdmissionVariables<'_>,
        attrs: &AdmissionAttributes<'_>,
    ) -> BindingResult<'a> {
        let policy = &binding.policy.policy;
        let mut result = BindingResult { binding, findings: Vec::new(), audit_annotations: Vec::new() };
        let params = match binding.params(&self.cache, attrs.target.namespace.as_deref()) {
            Ok(params) => params,
            Err(reason) => {
                result.record_error(reason);
                return result;
            }
        };
        for params in params.iter() {
            let activation = Activation::new(policy, variables, params.clone());
            match policy.conditions.matches(&activation) {
                Ok(true) => {
                    let (findings, audit_annotations) = activation.validate();
                    result.findings.extend(findings);
                    result.audit_annotations.extend(audit_annotations);
                }
                Ok(false) => {}
                Err(reason) => result.record_error(reason),
            }
        }
        result
    }
}

impl BindingResult<'_> {
    /// Records an evaluation error as a failure, unless the failure policy is `Ignore`.
    fn record_error(&mut self, reason: String) {
        if self.binding.policy.policy.fails_closed {
            self.findings.push(ValidationFailure { index: 0, message: reason, reason: "Invalid".to_owned() });
        }
    }
}

/// Adds the policies' audit annotations. Several values for one key are joined.
fn add_audit_annotations(results: &[BindingResult<'_>], attrs: &AdmissionAttributes<'_>) {
    let mut annotations: Vec<(String, Vec<&str>)> = Vec::new();
    for (result, annotation) in
        results.iter().flat_map(|result| result.audit_annotations.iter().map(move |annotation| (result, annotation)))
    {
        let key = format!("{}/{}", result.binding.policy.name, annotation.key);
        match annotations.iter_mut().find(|(existing, _)| *existing == key) {
            Some((_, values)) if values.contains(&annotation.value.as_str()) => {}
            Some((_, values)) => values.push(&annotation.value),
            None => annotations.push((key, vec![&annotation.value])),
        }
    }
    for (key, values) in annotations {
        attrs.cx.annotations.add(key, &values.join(", "));
    }
    let failures: Vec<Value> =
        results.iter().filter(|result| result.binding.actions.audit).flat_map(failures).collect();
    if !failures.is_empty() {
        attrs.cx.annotations.add(VALIDATION_FAILURE_ANNOTATION, &Value::from(failures).to_string());
    }
}

fn failures(result: &BindingResult<'_>) -> Vec<Value> {
    let ValidationActions { deny, warn, audit } = result.binding.actions;
    let named = [(deny, "Deny"), (warn, "Warn"), (audit, "Audit")];
    let actions: Vec<&str> = named.into_iter().filter(|(enabled, _)| *enabled).map(|(_, name)| name).collect();
    let failure = |finding: &ValidationFailure| {
        json!({
            "message": finding.message, "policy": result.binding.policy.name, "binding": result.binding.name,
            "expressionIndex": finding.index, "validationActions": actions,
        })
    };
    result.findings.iter().map(failure).collect()
}

fn warn(results: &[BindingResult<'_>], attrs: &AdmissionAttributes<'_>) {
    for result in results.iter().filter(|result| result.binding.actions.warn) {
        let (policy, binding) = (&result.binding.policy.name, &result.binding.name);
        let prefix = format!("Validation failed for ValidatingAdmissionPolicy '{policy}' with binding '{binding}'");
        result.findings.iter().for_each(|finding| attrs.cx.warnings.add(format!("{prefix}: {}", finding.message)));
    }
}

fn deny_on_failure(results: &[BindingResult<'_>], attrs: &AdmissionAttributes<'_>) -> Result<(), Status> {
    let denying = results.iter().filter(|result| result.binding.actions.deny);
    let mut denials = denying.flat_map(|result| result.findings.iter().map(move |finding| (result, finding)));
    let Some((result, first)) = denials.next() else { return Ok(()) };
    let text = |result: &BindingResult<'_>, finding: &ValidationFailure| {
        let (policy, binding) = (&result.binding.policy.name, &result.binding.name);
        format!("ValidatingAdmissionPolicy '{policy}' with binding '{binding}' denied request: {}", finding.message)
    };
    let mut messages = vec![text(result, first)];
    messages.extend(denials.map(|(result, finding)| text(result, finding)));
    let status = Status::forbidden(attrs.target.kind, &attrs.target.name, &messages[0]);
    let reason = match first.reason.as_str() {
        "Forbidden" => Reason::Forbidden,
        "Unauthorized" => Reason::Unauthorized,
        "RequestEntityTooLarge" => Reason::RequestEntityTooLarge,
        _ => Reason::Invalid,
    };
    let cause = |message: String| Cause { reason: String::new(), message, field: String::new() };
    let causes = messages.into_iter().map(cause).collect();
    let target = attrs.target;
    let (group, kind) = (target.kind.group.to_owned(), target.kind.plural.to_owned());
    let details = Details { name: target.name.clone(), group, kind, causes, ..Details::default() };
    Err(Status::new(reason, status.message).with_details(details))
}
