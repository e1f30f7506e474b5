//! FlexVolume drivers: locates the executable, builds its options and parses its output.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::core::v1::FlexVolumeSource;
use serde::Deserialize;
use serde_json::Value;

use super::{is_read_only, source};
use crate::storage::csi::request::DriverVolume;
use crate::storage::volumes::is_plain_name;

/// The prefix of pod information keys for CSI drivers. FlexVolume drivers use `kubernetes.io/` instead.
const CSI_KEY_PREFIX: &str = "csi.storage.k8s.io/";

/// Returns the path of the driver executable for a volume handle, or `None` if the name would escape the plugin
/// directory.
pub fn executable(plugin_dir: &Path, handle: &str) -> Option<PathBuf> {
    let (driver, _) = handle.rsplit_once(':')?;
    let directory = driver.replace('/', "~");
    let name = driver.rsplit('/').next()?;
    (is_plain_name(&directory) && is_plain_name(name)).then(|| plugin_dir.join(&directory).join(name))
}

/// Returns the JSON options that describe the volume and its pod. Secret values are base64-encoded, as drivers expect.
pub fn options(volume: &DriverVolume) -> String {
    let source: FlexVolumeSource = source(volume);
    let builtin = [
        ("fsType", Some(volume.fs_type.clone())),
        ("readwrite", Some(if is_read_only(volume) { "ro" } else { "rw" }.to_owned())),
        ("pvOrVolumeName", Some(volume.name.clone())),
        ("fsGroup", volume.group.map(|group| group.to_string())),
    ];
    let builtin = builtin.into_iter().filter_map(|(key, value)| Some((format!("kubernetes.io/{key}"), value?)));
    let pod = volume.pod_context.0.iter().filter_map(|(key, value)| Some((key.strip_prefix(CSI_KEY_PREFIX)?, value)));
    let pod = pod.map(|(key, value)| (format!("kubernetes.io/{key}"), value.clone()));
    let secrets = volume.publish_secrets.0.iter();
    let secrets = secrets.map(|(key, value)| (format!("kubernetes.io/secret/{key}"), STANDARD.encode(value)));
    // The user's options come first, so that they cannot override the pod's identity.
    let merged: BTreeMap<String, String> =
        source.options.into_iter().flatten().chain(builtin).chain(pod).chain(secrets).collect();
    Value::from_iter(merged).to_string()
}

/// The result of a driver call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallResult {
    Done(Capabilities),
    /// The driver leaves this operation to the node.
    Unsupported,
    /// The call failed with this message.
    Failed(String),
}

/// The capabilities that a driver reports. Each defaults to true.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(default, rename_all = "camelCase")]
pub struct Capabilities {
    /// Whether volumes must be attached to the node first.
    pub attach: bool,
    /// Whether volumes support `fsGroup`.
    pub fs_group: bool,
}

impl Default for Capabilities {
    fn default() -> Capabilities {
        Capabilities { attach: true, fs_group: true }
    }
}

/// Parses a driver's output. Returns `None` if it is not a valid response.
pub fn parse_output(output: &[u8]) -> Option<CallResult> {
    #[derive(Deserialize)]
    struct DriverStatus {
        status: String,
        #[serde(default)]
        message: String,
        #[serde(default, alias = "Capabilities")]
        capabilities: Capabilities,
    }
    let DriverStatus { status, message, capabilities } = serde_json::from_slice(output).ok()?;
    Some(match status.as_str() {
        "Success" => CallResult::Done(capabilities),
        "Not supported" => CallResult::Unsupported,
        _ => CallResult::Failed(message),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_model::storage::builtin_drivers::SOURCE;

    use super::*;
    use crate::desired::redacted::RedactedMap;

    fn texts(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn options_include_volume_pod_and_secret() {
        let source = json!({"driver": "example.com/cifs", "readOnly": true,
            "options": {"share": "//nas/a", "kubernetes.io/pod.name": "spoofed"}});
        let pod = [("csi.storage.k8s.io/pod.name", "web"), ("csi.storage.k8s.io/pod.uid", "u1")];
        let volume = DriverVolume {
            name: "photos".to_owned(),
            context: texts(&[(SOURCE, &source.to_string())]),
            pod_context: RedactedMap(texts(&pod)),
            publish_secrets: RedactedMap(texts(&[("password", "ahoy")])),
            group: Some(7),
            ..DriverVolume::default()
        };
        let actual: Value = serde_json::from_str(&options(&volume)).unwrap();
        let expect = json!({
            "share": "//nas/a", "kubernetes.io/fsType": "", "kubernetes.io/readwrite": "ro",
            "kubernetes.io/pvOrVolumeName": "photos", "kubernetes.io/fsGroup": "7", "kubernetes.io/pod.name": "web",
            "kubernetes.io/pod.uid": "u1", "kubernetes.io/secret/password": "YWhveQ==",
        });
        assert_eq!(actual, expect);
    }

    #[test]
    fn executable_path_is_derived_from_the_driver_name() {
        let executable = |handle: &str| executable(Path::new("/exec"), handle);
        assert_eq!(executable("example.com/cifs:photos"), Some("/exec/example.com~cifs/cifs".into()));
        assert_eq!(executable("cifs:photos"), Some("/exec/cifs/cifs".into()));
        assert_eq!((executable("..:photos"), executable("a/..:photos"), executable("photos")), (None, None, None));
    }

    #[test]
    fn output_is_parsed_and_capabilities_default_to_true() {
        let check =
            |output: &str, expect: Option<CallResult>| assert_eq!(parse_output(output.as_bytes()), expect, "{output}");
        check(r#"{"status": "Success"}"#, Some(CallResult::Done(Capabilities { attach: true, fs_group: true })));
        let capabilities = Capabilities { attach: false, fs_group: true };
        check(r#"{"status": "Success", "capabilities": {"attach": false}}"#, Some(CallResult::Done(capabilities)));
        check(r#"{"status": "Not supported"}"#, Some(CallResult::Unsupported));
        check(r#"{"status": "Failure", "message": "no such share"}"#, Some(CallResult::Failed("no such share".into())));
        check("bash: jq: command not found", None);
    }
}
