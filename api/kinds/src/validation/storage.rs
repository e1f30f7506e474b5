//! Validation of PersistentVolumes, PersistentVolumeClaims, their classes, CSIDrivers and CSINodes.

use serde_json::{Map, Value};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::quantity::Quantity;
use xebec_model::value::{entries, list, text};

use crate::checks;
use crate::checks::rule;
use crate::checks::rule::FieldRule;
use crate::checks::{Unique, named};
use crate::defaults;

/// JSON pointer to a claim's storage request.
const STORAGE_REQUEST: &str = "/spec/resources/requests/storage";
/// JSON pointer to the VolumeAttributesClass name of a claim or volume.
const ATTRIBUTES_CLASS: &str = "/spec/volumeAttributesClassName";
pub const ACCESS_MODES: [&str; 4] = ["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"];

/// The field rules of a PersistentVolumeClaim.
pub const CLAIM_RULES: &[FieldRule] = &[
    FieldRule::required("spec.accessModes"),
    FieldRule::one_of("spec.accessModes[]", &ACCESS_MODES),
    FieldRule::one_of("spec.volumeMode", &["Block", "Filesystem"]),
    FieldRule::named("spec.storageClassName", names::dns_subdomain),
    FieldRule::named("spec.volumeAttributesClassName", names::dns_subdomain),
    FieldRule::selector("spec.selector"),
    FieldRule::amount("spec.resources.requests{}"),
    FieldRule::required("spec.dataSource.kind"),
    FieldRule::required("spec.dataSource.name"),
    FieldRule::required("spec.dataSourceRef.kind"),
    FieldRule::required("spec.dataSourceRef.name"),
];

/// The fields of a PersistentVolume's `spec` that are not a volume source.
const NON_SOURCE_FIELDS: [&str; 9] = [
    "accessModes",
    "capacity",
    "claimRef",
    "mountOptions",
    "nodeAffinity",
    "persistentVolumeReclaimPolicy",
    "storageClassName",
    "volumeAttributesClassName",
    "volumeMode",
];
const MAX_PARAMETERS: usize = 512;
const MAX_PARAMETER_BYTES: usize = 256 * 1024;

fn spec(object: &Value) -> Map<String, Value> {
    object.get("spec").and_then(Value::as_object).cloned().unwrap_or_default()
}

fn sources(volume: &Value) -> Map<String, Value> {
    spec(volume).into_iter().filter(|(field, _)| !NON_SOURCE_FIELDS.contains(&field.as_str())).collect()
}

/// Validates a PersistentVolume, beyond the field rules in the kind table.
pub fn volume(volume: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let path = FieldPath::new("spec");
    let sources = sources(volume);
    errors.require(!sources.is_empty(), || FieldError::required(&path, "must specify a volume type"));
    for field in sources.keys().skip(1) {
        errors.push(FieldError::forbidden(&path.child(field), "may not specify more than 1 volume type"));
    }
    read_write_once_pod_is_exclusive(volume, &path, &mut errors);
    let local = sources.contains_key("local");
    errors.require(!local || volume.pointer("/spec/nodeAffinity/required").is_some(), || {
        FieldError::required(&path.child("nodeAffinity"), "Local volume requires node affinity")
    });
    errors.require(text(volume, ATTRIBUTES_CLASS).is_none() || sources.contains_key("csi"), || {
        FieldError::required(&path.child("csi"), "has to be specified when using volumeAttributesClassName")
    });
    let host = text(volume, "/spec/hostPath/path").unwrap_or_default();
    checks::no_backsteps(&mut errors, &path.child("hostPath").child("path"), host);
    errors.require(host != "/" || text(volume, "/spec/persistentVolumeReclaimPolicy") != Some("Recycle"), || {
        let path = path.child("persistentVolumeReclaimPolicy");
        FieldError::forbidden(&path, "may not be 'recycle' for a hostPath mount of '/'")
    });
    errors
}

