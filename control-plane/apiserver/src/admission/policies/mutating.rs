//! Applies the MutatingAdmissionPolicies in order. Each sees the output of the previous one.

use std::borrow::Cow;

use xebec_kinds::Kind;
use xebec_kinds::admission::policy::Activation;
use xebec_model::Status;
use xebec_model::cel::{Budget, PER_OBJECT_COST_LIMIT, Value};

use super::binding::Binding;
use super::request::VersionedRequest;
use super::{Policies, PolicyRound};
use crate::admission::webhooks::{AdmissionAttributes, Normalize, keep_managed_fields};
use crate::blocking::run_blocking;

/// An error while applying a policy.
enum MutationError {
    /// Handled according to the failure policy.
    Policy(String),
    /// The request fails: its object cannot be converted to the required version.
    Request(Status),
}

impl Policies {
    /// Applies every policy that matches the request, and returns whether the object changed. `normalize` normalizes
    /// each result.
    pub async fn mutate(
        &self,
        attrs: &mut AdmissionAttributes<'_>,
        round: &mut PolicyRound,
        normalize: &Normalize<'_>,
    ) -> Result<bool, Status> {
        let (mut changed, mut next_index) = (false, 0);
        while let Some((index, binding)) = round.next(next_index) {
            next_index = index + 1;
            // Match here, because an earlier policy may have changed the labels that a selector checks.
            let matching = self.matching_bindings(std::slice::from_ref(&binding), attrs);
            let Some((_, kind)) = matching.first() else { continue };
            if self.apply(&binding, kind, attrs, normalize).await? {
                changed = true;
                round.mark_changed();
            }
            if binding.policy.reinvoke_if_needed {
                round.allow_reinvocation(index);
            }
        }
        Ok(changed)
    }

    async fn apply(
        &self,
        binding: &Binding,
        kind: &'static Kind,
        attrs: &mut AdmissionAttributes<'_>,
        normalize: &Normalize<'_>,
    ) -> Result<bool, Status> {
        let before = attrs.object.clone();
        match self.apply_mutations(binding, kind, attrs, normalize).await {
            Ok(()) => Ok(attrs.object != before),
            Err(MutationError::Request(status)) => Err(status),
            Err(MutationError::Policy(reason)) if binding.policy.policy.fails_closed => {
                let (policy, name) = (&binding.policy.name, &binding.name);
                let reason = format!("policy '{policy}' with binding '{name}' denied request: {reason}");
                Err(Status::forbidden(attrs.target.kind, &attrs.target.name, reason))
            }
            Err(MutationError::Policy(_)) => {
                // Roll back, so that a policy's mutations apply completely or not at all.
                attrs.object = before;
                Ok(false)
            }
        }
    }

    async fn apply_mutations(
        &self,
        binding: &Binding,
        kind: &'static Kind,
        attrs: &mut AdmissionAttributes<'_>,
        normalize: &Normalize<'_>,
    ) -> Result<(), MutationError> {
        let params = binding.params(&self.cache, attrs.target.namespace.as_deref()).map_err(MutationError::Policy)?;
        for params in params.iter() {
            let view = self.view(attrs, kind).await.map_err(MutationError::Request)?;
            if !self.conditions_match(binding, params, attrs, &view).map_err(MutationError::Policy)? {
                continue;
            }
            let mut budget = Budget::new(PER_OBJECT_COST_LIMIT);
            for index in 0..binding.policy.policy.mutation_count() {
                self.apply_mutation(binding, (index, params), attrs, (kind, &mut budget), normalize).await?;
            }
        }
        Ok(())
    }

    fn conditions_match(
        &self,
        binding: &Binding,
        params: &Value,
        attrs: &AdmissionAttributes<'_>,
        view: &VersionedRequest<'_>,
    ) -> Result<bool, String> {
        let (policy, variables) = (&binding.policy.policy, self.variables(attrs, view));
        let activation = Activation::new(policy, &variables, params.clone());
        run_blocking(!policy.conditions.is_empty(), || policy.conditions.matches(&activation))
    }

    /// Applies one mutation of a policy to the result of the previous ones.
    async fn apply_mutation(
        &self,
        binding: &Binding,
        (index, params): (usize, &Value),
        attrs: &mut AdmissionAttributes<'_>,
        (kind, budget): (&'static Kind, &mut Budget),
        normalize: &Normalize<'_>,
    ) -> Result<(), MutationError> {
        let view = self.view(attrs, kind).await.map_err(MutationError::Request)?;
        let Some(object) = view.object() else { return Ok(()) };
        let changed = {
            let variables = self.variables(attrs, &view);
            let activation = Activation::new(&binding.policy.policy, &variables, params.clone());
            run_blocking(true, || activation.mutate(index, attrs.type_ref(kind), object, budget))
        };
        let changed = changed.map_err(MutationError::Policy)?;
        let mut object = attrs.convert_back(&self.conversions, kind, changed).await.map_err(MutationError::Request)?;
        // A result that is not a valid object of its kind counts as a policy failure.
        normalize(&mut object).map_err(|status| MutationError::Policy(status.message))?;
        keep_managed_fields(&mut object, attrs.object.as_deref().unwrap_or(&serde_json::Value::Null));
        drop(view);
        attrs.object = Some(Cow::Owned(object));
        Ok(())
    }
}
