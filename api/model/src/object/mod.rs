//! The in-memory form of an object: its canonical JSON bytes and its parsed metadata.
//!
//! The bytes are compact JSON with sorted keys and without `metadata.resourceVersion`. The revision belongs to the
//! store's key, not its value, and is spliced in when the object is served. The store, the watch cache and all clients
//! share the same bytes, so lists and watches never re-encode an object.

mod info;

use std::fmt::Write;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::{Bytes, BytesMut};
use info::KindInfo;
use k8s_openapi::api::core::v1::Volume;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use thiserror::Error;

use crate::devices::device_claim::DeviceClaimInfo;
use crate::meta::{Head, Meta};
use crate::networking::endpoint_slice::SliceInfo;
use crate::networking::service::ServiceInfo;
use crate::node::NodeInfo;
use crate::pod::PodInfo;
use crate::status::Status;
use crate::storage::{AttachmentInfo, ClaimInfo, VolumeInfo};

/// Maximum length of `"resourceVersion":"…",`.
const MAX_RESOURCE_VERSION_BYTES: usize = 41;

/// The error for bytes that are not a valid object.
#[derive(Debug, Error)]
pub enum ObjectError {
    /// The bytes are not JSON, or do not match the requested type.
    #[error("decode the object")]
    Decode(#[source] serde_json::Error),
    /// The JSON has no top-level metadata, so Xebec did not write it.
    #[error("the object has no metadata")]
    NoMetadata,
    /// The object does not decode as its kind, so it has no kind-specific info.
    #[error("a field of the object has the wrong type")]
    NoFacts,
}

/// An object: canonical bytes and the data decoded from them. Cloning copies two pointers.
#[derive(Clone, Debug)]
pub struct Object {
    bytes: Bytes,
    decoded: Arc<Decoded>,
    /// The offset of the first member of `metadata`.
    metadata_offset: usize,
}

/// The data decoded from an object, shared by all its clones.
#[derive(Debug)]
struct Decoded {
    meta: Meta,
    /// Decoded on first use.
    info: OnceLock<KindInfo>,
    /// Encoded on first use. `None` if the object has no protobuf encoding.
    protobuf: OnceLock<Option<Box<[u8]>>>,
    decode_count: AtomicU32,
}

impl PartialEq for Object {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl Object {
    /// Builds the canonical form of a value. Drops `metadata.resourceVersion`.
    pub fn from_value(mut value: Value) -> Result<Self, Status> {
        let bad = |detail: &dyn std::fmt::Display| Status::bad_request(format!("the object is malformed: {detail}"));
        let metadata = crate::value::child(&mut value, "metadata").and_then(Value::as_object_mut);
        metadata.ok_or_else(|| bad(&"metadata is not an object"))?.remove("resourceVersion");
        let text = serde_json::to_string(&value).map_err(|e| bad(&e))?;
        let text = if has_revision_data(&value) { escape_like_go(text) } else { text };
        // Reading the metadata from the tree saves a pass over the bytes.
        let head = Head::deserialize(&value).map_err(ObjectError::Decode);
        let object = head.and_then(|head| Self::new(text.into(), head.into(), OnceLock::new()));
        object.map_err(|e| bad(&std::error::Error::source(&e).map_or_else(|| e.to_string(), ToString::to_string)))
    }

    /// Parses bytes returned by [`Object::bytes`].
    pub fn from_stored(bytes: Bytes) -> Result<Self, ObjectError> {
        let head: Head = serde_json::from_slice(&bytes).map_err(ObjectError::Decode)?;
        Self::new(bytes, head.into(), OnceLock::new())
    }

    /// Like [`Self::from_stored`], but also decodes the kind-specific info in the same pass.
    pub fn from_stored_with_info(bytes: Bytes) -> Result<Self, ObjectError> {
        match info::decode(&bytes) {
            Some((meta, info)) => Self::new(bytes, meta, OnceLock::from(info)),
            None => Self::from_stored(bytes),
        }
    }

    fn new(bytes: Bytes, meta: Meta, info: OnceLock<KindInfo>) -> Result<Self, ObjectError> {
        let metadata_offset = find_metadata(&bytes).ok_or(ObjectError::NoMetadata)?;
        let decoded = Decoded { meta, info, protobuf: OnceLock::new(), decode_count: AtomicU32::new(1) };
        Ok(Self { bytes, decoded: Arc::new(decoded), metadata_offset })
    }

    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    pub fn meta(&self) -> &Meta {
        &self.decoded.meta
    }

    /// Returns the pod info, decoded once for all clones. Returns `None` if the object is not a valid pod.
    pub fn pod(&self) -> Option<&PodInfo> {
        if let KindInfo::Pod(info) = self.info() { Some(info) } else { None }
    }