/// Validates an update: the volume source is immutable, and so is the node affinity once it is set.
pub fn volume_update(new: &Value, old: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    errors.require(sources(new) == sources(old), || {
        FieldError::forbidden(
            &FieldPath::new("spec.persistentvolumesource"),
            "spec.persistentvolumesource is immutable after creation",
        )
    });
    let affinity = old.pointer("/spec/nodeAffinity");
    errors.require(affinity.is_none() || affinity == new.pointer("/spec/nodeAffinity"), || {
        let value = new.pointer("/spec/nodeAffinity").cloned().unwrap_or_default();
        FieldError::immutable(&FieldPath::new("spec.nodeAffinity"), value)
    });
    let had_class = text(old, ATTRIBUTES_CLASS).is_some();
    forbid_unsetting_attributes_class(had_class, new, "update from non-nil value to nil is forbidden", &mut errors);
    errors
}

/// Once a volume has had a VolumeAttributesClass, the class can be replaced but not unset.
fn forbid_unsetting_attributes_class(had_class: bool, new: &Value, detail: &str, errors: &mut FieldErrors) {
    errors.require(!had_class || text(new, ATTRIBUTES_CLASS).is_some(), || {
        FieldError::forbidden(&FieldPath::new("spec.volumeAttributesClassName"), detail)
    });
}

fn read_write_once_pod_is_exclusive(object: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let modes = list(object, "/spec/accessModes");
    errors.require(modes.len() <= 1 || modes.iter().all(|mode| mode != "ReadWriteOncePod"), || {
        let detail = "may not use ReadWriteOncePod with other access modes";
        FieldError::forbidden(&path.child("accessModes"), detail)
    });
}

/// Validates a PersistentVolumeClaim, beyond [`CLAIM_RULES`].
pub fn claim(claim: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    claim_spec(claim, &FieldPath::new("spec"), &mut errors);
    errors
}

/// Validates a claim that is embedded in another object.
pub fn claim_at(claim: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    rule::check_at(CLAIM_RULES, claim, path, errors);
    claim_spec(claim, &path.child("spec"), errors);
}

fn claim_spec(claim: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    read_write_once_pod_is_exclusive(claim, path, errors);
    let path = path.child("resources").key("storage");
    match text(claim, STORAGE_REQUEST).map(Quantity::parse) {
        None => errors.push(FieldError::required(&path, "")),
        Some(Ok(amount)) if amount.is_zero() => {
            errors.push(FieldError::invalid(&path, amount.to_string(), "must be greater than zero"));
        }
        Some(_) => {}
    }
}

/// Validates a claim update: the volume and storage class can be set once, and the size and attributes class can change
/// once the claim is bound.
pub fn claim_update(new: &Value, old: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let path = FieldPath::new("spec");
    let bound = text(old, "/status/phase") == Some("Bound");
    // A claim stored by an earlier release may have only one of `dataSource` and `dataSourceRef`.
    let defaulted_spec = |claim: &Value| {
        let mut claim = claim.clone();
        defaults::volume::data_sources(&mut claim);
        spec(&claim)
    };
    let (mut immutable_fields, before) = (defaulted_spec(new), defaulted_spec(old));
    if text(old, "/spec/volumeName").is_none() {
        restore_field(&mut immutable_fields, &before, "volumeName");
    }
    if !before.contains_key("storageClassName") {
        restore_field(&mut immutable_fields, &before, "storageClassName");
    }
    if bound {
        restore_field(&mut immutable_fields, &before, "resources");
        restore_field(&mut immutable_fields, &before, "volumeAttributesClassName");
    }
    errors.require(immutable_fields == before, || {
        let detail =
            "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims";
        FieldError::forbidden(&path, detail)
    });
    let had_class = text(old, "/status/currentVolumeAttributesClassName").is_some();
    let detail = "update to nil is forbidden when status.currentVolumeAttributesClassName is not nil";
    forbid_unsetting_attributes_class(had_class, new, detail, &mut errors);
    // A volume never shrinks, but the request can be lowered while it stays above the current capacity.
    let size = |claim: &Value, at: &str| Quantity::parse(text(claim, at)?).ok();
    let (after, before) = (size(new, STORAGE_REQUEST), size(old, STORAGE_REQUEST));
    let shrinks = after.is_some() && after < before && after <= size(old, "/status/capacity/storage");
    errors.require(!shrinks, || {
        let path = path.child("resources").child("requests").child("storage");
        FieldError::forbidden(&path, "field can not be less than status.capacity")
    });
    errors
}

