//! Built-in drivers for in-tree volume types: iSCSI, Fibre Channel and FlexVolume. Masters and nodes treat these as
//! volumes of CSI drivers that are always installed, so attaching, mounting and releasing work the same way for all
//! volumes.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    CSIPersistentVolumeSource, CSIVolumeSource, LocalObjectReference, PersistentVolume, PersistentVolumeSpec,
    SecretReference, Volume,
};
use k8s_openapi::api::storage::v1::CSIDriverSpec;
use serde::Serialize;
use serde_json::Value;

use crate::value::{list, number, text};

/// The driver for Fibre Channel disks.
pub const FC: &str = "fc.xebec.dev";
/// The driver that calls FlexVolume executables.
pub const FLEX: &str = "flexvolume.xebec.dev";
/// The driver for iSCSI disks.
pub const ISCSI: &str = "iscsi.xebec.dev";
/// The volume attribute that holds the original in-tree source, as JSON.
pub const SOURCE: &str = "source";

/// Returns all built-in drivers with their CSIDriver specs.
pub fn all() -> impl Iterator<Item = (&'static str, CSIDriverSpec)> {
    [FC, FLEX, ISCSI].into_iter().filter_map(|driver| Some((driver, spec(driver)?)))
}

/// Returns the CSIDriver spec of a built-in driver, or `None` for any other driver.
pub fn spec(driver: &str) -> Option<CSIDriverSpec> {
    let is_flex = driver == FLEX;
    [FC, FLEX, ISCSI].contains(&driver).then(|| CSIDriverSpec {
        // Attaching a disk does nothing except ensure that only one node uses it at a time.
        attach_required: Some(!is_flex),
        fs_group_policy: Some("File".to_owned()),
        pod_info_on_mount: Some(is_flex),
        volume_lifecycle_modes: Some(["Persistent", "Ephemeral"].map(str::to_owned).into()),
        ..CSIDriverSpec::default()
    })
}

/// Returns the built-in driver for an inline pod volume, if any.
pub fn of_volume(volume: &Volume) -> Option<&'static str> {
    let sources = [(FC, volume.fc.is_some()), (FLEX, volume.flex_volume.is_some()), (ISCSI, volume.iscsi.is_some())];
    sources.into_iter().find(|(_, is_set)| *is_set).map(|(driver, _)| driver)
}

/// Translates an inline pod volume to a CSI source and a volume handle.
pub fn inline_csi_source(volume: &Volume) -> Option<(CSIVolumeSource, String)> {
    let source = [source(FC, &volume.fc), source(FLEX, &volume.flex_volume), source(ISCSI, &volume.iscsi)];
    let source = source.into_iter().flatten().next()?;
    let csi_source = CSIVolumeSource {
        driver: source.driver.to_owned(),
        fs_type: source.text("/fsType"),
        node_publish_secret_ref: source.text("/secretRef/name").map(|name| LocalObjectReference { name }),
        read_only: source.value["readOnly"].as_bool(),
        volume_attributes: Some(source.attributes()),
    };
    Some((csi_source, source.handle(&volume.name)))
}

/// Replaces the in-tree source of a PersistentVolume with the equivalent CSI source, if it has one.
pub fn translate(volume: &mut PersistentVolume) {
    let name = volume.metadata.name.clone().unwrap_or_default();
    let Some(spec) = &mut volume.spec else { return };
    if let Some(csi_source) = persistent_csi_source(&name, spec) {
        (spec.csi, spec.fc, spec.flex_volume, spec.iscsi) = (Some(csi_source), None, None, None);
    }
}

/// Returns the CSI source equivalent to a PersistentVolume's in-tree source, if it has one.
pub(super) fn persistent_csi_source(name: &str, spec: &PersistentVolumeSpec) -> Option<CSIPersistentVolumeSource> {
    let source = [source(FC, &spec.fc), source(FLEX, &spec.flex_volume), source(ISCSI, &spec.iscsi)];
    let source = source.into_iter().flatten().next()?;
    let claim_namespace = || spec.claim_ref.as_ref()?.namespace.clone();
    let secret = source.text("/secretRef/name").map(|secret| SecretReference {
        name: Some(secret),
        namespace: source.text("/secretRef/namespace").or_else(claim_namespace),
    });
    Some(CSIPersistentVolumeSource {
        driver: source.driver.to_owned(),
        volume_handle: source.handle(name),
        fs_type: source.text("/fsType"),
        node_publish_secret_ref: secret,
        read_only: source.value["readOnly"].as_bool(),
        volume_attributes: Some(source.attributes()),
        ..CSIPersistentVolumeSource::default()
    })
}