    /// Like [`Self::pod`], for a Node.
    pub fn node(&self) -> Option<&NodeInfo> {
        if let KindInfo::Node(info) = self.info() { Some(info) } else { None }
    }

    /// Like [`Self::pod`], for a Service.
    pub fn service(&self) -> Option<&ServiceInfo> {
        if let KindInfo::Service(info) = self.info() { Some(info) } else { None }
    }

    /// Like [`Self::pod`], for an EndpointSlice.
    pub fn endpoint_slice(&self) -> Option<&SliceInfo> {
        if let KindInfo::Slice(info) = self.info() { Some(info) } else { None }
    }

    /// Like [`Self::pod`], for a PersistentVolume.
    pub fn volume(&self) -> Option<&Arc<VolumeInfo>> {
        if let KindInfo::Volume(info) = self.info() { Some(info) } else { None }
    }

    /// Like [`Self::pod`], for a PersistentVolumeClaim.
    pub fn claim(&self) -> Option<&Arc<ClaimInfo>> {
        if let KindInfo::Claim(info) = self.info() { Some(info) } else { None }
    }

    /// Like [`Self::pod`], for a VolumeAttachment.
    pub fn attachment(&self) -> Option<&Arc<AttachmentInfo>> {
        if let KindInfo::Attachment(info) = self.info() { Some(info) } else { None }
    }

    /// Like [`Self::pod`], for a ResourceClaim.
    pub fn device_claim(&self) -> Option<&Arc<DeviceClaimInfo>> {
        if let KindInfo::DeviceClaim(info) = self.info() { Some(info) } else { None }
    }

    fn info(&self) -> &KindInfo {
        self.decoded.info.get_or_init(|| self.decode_info().unwrap_or(KindInfo::None))
    }

    fn decode_info(&self) -> Option<KindInfo> {
        let read = info::decoder(&self.meta().api_version, &self.meta().kind)?;
        self.decoded.decode_count.fetch_add(1, Ordering::Relaxed);
        read(&self.bytes).map(|(_, info)| info)
    }

    /// Returns how often the bytes were decoded, across all clones. Tests use it to check that a change is decoded only
    /// once.
    pub fn decode_count(&self) -> u32 {
        self.decoded.decode_count.load(Ordering::Relaxed)
    }

    /// Returns the protobuf encoding that all clones share. The first call computes it from the bytes with `encode`.
    pub fn protobuf_or_init(&self, encode: impl FnOnce(&[u8]) -> Option<Box<[u8]>>) -> Option<&[u8]> {
        let encode = || {
            self.decoded.decode_count.fetch_add(1, Ordering::Relaxed);
            encode(&self.bytes)
        };
        self.decoded.protobuf.get_or_init(encode).as_deref()
    }

    /// Returns the bytes of a top-level member, such as `spec`.
    pub fn member(&self, name: &str) -> Option<&[u8]> {
        find_member(&self.bytes, name)
    }

    /// Whether any volume of a pod satisfies `matches`. A pod that cannot be decoded may have any volume.
    pub fn has_volume(&self, matches: fn(&Volume) -> bool) -> bool {
        #[derive(Deserialize)]
        struct Spec {
            volumes: Option<Vec<Volume>>,
        }
        let Ok(pod) = self.decode::<SpecOf<Spec>>() else { return true };
        pod.spec.and_then(|spec| spec.volumes).iter().flatten().any(matches)
    }

    /// Decodes the object to a value, without `resourceVersion`.
    pub fn to_value(&self) -> Value {
        self.decoded.decode_count.fetch_add(1, Ordering::Relaxed);
        serde_json::from_slice(&self.bytes).expect("the bytes were parsed when the object was created")
    }

    /// Returns the bytes with `metadata.resourceVersion` set.
    pub fn with_revision(&self, revision: u64) -> Bytes {
        let mut out = BytesMut::with_capacity(self.bytes.len() + MAX_RESOURCE_VERSION_BYTES);
        self.write_with_revision(revision, &mut out);
        out.freeze()
    }

    /// Appends the bytes to `out` with `metadata.resourceVersion` set.
    pub fn write_with_revision(&self, revision: u64, out: &mut BytesMut) {
        let comma = if self.bytes.get(self.metadata_offset) == Some(&b'}') { "" } else { "," };
        out.extend_from_slice(&self.bytes[..self.metadata_offset]);
        write!(out, "\"resourceVersion\":\"{revision}\"{comma}").expect("writing to a growable buffer cannot fail");
        out.extend_from_slice(&self.bytes[self.metadata_offset..]);
    }

