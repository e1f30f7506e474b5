//! Table cells of volumes, claims and storage classes.

use jiff::Timestamp;
use serde_json::{Value, json};
use xebec_model::value::{list, text};

const DEFAULT_CLASS_POINTER: &str = "/metadata/annotations/storageclass.kubernetes.io~1is-default-class";

/// The abbreviated access modes, such as `RWO,RWX`.
pub fn access_modes(object: &Value, pointer: &str) -> Value {
    const SHORT: [(&str, &str); 4] =
        [("ReadWriteOnce", "RWO"), ("ReadOnlyMany", "ROX"), ("ReadWriteMany", "RWX"), ("ReadWriteOncePod", "RWOP")];
    let has = |mode: &str| list(object, pointer).iter().any(|found| found == mode);
    let modes: Vec<&str> = SHORT.iter().filter(|(mode, _)| has(mode)).map(|(_, short)| *short).collect();
    json!(modes.join(","))
}

/// The phase, or `Terminating` if the object is being deleted.
pub fn phase(object: &Value, _: Timestamp) -> Value {
    match text(object, "/metadata/deletionTimestamp") {
        Some(_) => json!("Terminating"),
        None => json!(text(object, "/status/phase").unwrap_or_default()),
    }
}

/// The `namespace/name` of the claim that a volume is bound to.
pub fn claim(volume: &Value) -> Value {
    let part = |field| text(volume, &format!("/spec/claimRef/{field}")).unwrap_or_default();
    match volume.pointer("/spec/claimRef") {
        Some(_) => json!(format!("{}/{}", part("namespace"), part("name"))),
        None => json!(""),
    }
}

/// The class of a volume or claim.
pub fn class(object: &Value) -> Value {
    const LEGACY_CLASS_POINTER: &str = "/metadata/annotations/volume.beta.kubernetes.io~1storage-class";
    json!(text(object, LEGACY_CLASS_POINTER).or_else(|| text(object, "/spec/storageClassName")).unwrap_or_default())
}

/// Returns `cell` for a bound claim, and an empty cell otherwise.
pub fn if_bound(claim: &Value, cell: fn(&Value) -> Value) -> Value {
    if text(claim, "/spec/volumeName").is_some() { cell(claim) } else { json!("") }
}

/// The name of a class, marked if it is the default.
pub fn name_of_class(class: &Value, _: Timestamp) -> Value {
    let name = text(class, "/metadata/name").unwrap_or_default();
    let is_default = text(class, DEFAULT_CLASS_POINTER) == Some("true");
    if is_default { json!(format!("{name} (default)")) } else { json!(name) }
}
