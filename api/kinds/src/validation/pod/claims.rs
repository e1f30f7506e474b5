//! Validation of a pod's `resourceClaims` and of its containers' references to them.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{PodResourceClaim, PodSpec, ResourceClaim};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;

use crate::checks::{Unique, containers_at, named};

/// Validates `resourceClaims` and the containers' `resources.claims`. Per-field rules are checked elsewhere.
pub fn validate(spec: &PodSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let claims = spec.resource_claims.as_deref().unwrap_or_default();
    for (index, claim) in claims.iter().enumerate() {
        source(claim, &path.child("resourceClaims").index(index), errors);
    }
    let known: BTreeSet<&str> = claims.iter().map(|claim| claim.name.as_str()).collect();
    for (path, container) in containers_at(spec, path) {
        let references = container.resources.as_ref().and_then(|resources| resources.claims.as_deref());
        uses(references.unwrap_or_default(), &known, &path.child("resources").child("claims"), errors);
    }
}

fn source(claim: &PodResourceClaim, path: &FieldPath, errors: &mut FieldErrors) {
    let sources = [
        ("resourceClaimName", &claim.resource_claim_name),
        ("resourceClaimTemplateName", &claim.resource_claim_template_name),
    ];
    let problem = match sources.iter().filter(|(_, name)| name.is_some()).count() {
        0 => Some("must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"),
        1 => None,
        _ => Some("at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"),
    };
    errors.extend(problem.map(|detail| FieldError::invalid(path, claim.name.as_str(), detail)));
    for (field, name) in sources {
        name.iter().for_each(|name| named(errors, &path.child(field), name, names::dns_subdomain));
    }
}

/// Checks that a container references each claim either once as a whole, or by individual requests.
fn uses(claims: &[ResourceClaim], known: &BTreeSet<&str>, path: &FieldPath, errors: &mut FieldErrors) {
    let (mut seen, mut whole_claims) = (Unique::default(), BTreeSet::new());
    for (index, claim) in claims.iter().enumerate() {
        let path = path.index(index);
        let name = claim.name.as_str();
        match claim.request.as_deref().filter(|request| !request.is_empty()) {
            Some(request) => {
                named(errors, &path.child("request"), request, names::dns_label);
                seen.add(errors, &path, format!("{name}/{request}"));
            }
            None => {
                seen.add(errors, &path, name);
                whole_claims.insert(name);
            }
        }
        errors.require(name.is_empty() || known.contains(name), || FieldError::not_found(&path, name));
    }
    for (index, claim) in claims.iter().enumerate() {
        let names_request = claim.request.as_deref().is_some_and(|request| !request.is_empty());
        let is_duplicate = names_request && whole_claims.contains(claim.name.as_str());
        errors.require(!is_duplicate, || FieldError::duplicate(&path.index(index), claim.name.as_str()));
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::{Value, json};

    use super::*;

    fn check(claims: Value, uses: Value, expect: &[&str]) {
        let containers = json!([{"name": "c", "resources": {"claims": uses}}]);
        let spec = json!({"containers": containers, "initContainers": [{"name": "i"}], "resourceClaims": claims});
        let mut errors = FieldErrors::new();
        validate(&PodSpec::deserialize(&spec).unwrap(), &FieldPath::new("spec"), &mut errors);
        assert_eq!(errors.iter().map(ToString::to_string).collect::<Vec<_>>(), expect);
    }

    #[test]
    fn claim_needs_one_source_and_valid_container_references() {
        let gpu = json!([{"name": "gpu", "resourceClaimName": "shared"}]);
        check(gpu.clone(), json!([{"name": "gpu"}]), &[]);
        check(gpu.clone(), json!([{"name": "gpu", "request": "a"}, {"name": "gpu", "request": "b"}]), &[]);
        let at = "spec.containers[0].resources.claims";
        check(gpu.clone(), json!([{"name": "disk"}]), &[&format!("{at}[0]: Not found: \"disk\"")]);
        let twice = json!([{"name": "gpu"}, {"name": "gpu", "request": "a"}]);
        check(gpu, twice, &[&format!("{at}[1]: Duplicate value: \"gpu\"")]);
        let no_source_error = "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`";
        check(
            json!([{"name": "a"}]),
            json!([]),
            &[&format!("spec.resourceClaims[0]: Invalid value: \"a\": {no_source_error}")],
        );
        let both = json!([{"name": "a", "resourceClaimName": "b", "resourceClaimTemplateName": "c"}]);
        let many = "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified";
        check(both, json!([]), &[&format!("spec.resourceClaims[0]: Invalid value: \"a\": {many}")]);
    }
}