    /// Decodes the object to a type such as `k8s_openapi::api::core::v1::Pod`.
    pub fn decode<T: DeserializeOwned>(&self) -> Result<T, ObjectError> {
        self.decoded.decode_count.fetch_add(1, Ordering::Relaxed);
        serde_json::from_slice(&self.bytes).map_err(ObjectError::Decode)
    }
}

/// Decodes only the `spec` of an object. This works whatever the status contains, such as a condition without its
/// required timestamp.
#[derive(Debug, Deserialize)]
pub struct SpecOf<T> {
    pub spec: Option<T>,
}

/// Whether the object is a ControllerRevision with data.
fn has_revision_data(object: &Value) -> bool {
    object["apiVersion"] == "apps/v1" && object["kind"] == "ControllerRevision" && object.get("data").is_some()
}

/// Applies Go's additional JSON escapes. kubectl compares the data of a ControllerRevision byte by byte with its own
/// encoding.
fn escape_like_go(json: String) -> String {
    const ESCAPED: [(char, &str); 5] =
        [('&', r"\u0026"), ('<', r"\u003c"), ('>', r"\u003e"), ('\u{2028}', r"\u2028"), ('\u{2029}', r"\u2029")];
    ESCAPED.iter().fold(
        json,
        |json, (character, escaped)| {
            if json.contains(*character) { json.replace(*character, escaped) } else { json }
        },
    )
}

/// Returns the offset of the first member of the top-level `metadata`. The bytes must be valid compact JSON.
fn find_metadata(bytes: &[u8]) -> Option<usize> {
    const MEMBER: &[u8] = b"\"metadata\":{";
    let mut depth = 0_usize;
    let mut at = 0;
    while let Some(&byte) = bytes.get(at) {
        match byte {
            b'"' if depth == 1 && bytes[at..].starts_with(MEMBER) => return Some(at + MEMBER.len()),
            b'"' => at = end_of_string(bytes, at)?,
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.saturating_sub(1),
            _ => {}
        }
        at += 1;
    }
    None
}

/// Returns the value of a top-level member. The bytes must be valid compact JSON.
fn find_member<'a>(bytes: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let key = format!("\"{name}\":");
    let (mut depth, mut at, mut value) = (0_usize, 0, None);
    while let Some(&byte) = bytes.get(at) {
        match (byte, value) {
            (b',' | b'}', Some(value)) if depth == 1 => return bytes.get(value..at),
            (b'"', None) if depth == 1 && bytes[at..].starts_with(key.as_bytes()) => {
                at += key.len();
                value = Some(at);
                continue;
            }
            (b'"', _) => at = end_of_string(bytes, at)?,
            (b'{' | b'[', _) => depth += 1,
            (b'}' | b']', _) => depth = depth.saturating_sub(1),
            _ => {}
        }
        at += 1;
    }
    None
}

/// Returns the index of the quote that closes the string opened at `start`.
fn end_of_string(bytes: &[u8], start: usize) -> Option<usize> {
    let mut at = start + 1;
    loop {
        match bytes.get(at)? {
            b'\\' => at += 2,
            b'"' => return Some(at),
            _ => at += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::node::Readiness;

    fn pod() -> Value {
        json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "namespace": "shop", "labels": {"spec": "\\\"{"}},
            "spec": {"nodeName": "n1", "containers": [{"name": "main", "image": "shop", "args": ["}", "\"spec\":1"]}]},
            "status": {"phase": "Running"},
        })
    }

    #[test]
    fn pod_info_is_decoded_once_for_all_clones() {
        let bytes = Object::from_value(pod()).unwrap().bytes().clone();
        let object = Object::from_stored_with_info(bytes).unwrap();
        let another = object.clone();
        assert_eq!(object.pod().and_then(|pod| pod.node.as_deref()), Some("n1"));
        assert_eq!(another.pod(), object.pod());
        assert_eq!((object.decode_count(), another.decode_count()), (1, 1));
    }

    #[test]
    fn lazy_and_eager_decoding_agree() {
        let lazy = Object::from_value(pod()).unwrap();
        let eager = Object::from_stored_with_info(lazy.bytes().clone()).unwrap();
        assert_eq!(eager.meta(), lazy.meta());
        assert_eq!(eager.pod(), lazy.pod());
        assert_eq!(lazy.decode_count(), 2);
    }

