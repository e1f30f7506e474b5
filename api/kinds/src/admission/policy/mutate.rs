//! Applies the mutations of a policy to an object.

use serde_json::Value as Json;
use xebec_model::cel::{self, Budget};
use xebec_model::encoding::decode::MAX_DEPTH;
use xebec_model::value;

use super::{Activation, Mutation, PatchType, Policy};
use crate::apply::{self, TypeRef};
use crate::patch;

/// The mutated object, or an error message.
pub type MutationResult = Result<Json, String>;

impl Policy {
    /// Returns the number of mutations, which are applied in order.
    pub fn mutation_count(&self) -> usize {
        self.mutations.len()
    }
}

impl Activation<'_> {
    /// Returns the object after the mutation at `index`; `type_ref` determines how it is merged. The bindings must hold
    /// the object as it was before this mutation.
    pub fn mutate(&self, index: usize, type_ref: TypeRef<'_>, object: &Json, budget: &mut Budget) -> MutationResult {
        let mutation = &self.policy().mutations[index];
        let failed =
            |reason: String| format!("expression '{}' resulted in error: {reason}", mutation.expression.text());
        let value = cel::evaluate(&mutation.expression, self, budget).map_err(|error| failed(error.to_string()))?;
        let mut json_budget = budget.sub_budget(cel::PER_EXPRESSION_COST_LIMIT);
        let patch_value = value.to_json(&mut json_budget);
        budget.settle(cel::PER_EXPRESSION_COST_LIMIT, &json_budget);
        let patch_value = patch_value.map_err(|error| failed(error.to_string()))?;
        apply_mutation(mutation, type_ref, object, &patch_value).map_err(failed)
    }
}

fn apply_mutation(mutation: &Mutation, type_ref: TypeRef<'_>, object: &Json, patch_value: &Json) -> MutationResult {
    match mutation.patch_type {
        PatchType::Apply => {
            if !patch_value.is_object() {
                return Err("the result must be an Object".to_owned());
            }
            apply::owned(type_ref, patch_value).map_err(|reason| reason.to_string())?;
            let merged = apply::merge(type_ref, object, patch_value);
            if value::depth(&merged) > MAX_DEPTH {
                return Err(format!("the object would be nested more than {MAX_DEPTH} levels deep"));
            }
            Ok(merged)
        }
        PatchType::Patch => patch::json::apply(object, patch_value).map_err(|status| status.message),
    }
}