fn restore_field(fields: &mut Map<String, Value>, before: &Map<String, Value>, field: &str) {
    match before.get(field) {
        Some(value) => drop(fields.insert(field.to_owned(), value.clone())),
        None => drop(fields.remove(field)),
    }
}

/// Validates a StorageClass, beyond the field rules in the kind table.
pub fn storage_class(class: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let provisioner = text(class, "/provisioner").unwrap_or_default();
    if !provisioner.is_empty() {
        named(&mut errors, &FieldPath::new("provisioner"), &provisioner.to_ascii_lowercase(), names::qualified_name);
    }
    parameters(class, &mut errors);
    errors
}

/// Validates a VolumeAttributesClass, beyond the field rules in the kind table.
pub fn volume_attributes_class(class: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let is_empty = entries(class, "/parameters").next().is_none();
    errors.require(!is_empty, || {
        FieldError::required(&FieldPath::new("parameters"), "must contain at least one key/value pair")
    });
    parameters(class, &mut errors);
    errors
}

fn parameters(class: &Value, errors: &mut FieldErrors) {
    let path = FieldPath::new("parameters");
    let count = entries(class, "/parameters").count();
    errors.require(count <= MAX_PARAMETERS, || FieldError::too_many(&path, count, MAX_PARAMETERS));
    let bytes = |(key, value): (&String, &Value)| key.len() + value.as_str().map_or(0, str::len);
    let total: usize = entries(class, "/parameters").map(bytes).sum();
    errors.require(total <= MAX_PARAMETER_BYTES, || FieldError::too_long(&path, MAX_PARAMETER_BYTES));
    let has_empty_key = entries(class, "/parameters").any(|(key, _)| key.is_empty());
    errors.require(!has_empty_key, || FieldError::invalid(&path, "", "field can not be empty."));
}

/// Validates a CSIDriver, beyond the field rules in the kind table.
pub fn driver(driver: &Value) -> FieldErrors {
    const MAX_NAME_LEN: usize = 63;
    let mut errors = FieldErrors::new();
    let name = text(driver, "/metadata/name").unwrap_or_default();
    errors.require(name.len() <= MAX_NAME_LEN, || FieldError::too_long(&FieldPath::new("metadata.name"), MAX_NAME_LEN));
    let mut audiences = Unique::default();
    for (index, request) in list(driver, "/spec/tokenRequests").iter().enumerate() {
        let path = FieldPath::new("spec.tokenRequests").index(index).child("audience");
        audiences.add(&mut errors, &path, text(request, "/audience").unwrap_or_default());
    }
    errors
}

/// Validates a CSINode, beyond the field rules in the kind table: each driver may be listed only once.
pub fn csi_node(node: &Value) -> FieldErrors {
    const MAX_NODE_ID_LEN: usize = 256;
    let mut errors = FieldErrors::new();
    let mut names = Unique::default();
    for (index, driver) in list(node, "/spec/drivers").iter().enumerate() {
        let path = FieldPath::new("spec.drivers").index(index);
        names.add(&mut errors, &path.child("name"), text(driver, "/name").unwrap_or_default());
        let id = text(driver, "/nodeID").unwrap_or_default();
        errors.require(id.len() <= MAX_NODE_ID_LEN, || FieldError::too_long(&path.child("nodeID"), MAX_NODE_ID_LEN));
    }
    errors
}

/// Validates a CSINode update. Drivers can be added and removed, but of an existing driver only the volume limit can
/// change.
pub fn csi_node_update(new: &Value, old: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    for (index, driver) in list(new, "/spec/drivers").iter().enumerate() {
        let before = list(old, "/spec/drivers").iter().find(|before| before.get("name") == driver.get("name"));
        let same = |before: &Value| ["nodeID", "topologyKeys"].iter().all(|key| before.get(*key) == driver.get(*key));
        errors.require(before.is_none_or(same), || {
            FieldError::immutable(&FieldPath::new("spec.drivers").index(index), driver.clone())
        });
    }
    errors
}