    #[test]
    fn node_info_is_decoded_in_one_pass() {
        let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"},
            "spec": {"podCIDR": "10.42.0.0/24"}, "status": {"conditions": [{"type": "Ready", "status": "True"}]}});
        let lazy = Object::from_value(node).unwrap();
        let eager = Object::from_stored_with_info(lazy.bytes().clone()).unwrap();
        assert!(eager.node().is_some_and(|node| node.readiness == Readiness::Ready));
        assert_eq!((eager.node(), eager.pod()), (lazy.node(), None));
        assert_eq!(eager.decode_count(), 1);
    }

    #[test]
    fn volume_and_claim_info_is_decoded_in_one_pass() {
        let check = |version: &str, kind: &str, has_info: fn(&Object) -> bool| {
            let value =
                json!({"apiVersion": version, "kind": kind, "metadata": {"name": "a"}, "spec": {}, "status": {}});
            let bytes = Object::from_value(value).unwrap().bytes().clone();
            let object = Object::from_stored_with_info(bytes).unwrap();
            assert!(has_info(&object), "{kind}");
            assert_eq!((object.meta().kind.as_str(), object.decode_count()), (kind, 1));
        };
        check("v1", "PersistentVolume", |object| object.volume().is_some());
        check("v1", "PersistentVolumeClaim", |object| object.claim().is_some());
        check("storage.k8s.io/v1", "VolumeAttachment", |object| object.attachment().is_some());
        check("resource.k8s.io/v1", "ResourceClaim", |object| object.device_claim().is_some());
        check("example.com/v1", "PersistentVolume", |object| object.volume().is_none());
    }

    /// Returns the object with its info decoded lazily, and decoded eagerly.
    fn lazy_and_eager(value: Value) -> [Object; 2] {
        let lazy = Object::from_value(value).unwrap();
        let eager = Object::from_stored_with_info(lazy.bytes().clone()).unwrap();
        assert_eq!(eager.meta(), lazy.meta());
        [lazy, eager]
    }

    #[test]
    fn address_type_does_not_make_an_object_an_endpoint_slice() {
        let value = |version: &str, kind: &str| json!({"addressType": "IPv4", "apiVersion": version, "kind": kind, "metadata": {"name": "a"}});
        for (version, kind) in [("example.com/v1", "EndpointSlice"), ("discovery.k8s.io/v1", "Pool")] {
            for object in lazy_and_eager(value(version, kind)) {
                assert_eq!((object.endpoint_slice(), object.decode_count()), (None, 1), "{version} {kind}");
            }
        }
        for object in lazy_and_eager(value("v1", "Node")) {
            assert!(object.node().is_some() && object.endpoint_slice().is_none());
        }
        for object in lazy_and_eager(value("discovery.k8s.io/v1", "EndpointSlice")) {
            assert!(object.endpoint_slice().is_some());
        }
    }

    #[test]
    fn kind_is_recognized_after_a_key_that_sorts_before_api_version() {
        let mut value = pod();
        value["aardvark"] = json!({"apiVersion": "v1", "kind": "Node"});
        let [lazy, eager] = lazy_and_eager(value);
        assert_eq!(eager.pod().and_then(|pod| pod.node.as_deref()), Some("n1"));
        assert_eq!((lazy.pod(), eager.decode_count()), (eager.pod(), 1));

        let revision =
            json!({"aardvark": 1, "apiVersion": "apps/v1", "data": "<", "kind": "ControllerRevision", "metadata": {}});
        assert_eq!(Object::from_value(revision).unwrap().member("data"), Some(&br#""\u003c""#[..]));
    }

    #[test]
    fn malformed_pod_is_still_an_object() {
        let broken = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": 7});
        let bytes = Object::from_value(broken).unwrap().bytes().clone();
        let object = Object::from_stored_with_info(bytes).unwrap();
        assert_eq!((object.meta().name.as_str(), object.pod()), ("web", None));
    }

    #[test]
    fn controller_revision_data_uses_go_escapes() {
        let value = |version: &str| {
            let data = json!({"args": ["a<b && c>d", "\u{2028}"]});
            json!({"apiVersion": version, "data": data, "kind": "ControllerRevision", "metadata": {}})
        };
        let revision = Object::from_value(value("apps/v1")).unwrap();
        assert_eq!(revision.member("data"), Some(&br#"{"args":["a\u003cb \u0026\u0026 c\u003ed","\u2028"]}"#[..]));
        assert_eq!(revision.to_value(), value("apps/v1"));
        assert!(Object::from_value(value("v1")).unwrap().bytes().windows(2).any(|pair| pair == b"&&"));
    }

    #[test]
    fn member_lookup_ignores_lookalike_strings() {
        let object = Object::from_value(pod()).unwrap();
        let member = |name: &str| serde_json::from_slice::<Value>(object.member(name).unwrap()).unwrap();
        assert_eq!(member("spec"), pod()["spec"]);
        assert_eq!(member("status"), pod()["status"]);
        assert_eq!(object.member("data"), None);
    }

    #[test]
    fn decoded_data_stays_small() {
        let counts = 2 * size_of::<usize>();
        assert!(counts + size_of::<Decoded>() <= 384, "{} bytes for each object", counts + size_of::<Decoded>());
    }
}
