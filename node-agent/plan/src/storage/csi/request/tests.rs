//! Tests the requests to CSI drivers for the volumes of a pod.

use std::time::Duration;

use super::*;
use crate::desired::claimed_volume::Attachment;
use crate::desired::references::References;
use crate::desired::tokens::Tokens;
use crate::unix_millis::UnixMillis;

fn desired(volumes: Value, references: References) -> Desired {
    let spec = json!({"containers": [], "serviceAccountName": "till", "volumes": volumes,
        "securityContext": {"fsGroup": 4711}});
    let pod = json!({"metadata": {"name": "web", "namespace": "shop", "uid": "u1"}, "spec": spec});
    Desired { pod: serde_json::from_value(pod).unwrap(), removed: false, references }
}

fn claimed(csi: Value) -> ClaimedVolume {
    let spec = json!({"accessModes": ["ReadWriteMany"], "mountOptions": ["nfsvers=4.1"], "capacity": {"storage": "2Gi"},
        "csi": csi});
    let volume = json!({"metadata": {"name": "pvc-1"}, "spec": spec});
    ClaimedVolume { volume: serde_json::from_value(volume).unwrap(), ..ClaimedVolume::default() }
}

fn claim_volumes(names: &[&str]) -> Value {
    let volume = |(index, read_only): (usize, &&str)| {
        let claim = json!({"claimName": "data", "readOnly": *read_only == "ro"});
        json!({"name": format!("v{index}"), "persistentVolumeClaim": claim})
    };
    names.iter().enumerate().map(volume).collect()
}

fn driver_specs(spec: Value) -> CsiDriverSpecs {
    CsiDriverSpecs::from([("d.example.com".to_owned(), serde_json::from_value(spec).unwrap())])
}

fn error_message(volumes: Value, references: References, driver_specs: &CsiDriverSpecs) -> String {
    requests(&desired(volumes, references), driver_specs).unwrap_err().why.to_string()
}

#[test]
fn request_reflects_the_persistent_volume() {
    let mut references = References::default();
    let csi = json!({"driver": "d.example.com", "volumeHandle": "h", "fsType": "ext4",
        "volumeAttributes": {"server": "s"}, "nodeStageSecretRef": {"namespace": "kube-system", "name": "key"}});
    let mut volume = claimed(csi);
    let key = RedactedMap(BTreeMap::from([("k".to_owned(), "secret".to_owned())]));
    volume.secrets.insert(("kube-system".to_owned(), "key".to_owned()), key.clone());
    references.put_claimed("data", volume);
    let unattached = driver_specs(json!({"attachRequired": false}));
    let volumes = requests(&desired(claim_volumes(&["ro", "rw"]), references), &unattached).unwrap();
    let expect = DriverVolume {
        driver: "d.example.com".to_owned(),
        handle: "h".to_owned(),
        name: "pvc-1".to_owned(),
        fs_type: "ext4".to_owned(),
        mount_options: vec!["nfsvers=4.1".to_owned()],
        access_mode: "ReadWriteMany".to_owned(),
        context: BTreeMap::from([("server".to_owned(), "s".to_owned())]),
        stage_secrets: key,
        group: Some(4711),
        ..DriverVolume::default()
    };
    assert_eq!(volumes, [expect], "a claim used twice is one request, writable if either use is");
    assert!(!format!("{volumes:?}").contains("secret\""), "secrets must not appear in debug output");
}

