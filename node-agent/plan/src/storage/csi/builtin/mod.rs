//! Volume types that the node agent serves itself, without an external CSI driver
//! ([`xebec_model::storage::builtin_drivers`]).

pub mod disk;
pub mod flex;
pub mod iscsi;

use serde::de::DeserializeOwned;
use serde_json::Value;
use xebec_model::storage::builtin_drivers::SOURCE;

use super::request::DriverVolume;

/// Decodes the volume source from the pod's volume or the PersistentVolume.
fn source<T: Default + DeserializeOwned>(volume: &DriverVolume) -> T {
    let text = volume.context.get(SOURCE);
    text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// Whether the pod's mount or the volume source is read-only.
pub fn is_read_only(volume: &DriverVolume) -> bool {
    volume.read_only || source::<Value>(volume)["readOnly"] == true
}
