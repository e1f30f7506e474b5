//! Offers the defaults and validation of pods to the agent and the scheduler.

use k8s_openapi::api::core::v1::{NodeAffinity, TopologySpreadConstraint};
use serde_json::Value;
use xebec_model::pod::PodValidator;
use xebec_model::{FieldErrors, FieldPath, Status};

use crate::kinds::POD;
use crate::schema;
use crate::validation::pod::scheduling;

/// The rules that the API server applies to pods.
#[derive(Clone, Copy, Debug)]
pub struct ApiPodValidator;

impl PodValidator for ApiPodValidator {
    fn prune(&self, pod: &mut Value) -> Result<Vec<String>, Status> {
        POD.fill_null_entries(pod);
        POD.drop_nulls(pod);
        let unknown = POD.check_schema(pod)?;
        schema::prune(pod, &unknown);
        Ok(schema::unknown_field_messages(&unknown).collect())
    }

    fn default_and_validate(&self, pod: &mut Value) -> FieldErrors {
        POD.apply_defaults(pod);
        POD.prepare_create(pod);
        POD.validate_create(pod)
    }

    fn unknown_fields(&self, type_name: &str, value: &Value) -> Result<Vec<FieldPath>, (FieldPath, String)> {
        let schema = schema::builtin();
        let type_id =
            schema.named(&format!("io.k8s.api.core.v1.{type_name}")).expect("the schema contains all pod types");
        let unknown = schema::check(schema, type_id, value).map_err(|error| (error.path, error.message))?;
        Ok(unknown.into_iter().map(|field| field.path).collect())
    }

    fn node_affinity(&self, affinity: &NodeAffinity, path: &FieldPath, errors: &mut FieldErrors) {
        scheduling::node_affinity(affinity, path, errors);
    }

    fn topology_spread(&self, constraint: &TopologySpreadConstraint, path: &FieldPath, errors: &mut FieldErrors) {
        scheduling::topology_spread(constraint, path, errors);
    }
}
