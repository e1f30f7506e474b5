//! Validation of resource requests and limits.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as ApiQuantity;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::pod_resources::pod::{RequirementKind, is_pod_level_resource, peak_usage};
use xebec_model::quantity::Quantity;

use crate::checks::containers_at;

/// The container resources without a domain prefix, other than huge pages.
const STANDARD_RESOURCES: [&str; 3] = ["cpu", "ephemeral-storage", "memory"];
/// Resource name prefix, followed by a page size such as `2Mi`.
const HUGE_PAGES_PREFIX: &str = "hugepages-";

type ResourceList = BTreeMap<String, ApiQuantity>;

/// Validates requests and limits.
pub fn validate(requirements: &ResourceRequirements, path: &FieldPath, errors: &mut FieldErrors) {
    let limits = requirements.limits.as_ref().map(|l| amounts(l, &path.child("limits"), errors)).unwrap_or_default();
    let requests =
        requirements.requests.as_ref().map(|l| amounts(l, &path.child("requests"), errors)).unwrap_or_default();
    for (name, request) in &requests {
        let path = path.child("requests");
        match limits.get(name) {
            Some(limit) if request > limit => {
                let detail = format!("must be less than or equal to {name} limit of {limit}");
                errors.push(FieldError::invalid(&path, request.to_string(), detail));
            }
            Some(limit) if request != limit && !may_be_overcommitted(name) => {
                let detail = format!("must be equal to {name} limit of {limit}");
                errors.push(FieldError::invalid(&path, request.to_string(), detail));
            }
            None if !may_be_overcommitted(name) => {
                let detail = "a limit must be set for extended resources and huge pages";
                errors.push(FieldError::required(&path.key(name), detail));
            }
            _ => {}
        }
    }
    let names = || limits.keys().chain(requests.keys());
    let is_usable = !names().any(|name| name.starts_with(HUGE_PAGES_PREFIX))
        || names().any(|name| ["cpu", "memory"].contains(name));
    errors.require(is_usable, || FieldError::forbidden(path, "huge pages require cpu or memory"));
}

/// Validates pod-level resources (`spec.resources`), also against those of the containers.
pub(super) fn validate_pod_level(spec: &PodSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(pod_level) = &spec.resources else { return };
    let resources_path = path.child("resources");
    validate(pod_level, &resources_path, errors);
    let (requests, limits) =
        (RequirementKind::Requests.of(Some(pod_level)), RequirementKind::Limits.of(Some(pod_level)));
    for (field, quantities) in [("requests", &requests), ("limits", &limits)] {
        for name in quantities.keys().filter(|name| !is_pod_level_resource(name)) {
            let detail =
                "pod-level resources support only cpu, memory and hugepages-*; set this resource on a container";
            errors.push(FieldError::invalid(&resources_path.child(field).key(name), name.as_str(), detail));
        }
    }
    for (name, aggregate) in peak_usage(spec, |container| RequirementKind::Requests.of(container.resources.as_ref())) {
        if let Some(request) = requests.get(&name).filter(|request| **request < aggregate) {
            let detail = format!("must be greater than or equal to aggregate container requests of {aggregate}");
            errors.push(FieldError::invalid(&resources_path.child("requests").key(&name), request.to_string(), detail));
        }
    }
    for (path, container) in containers_at(spec, path) {
        for (name, container_limit) in RequirementKind::Limits.of(container.resources.as_ref()) {
            if let Some(limit) = limits.get(&name).filter(|limit| **limit < container_limit) {
                let detail = format!("must be less than or equal to pod limits of {limit}");
                errors.push(FieldError::invalid(
                    &path.child("resources").child("limits").key(&name),
                    container_limit.to_string(),
                    detail,
                ));
            }
        }
    }
}

/// Parses the quantities of a resource list and adds the invalid ones to `errors`.
fn amounts<'a>(list: &'a ResourceList, path: &FieldPath, errors: &mut FieldErrors) -> BTreeMap<&'a str, Quantity> {
    let mut out = BTreeMap::new();
    for (name, quantity) in list {
        let path = path.key(name);
        resource_name(name, &path, errors);
        if let Some(amount) = resource_quantity(name, quantity, &path, errors) {
            out.insert(name.as_str(), amount);
        }
    }
    out
}

/// Parses the quantity of resource `name`. Extended resources, such as devices, must be integers.
pub(crate) fn resource_quantity(
    name: &str,
    quantity: &ApiQuantity,
    path: &FieldPath,
    errors: &mut FieldErrors,
) -> Option<Quantity> {
    let amount = amount(quantity, path, errors)?;
    let is_integral = !is_extended(name) || amount.is_whole();
    errors.require(is_integral, || FieldError::invalid(path, quantity.0.as_str(), "must be an integer"));
    errors.require(is_page_size_multiple(name, &amount), || {
        FieldError::invalid(path, quantity.0.as_str(), "must be a multiple of the huge page size")
    });
    Some(amount)
}

fn is_page_size_multiple(name: &str, amount: &Quantity) -> bool {
    let Some(size) = name.strip_prefix(HUGE_PAGES_PREFIX) else { return true };
    let size = Quantity::parse(size).map_or(0, |size| size.value());
    size > 0 && amount.is_whole() && amount.value() % size == 0
}

/// Parses a quantity that must not be negative.
pub fn amount(quantity: &ApiQuantity, path: &FieldPath, errors: &mut FieldErrors) -> Option<Quantity> {
    match Quantity::parse(&quantity.0) {
        Ok(amount) if amount.is_negative() => {
            errors.push(FieldError::invalid(path, quantity.0.as_str(), "must be greater than or equal to 0"));
            None
        }
        Ok(amount) => Some(amount),
        Err(error) => {
            errors.push(FieldError::invalid(path, quantity.0.as_str(), error.to_string()));
            None
        }
    }
}

/// Whether the limit may exceed the request. For all other resources the two must be equal.
pub(crate) fn may_be_overcommitted(name: &str) -> bool {
    !is_extended(name) && !name.starts_with(HUGE_PAGES_PREFIX)
}

fn is_extended(name: &str) -> bool {
    name.contains('/') && !name.starts_with("kubernetes.io/")
}

fn resource_name(name: &str, path: &FieldPath, errors: &mut FieldErrors) {
    if let Err(detail) = names::qualified_name(name) {
        errors.push(FieldError::invalid(path, name, detail));
    } else if !name.contains('/') && !STANDARD_RESOURCES.contains(&name) && !name.starts_with(HUGE_PAGES_PREFIX) {
        errors.push(FieldError::invalid(path, name, "must be a standard resource for containers"));
    }
}
