//! RBAC privilege escalation prevention: a user cannot grant, through a role or binding, permissions that they do not
//! hold.

use std::sync::Arc;

use k8s_openapi::api::rbac::v1::{PolicyRule, RoleRef};
use serde_json::Value;
use xebec_model::Status;

use crate::admission::{Admission, AdmissionRequest, Operation};
use crate::authn::user::MASTERS;
use crate::authz::{Attributes, Authorizer, Decision, Rbac, allow_all_rules, escalation, rbac};

/// Metadata fields that do not affect what an object grants.
const HOUSEKEEPING_FIELDS: [&str; 4] = ["ownerReferences", "finalizers", "managedFields", "resourceVersion"];

/// Rejects grants of permissions that the user lacks, unless the user may `escalate` or `bind` the role.
pub struct NoEscalation {
    rbac: Arc<Rbac>,
    authorizer: Arc<dyn Authorizer>,
}

impl NoEscalation {
    /// `rbac` and `authorizer` determine the user's own permissions.
    pub fn new(rbac: Arc<Rbac>, authorizer: Arc<dyn Authorizer>) -> Self {
        Self { rbac, authorizer }
    }

    /// Returns what the write would grant, or `None` if it grants nothing new.
    fn granted(&self, request: &AdmissionRequest<'_>) -> Result<Option<Grant>, Status> {
        if is_housekeeping(request) {
            return Ok(None);
        }
        if request.kind.plural.ends_with("bindings") {
            let role: RoleRef = field(request.object, "roleRef")?;
            let plural = if role.kind == "Role" { "roles" } else { "clusterroles" };
            let rules = self.rbac.resolve(&role, request.namespace).map(|rules| rules.to_vec());
            return Ok(Some(Grant { rules, verb: "bind", plural, name: role.name }));
        }
        let is_unchanged = |field: &str| request.old.is_some_and(|old| old[field] == request.object[field]);
        let name = request.name.to_owned();
        let sets_aggregation = !request.object["aggregationRule"].is_null() && !is_unchanged("aggregationRule");
        if sets_aggregation {
            // An aggregated role may later gain any rule.
            let rules = Some(allow_all_rules().into());
            return Ok(Some(Grant { rules, verb: "escalate", plural: request.kind.plural, name }));
        }
        if is_unchanged("rules") {
            return Ok(None);
        }
        let rules: Option<Vec<PolicyRule>> = field(request.object, "rules")?;
        Ok(Some(Grant { rules: Some(rules.unwrap_or_default()), verb: "escalate", plural: request.kind.plural, name }))
    }

    fn may_escalate(&self, request: &AdmissionRequest<'_>, grant: &Grant) -> bool {
        let attributes = Attributes {
            user: request.user,
            verb: grant.verb,
            group: rbac::GROUP,
            resource: grant.plural,
            subresource: "",
            namespace: request.namespace,
            name: Some(&grant.name),
            on_node: None,
            path: None,
        };
        self.authorizer.authorize(&attributes) == Decision::Allow
    }
}

/// The rules that a role or binding would grant, and the verb and role that would permit it regardless. `rules` is
/// `None` if the bound role does not exist, so that its future rules are unknown.
struct Grant {
    rules: Option<Vec<PolicyRule>>,
    verb: &'static str,
    plural: &'static str,
    name: String,
}

impl Admission for NoEscalation {
    fn name(&self) -> &'static str {
        "NoEscalation"
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        if request.kind.group != rbac::GROUP || request.operation == Operation::Delete || request.user.in_group(MASTERS)
        {
            return Ok(());
        }
        let Some(grant) = self.granted(request)? else { return Ok(()) };
        let held = self.rbac.rules(request.user, request.namespace);
        let missing = match &grant.rules {
            Some(rules) => escalation::first_uncovered(&held.iter().collect::<Vec<_>>(), rules),
            None => Some(format!("the unknown rules of {} \"{}\", which does not exist", grant.plural, grant.name)),
        };
        match missing {
            Some(missing) if !self.may_escalate(request, &grant) => {
                let reason = format!(
                    "user \"{}\" is attempting to grant RBAC permissions not currently held: {missing}",
                    request.user.name
                );
                Err(Status::forbidden(request.kind, request.name, reason))
            }
            _ => Ok(()),
        }
    }
}

/// Whether only owner references and finalizers change. The garbage collector makes such changes, and holds few of the
/// permissions that the objects grant.
pub(super) fn is_housekeeping(request: &AdmissionRequest<'_>) -> bool {
    let Some(old) = request.old else { return false };
    let without_housekeeping = |object: &Value| {
        let mut object = object.clone();
        if let Some(metadata) = object["metadata"].as_object_mut() {
            metadata.retain(|field, _| !HOUSEKEEPING_FIELDS.contains(&field.as_str()));
        }
        object
    };
    without_housekeeping(old) == without_housekeeping(request.object)
}

fn field<T: serde::de::DeserializeOwned>(object: &Value, name: &str) -> Result<T, Status> {
    serde_json::from_value(object[name].clone())
        .map_err(|error| Status::bad_request(format!("cannot decode {name}: {error}")))
}

#[cfg(test)]
mod tests;