/// An in-tree volume source and its driver.
struct InTreeSource {
    driver: &'static str,
    value: Value,
}

fn source(driver: &'static str, field: &Option<impl Serialize>) -> Option<InTreeSource> {
    let value = serde_json::to_value(field.as_ref()?).ok()?;
    Some(InTreeSource { driver, value })
}

impl InTreeSource {
    fn text(&self, pointer: &str) -> Option<String> {
        text(&self.value, pointer).map(str::to_owned)
    }

    fn attributes(&self) -> BTreeMap<String, String> {
        BTreeMap::from([(SOURCE.to_owned(), self.value.to_string())])
    }

    /// Returns the volume handle, which is the same for every reference to the same disk. FlexVolume executables
    /// identify volumes by name.
    fn handle(&self, name: &str) -> String {
        let values_of = |field: &str| {
            let mut values: Vec<String> =
                list(&self.value, field).iter().filter_map(Value::as_str).map(str::to_lowercase).collect();
            values.sort();
            values.join(",")
        };
        let lun = || number(&self.value, "/lun").unwrap_or_default();
        match self.driver {
            FLEX => format!("{}:{name}", self.text("/driver").unwrap_or_default()),
            ISCSI => format!("{}/{}", self.text("/iqn").unwrap_or_default(), lun()),
            _ if list(&self.value, "/wwids").is_empty() => format!("{}/{}", values_of("/targetWWNs"), lun()),
            _ => values_of("/wwids"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn persistent(source: Value) -> PersistentVolume {
        let mut spec = source;
        spec["claimRef"] = json!({"namespace": "shop", "name": "data"});
        serde_json::from_value(json!({"metadata": {"name": "disk"}, "spec": spec})).unwrap()
    }

    #[test]
    fn inline_and_persistent_volumes_share_a_handle() {
        let check = |source: Value, driver: &str, handle: &str| {
            let mut volume = persistent(source.clone());
            translate(&mut volume);
            let spec = volume.spec.unwrap();
            assert!(spec.iscsi.is_none() && spec.fc.is_none() && spec.flex_volume.is_none());
            let csi = spec.csi.unwrap();
            assert_eq!((csi.driver.as_str(), csi.volume_handle.as_str()), (driver, handle));
            let mut inline = source;
            inline["name"] = json!("disk");
            let inline: Volume = serde_json::from_value(inline).unwrap();
            let (csi_source, inline_handle) = inline_csi_source(&inline).unwrap();
            assert_eq!(
                (of_volume(&inline), csi_source.driver.as_str(), inline_handle.as_str()),
                (Some(driver), driver, handle)
            );
        };
        let target = json!({"targetPortal": "192.0.2.1", "iqn": "iqn.2001-04.com.example:a", "lun": 2});
        check(json!({"iscsi": target}), ISCSI, "iqn.2001-04.com.example:a/2");
        check(json!({"fc": {"targetWWNs": ["50B", "50a"], "lun": 0}}), FC, "50a,50b/0");
        check(json!({"fc": {"wwids": ["3600"]}}), FC, "3600");
        check(json!({"flexVolume": {"driver": "example.com/cifs"}}), FLEX, "example.com/cifs:disk");
    }

    #[test]
    fn secret_namespace_defaults_to_claim_namespace() {
        let target = json!({"targetPortal": "192.0.2.1", "iqn": "iqn.a", "lun": 0, "secretRef": {"name": "chap"}});
        let mut volume = persistent(json!({"iscsi": target}));
        translate(&mut volume);
        let secret = volume.spec.unwrap().csi.unwrap().node_publish_secret_ref.unwrap();
        assert_eq!((secret.namespace.as_deref(), secret.name.as_deref()), (Some("shop"), Some("chap")));
    }

    #[test]
    fn other_volumes_are_not_translated() {
        let before = persistent(json!({"csi": {"driver": "d.example.com", "volumeHandle": "h"}}));
        let mut volume = before.clone();
        translate(&mut volume);
        assert_eq!(volume, before);
        assert_eq!((spec("d.example.com"), inline_csi_source(&Volume::default())), (None, None));
    }
}