#[test]
fn errors_name_the_missing_attachment_secret_or_mode() {
    let references_with = |csi: Value, change: &dyn Fn(&mut ClaimedVolume)| {
        let (mut references, mut volume) = (References::default(), claimed(csi));
        change(&mut volume);
        references.put_claimed("data", volume);
        references
    };
    let plain = || json!({"driver": "d.example.com", "volumeHandle": "h"});
    let unattached = "volume \"pvc-1\" is not attached to this node yet";
    let none = CsiDriverSpecs::new();
    assert_eq!(error_message(claim_volumes(&["rw"]), references_with(plain(), &|_| {}), &none), unattached);
    let attach = |volume: &mut ClaimedVolume| {
        let metadata = BTreeMap::from([("device".to_owned(), "/dev/sdb".to_owned())]);
        volume.attachment = Some(Attachment { attached: true, metadata, exhausted: false });
    };
    let exhaust = |volume: &mut ClaimedVolume| {
        volume.attachment = Some(Attachment { exhausted: true, ..Attachment::default() });
    };
    assert_eq!(
        error_message(claim_volumes(&["rw"]), references_with(plain(), &exhaust), &none),
        unattached,
        "a driver with a static volume limit keeps waiting for the attachment"
    );
    let dynamic_limit = driver_specs(json!({"nodeAllocatableUpdatePeriodSeconds": 10}));
    let limit = "Node has reached its volume attachment limit: driver d.example.com has no room for volume \"pvc-1\"";
    assert_eq!(error_message(claim_volumes(&["rw"]), references_with(plain(), &exhaust), &dynamic_limit), limit);
    let volumes = requests(&desired(claim_volumes(&["rw"]), references_with(plain(), &attach)), &none).unwrap();
    assert_eq!(volumes[0].attachment.as_ref().unwrap()["device"], "/dev/sdb");
    let mut secret = plain();
    secret["nodePublishSecretRef"] = json!({"namespace": "shop", "name": "key"});
    let missing = "secret \"shop/key\" not found, or its data is not text";
    assert_eq!(error_message(claim_volumes(&["rw"]), references_with(secret, &attach), &none), missing);
    let inline = json!([{"name": "v", "csi": {"driver": "d.example.com"}}]);
    let lifecycle = "volume mode \"Ephemeral\" not supported by driver d.example.com";
    assert_eq!(error_message(inline, References::default(), &none), lifecycle);
}

#[test]
fn duplicate_volume_handle_is_rejected() {
    let mut references = References::default();
    for (claim, name) in [("data", "pvc-1"), ("copy", "pvc-2")] {
        let mut volume = claimed(json!({"driver": "d.example.com", "volumeHandle": "h"}));
        volume.volume.metadata.name = Some(name.to_owned());
        references.put_claimed(claim, volume);
    }
    let claim_volume = |claim: &str| json!({"name": claim, "persistentVolumeClaim": {"claimName": claim}});
    let message = error_message(
        json!([claim_volume("data"), claim_volume("copy")]),
        references,
        &driver_specs(json!({"attachRequired": false})),
    );
    assert_eq!(message, "the pod has another volume with the name or the volumeHandle of \"pvc-2\"");
}

#[test]
fn file_system_is_expanded_when_the_claim_awaits_resize() {
    let unattached = driver_specs(json!({"attachRequired": false}));
    for is_waiting in [true, false] {
        let csi = json!({"driver": "d.example.com", "volumeHandle": "h"});
        let (mut references, volume) = (References::default(), ClaimedVolume { grows: is_waiting, ..claimed(csi) });
        references.put_claimed("data", volume);
        let desired = desired(claim_volumes(&["rw"]), references);
        let volumes = requests(&desired, &unattached).unwrap();
        let bytes = volumes[0].growth.as_ref().map(|growth| growth.bytes);
        assert_eq!((needs_expansion(&desired), bytes), (is_waiting, is_waiting.then_some(2 << 30)));
    }
}

