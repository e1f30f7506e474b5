//! Chooses the decoder of an object's kind-specific info by its `apiVersion` and `kind`.

use std::fmt;
use std::sync::Arc;

use serde::Deserialize;
use serde::de::{DeserializeOwned, Deserializer, IgnoredAny, MapAccess, Visitor};

use crate::devices::device_claim::DeviceClaimInfo;
use crate::meta::{DecodedObject, Meta};
use crate::networking::endpoint_slice::SliceInfo;
use crate::networking::service::ServiceInfo;
use crate::node::NodeInfo;
use crate::pod::PodInfo;
use crate::storage::{AttachmentInfo, ClaimInfo, VolumeInfo};

/// The only kind in this API version is EndpointSlice.
const DISCOVERY_V1: &str = "discovery.k8s.io/v1";

/// Decodes metadata and kind-specific info in one pass. Returns `None` if the bytes are not valid for their kind.
pub(super) type InfoDecoder = fn(&[u8]) -> Option<(Meta, KindInfo)>;

/// The kind-specific fields that are needed on every change. The controllers and the scheduler retain volume and claim
/// info, so those are reference-counted.
#[derive(Debug)]
pub(super) enum KindInfo {
    Pod(Box<PodInfo>),
    Node(Box<NodeInfo>),
    Service(Box<ServiceInfo>),
    Slice(Box<SliceInfo>),
    Volume(Arc<VolumeInfo>),
    Claim(Arc<ClaimInfo>),
    Attachment(Arc<AttachmentInfo>),
    DeviceClaim(Arc<DeviceClaimInfo>),
    /// The kind has no such info, or the object does not decode as its kind.
    None,
}

/// Returns the decoder for a kind, or `None` if the kind has no kind-specific info.
pub(super) fn decoder(api_version: &str, kind: &str) -> Option<InfoDecoder> {
    Some(match (api_version, kind) {
        ("v1", "Pod") => read_pod,
        ("v1", "Node") => read_node,
        ("v1", "Service") => read_service,
        ("v1", "PersistentVolume") => read_volume,
        ("v1", "PersistentVolumeClaim") => read_claim,
        (DISCOVERY_V1, "EndpointSlice") => read_slice,
        ("storage.k8s.io/v1", "VolumeAttachment") => read_attachment,
        ("resource.k8s.io/v1", "ResourceClaim") => read_device_claim,
        _ => return None,
    })
}

/// Decodes the metadata and the kind-specific info with one full pass over the bytes. Returns `None` if the bytes are
/// not valid for their kind, or lack one of `apiVersion`, `kind` and `metadata`.
pub(super) fn decode(bytes: &[u8]) -> Option<(Meta, KindInfo)> {
    let mut chosen = None;
    let mut json = serde_json::Deserializer::from_slice(bytes);
    let meta = json.deserialize_map(HeadVisitor { chosen: &mut chosen }).and_then(|meta| json.end().map(|()| meta));
    match chosen {
        // The visitor stopped in the middle of the object, which serde_json reports as an error.
        Some(read) => read(bytes),
        None => Some((meta.ok()??, KindInfo::None)),
    }
}

/// Reads the metadata of an object, but stops as soon as its type shows that there is a decoder for it.
struct HeadVisitor<'a> {
    chosen: &'a mut Option<InfoDecoder>,
}

#[derive(Deserialize)]
#[serde(field_identifier, rename_all = "camelCase")]
enum HeadKey {
    ApiVersion,
    Kind,
    Metadata,
    /// Any other top-level key.
    #[serde(other)]
    Other,
}

impl<'de> Visitor<'de> for HeadVisitor<'_> {
    type Value = Option<Meta>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let (mut api_version, mut kind, mut metadata) = (None::<&str>, None::<&str>, None);
        while let Some(key) = map.next_key()? {
            match key {
                HeadKey::ApiVersion => api_version = map.next_value()?,
                HeadKey::Kind => kind = map.next_value()?,
                HeadKey::Metadata => metadata = map.next_value()?,
                HeadKey::Other => map.next_value().map(|IgnoredAny| ())?,
            }
            *self.chosen = match (api_version, kind) {
                (Some(api_version), Some(kind)) => decoder(api_version, kind),
                // A slice's `kind` follows its endpoints. Its decoder checks the kind, so they are not scanned twice.
                (Some(DISCOVERY_V1), None) => Some(read_slice),
                _ => None,
            };
            if self.chosen.is_some() {
                return Ok(None);
            }
        }
        let head = api_version.zip(kind).zip(metadata);
        Ok(head.map(|((api_version, kind), metadata)| Meta::new(api_version.to_owned(), kind.to_owned(), metadata)))
    }
}

fn read_pod(bytes: &[u8]) -> Option<(Meta, KindInfo)> {
    let (meta, spec, status) = decode_parts(bytes)?;
    let info = PodInfo::new(&meta, spec, status);
    Some((meta, KindInfo::Pod(Box::new(info))))
}

fn read_node(bytes: &[u8]) -> Option<(Meta, KindInfo)> {
    let (meta, spec, status) = decode_parts(bytes)?;
    let info = NodeInfo::new(&meta, spec, status);
    Some((meta, KindInfo::Node(Box::new(info))))
}

fn read_service(bytes: &[u8]) -> Option<(Meta, KindInfo)> {
    let (meta, spec, status) = decode_parts(bytes)?;
    Some((meta, KindInfo::Service(Box::new(ServiceInfo::new(spec, status)?))))
}

fn read_slice(bytes: &[u8]) -> Option<(Meta, KindInfo)> {
    let (meta, info) = SliceInfo::read(bytes)?;
    Some((meta, KindInfo::Slice(Box::new(info))))
}

fn read_volume(bytes: &[u8]) -> Option<(Meta, KindInfo)> {
    let (meta, spec, status) = decode_parts(bytes)?;
    let info = VolumeInfo::new(&meta, spec, status);
    Some((meta, KindInfo::Volume(Arc::new(info))))
}

fn read_claim(bytes: &[u8]) -> Option<(Meta, KindInfo)> {
    let (meta, spec, status) = decode_parts(bytes)?;
    let info = ClaimInfo::new(&meta, spec, status);
    Some((meta, KindInfo::Claim(Arc::new(info))))
}

fn read_attachment(bytes: &[u8]) -> Option<(Meta, KindInfo)> {
    let (meta, spec, status) = decode_parts(bytes)?;
    Some((meta, KindInfo::Attachment(Arc::new(AttachmentInfo::new(spec, status)))))
}

fn read_device_claim(bytes: &[u8]) -> Option<(Meta, KindInfo)> {
    let (meta, spec, status) = decode_parts(bytes)?;
    Some((meta, KindInfo::DeviceClaim(Arc::new(DeviceClaimInfo::new(spec, status)))))
}

fn decode_parts<S: DeserializeOwned, T: DeserializeOwned>(bytes: &[u8]) -> Option<(Meta, Option<S>, Option<T>)> {
    Some(serde_json::from_slice::<DecodedObject<S, T>>(bytes).ok()?.parts())
}
