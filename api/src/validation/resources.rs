//! The rules of resource requests and limits.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as ApiQuantity;

use super::containers_at;
use crate::amounts::pod::{Sort, busiest, is_of_whole_pods};
use crate::field::{FieldError, FieldErrors, FieldPath};
use crate::names;
use crate::quantity::Quantity;

/// The resources of a container that have no prefix, apart from huge pages.
const NATIVE: [&str; 3] = ["cpu", "ephemeral-storage", "memory"];
/// Before a size, such as `2Mi`.
const HUGE_PAGES: &str = "hugepages-";

type List = BTreeMap<String, ApiQuantity>;

/// What is wrong with requests and limits.
pub fn validate(wanted: &ResourceRequirements, path: &FieldPath, errors: &mut FieldErrors) {
    let limits = wanted.limits.as_ref().map(|l| amounts(l, &path.child("limits"), errors)).unwrap_or_default();
    let requests = wanted.requests.as_ref().map(|l| amounts(l, &path.child("requests"), errors)).unwrap_or_default();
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
                let why = "a limit must be set for extended resources and huge pages";
                errors.push(FieldError::required(&path.key(name), why));
            }
            _ => {}
        }
    }
    let names = || limits.keys().chain(requests.keys());
    let is_usable =
        !names().any(|name| name.starts_with(HUGE_PAGES)) || names().any(|name| ["cpu", "memory"].contains(name));
    errors.require(is_usable, || FieldError::forbidden(path, "huge pages require cpu or memory"));
}

/// What is wrong with what a pod asks for as a whole, beside its containers.
pub(super) fn of_pod(spec: &PodSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(whole) = &spec.resources else { return };
    let at = path.child("resources");
    validate(whole, &at, errors);
    let (requests, limits) = (Sort::Requests.of(Some(whole)), Sort::Limits.of(Some(whole)));
    for (field, amounts) in [("requests", &requests), ("limits", &limits)] {
        for name in amounts.keys().filter(|name| !is_of_whole_pods(name)) {
            let why = "a pod as a whole can ask for cpu, memory and hugepages-* only; ask for it in a container";
            errors.push(FieldError::invalid(&at.child(field).key(name), name.as_str(), why));
        }
    }
    for (name, together) in busiest(spec, |container| Sort::Requests.of(container.resources.as_ref())) {
        if let Some(request) = requests.get(&name).filter(|request| **request < together) {
            let why = format!("must be greater than or equal to aggregate container requests of {together}");
            errors.push(FieldError::invalid(&at.child("requests").key(&name), request.to_string(), why));
        }
    }
    for (path, container) in containers_at(spec, path) {
        for (name, own) in Sort::Limits.of(container.resources.as_ref()) {
            if let Some(limit) = limits.get(&name).filter(|limit| **limit < own) {
                let why = format!("must be less than or equal to pod limits of {limit}");
                errors.push(FieldError::invalid(
                    &path.child("resources").child("limits").key(&name),
                    own.to_string(),
                    why,
                ));
            }
        }
    }
}

/// The amounts of a list; what is wrong with them goes to the errors.
fn amounts<'a>(list: &'a List, path: &FieldPath, errors: &mut FieldErrors) -> BTreeMap<&'a str, Quantity> {
    let mut out = BTreeMap::new();
    for (name, quantity) in list {
        let path = path.key(name);
        resource_name(name, &path, errors);
        if let Some(amount) = amount_of(name, quantity, &path, errors) {
            out.insert(name.as_str(), amount);
        }
    }
    out
}

/// How much there is of a resource. Devices and the like are counted.
pub(super) fn amount_of(
    name: &str,
    quantity: &ApiQuantity,
    path: &FieldPath,
    errors: &mut FieldErrors,
) -> Option<Quantity> {
    let amount = amount(quantity, path, errors)?;
    let whole = !is_extended(name) || amount.is_whole();
    errors.require(whole, || FieldError::invalid(path, quantity.0.as_str(), "must be an integer"));
    errors.require(is_of_whole_pages(name, &amount), || {
        FieldError::invalid(path, quantity.0.as_str(), "must be a multiple of the pages' size")
    });
    Some(amount)
}

fn is_of_whole_pages(name: &str, amount: &Quantity) -> bool {
    let Some(size) = name.strip_prefix(HUGE_PAGES) else { return true };
    let size = Quantity::parse(size).map_or(0, |size| size.value());
    size > 0 && amount.is_whole() && amount.value() % size == 0
}

/// A quantity that must not be below zero.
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

/// Whether a container may be allowed more than it is promised. Of other resources it has what it requests.
pub(super) fn may_be_overcommitted(name: &str) -> bool {
    !is_extended(name) && !name.starts_with(HUGE_PAGES)
}

fn is_extended(name: &str) -> bool {
    name.contains('/') && !name.starts_with("kubernetes.io/")
}

fn resource_name(name: &str, path: &FieldPath, errors: &mut FieldErrors) {
    if let Err(why) = names::qualified_name(name) {
        errors.push(FieldError::invalid(path, name, why));
    } else if !name.contains('/') && !NATIVE.contains(&name) && !name.starts_with(HUGE_PAGES) {
        errors.push(FieldError::invalid(path, name, "must be a standard resource for containers"));
    }
}