#[test]
fn ephemeral_volume_includes_pod_info_and_tokens() {
    let driver = driver_specs(json!({"podInfoOnMount": true, "requiresRepublish": true, "fsGroupPolicy": "File",
        "volumeLifecycleModes": ["Ephemeral"], "tokenRequests": [{"audience": "vault"}]}));
    let inline = json!([{"name": "v", "csi": {"driver": "d.example.com", "readOnly": false}}]);
    let without = desired(inline.clone(), References::default());
    let keys = tokens(&without, &driver);
    assert_eq!(keys, BTreeSet::from([TokenKey::new("vault", None)]));
    let missing_token = "the service account token for driver d.example.com has not been issued yet";
    assert_eq!(error_message(inline.clone(), References::default(), &driver), missing_token);

    let mut held = Tokens::default();
    keys.into_iter().for_each(|key| held.put(key, "t".to_owned(), Duration::from_secs(60), UnixMillis(0)));
    let with = desired(inline, References::default().with_tokens(held));
    let [volume] = <[DriverVolume; 1]>::try_from(requests(&with, &driver).unwrap()).unwrap();
    assert!(volume.is_ephemeral && volume.is_given && volume.is_renewed);
    assert_eq!(volume.handle, format!("csi-{}", digest("u1v")));
    let field = |name: &str| volume.pod_context.0[&format!("csi.storage.k8s.io/{name}")].clone();
    assert_eq!([field("pod.name"), field("serviceAccount.name"), field("ephemeral")], ["web", "till", "true"]);
    let token: Value = serde_json::from_str(&field("serviceAccount.tokens")).unwrap();
    assert_eq!(token, json!({"vault": {"token": "t", "expirationTimestamp": "1970-01-01T00:01:00Z"}}));
}

#[test]
fn fs_group_follows_the_driver_policy() {
    let volume = |access_mode: &str, fs_type: &str| DriverVolume {
        access_mode: access_mode.to_owned(),
        fs_type: fs_type.to_owned(),
        ..DriverVolume::default()
    };
    let shared = volume("ReadWriteMany", "ext4");
    let single_writer = volume("ReadWriteOnce", "ext4");
    let by_policy =
        |volume: &DriverVolume| [None, Some("File"), Some("None")].map(|policy| may_apply_fs_group(volume, policy));
    assert_eq!(by_policy(&single_writer), [true, true, false]);
    assert_eq!(by_policy(&shared), [false, true, false]);
    assert_eq!(by_policy(&volume("ReadWriteOnce", "")), [false, true, false]);
    assert_eq!(by_policy(&DriverVolume { read_only: true, ..single_writer }), [false; 3]);
}

#[test]
fn iscsi_volume_is_requested_from_the_builtin_driver() {
    let builtin: CsiDriverSpecs = builtin_drivers::all().map(|(name, spec)| (name.to_owned(), spec)).collect();
    let target = json!({"targetPortal": "192.0.2.1", "iqn": "iqn.a", "lun": 1, "secretRef": {"name": "chap"}});
    let volumes = json!([{"name": "disk", "iscsi": target}]);
    let missing = "secret \"chap\" not found, or its data is not text";
    assert_eq!(error_message(volumes.clone(), References::default(), &builtin), missing);
    let mut references = References::default();
    references.put_secret("chap", &serde_json::from_value(json!({"stringData": {"k": "v"}})).unwrap());
    let found = requests(&desired(volumes, references), &builtin).unwrap();
    let field = |volume: &DriverVolume| (volume.handle.clone(), volume.is_ephemeral, volume.is_given);
    assert_eq!(found.iter().map(field).collect::<Vec<_>>(), [("iqn.a/1".to_owned(), false, true)]);

    let mut volume = claimed(json!(null));
    let spec = volume.volume.spec.as_mut().unwrap();
    spec.iscsi = serde_json::from_value(json!({"targetPortal": "192.0.2.1", "iqn": "iqn.a", "lun": 1})).unwrap();
    let mut references = References::default();
    references.put_claimed("data", volume.clone());
    let unattached = "volume \"pvc-1\" is not attached to this node yet";
    assert_eq!(error_message(claim_volumes(&["rw"]), references.clone(), &builtin), unattached);
    volume.attachment = Some(Attachment { attached: true, ..Attachment::default() });
    for (modes, read_only) in [(&["ReadOnlyMany"][..], true), (&["ReadOnlyMany", "ReadWriteOnce"], false)] {
        let spec = volume.volume.spec.as_mut().unwrap();
        spec.access_modes = Some(modes.iter().map(|mode| (*mode).to_owned()).collect());
        references.put_claimed("data", volume.clone());
        let found = requests(&desired(claim_volumes(&["rw"]), references.clone()), &builtin).unwrap();
        assert_eq!((found[0].handle.as_str(), found[0].read_only), ("iqn.a/1", read_only), "{modes:?}");
    }
}
