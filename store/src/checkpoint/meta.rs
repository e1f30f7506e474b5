//! Checkpoint metadata: everything about the stored state except the key versions.
//!
//! ```text
//! "XBCP" | version u8 | three parts, each a length u32 LE and bytes:
//!     JSON of the applied log ID and membership, state header (protobuf), names of buried versions
//! ```
//!
//! A version is *buried* if the version that replaced it was compacted too, so that the remaining versions do not
//! reveal that it is obsolete.

use std::collections::BTreeMap;
use std::io;

use bytes::{Buf, Bytes};
use serde::{Deserialize, Serialize};
use xebec_kv::{Header, Revision, wire};

use super::block::{VersionName, split_name};
use crate::disk::corruption::too_new;
use crate::protocol::codec::{decode_json, encode_json, invalid};
use crate::protocol::types::{LogId, StoredMembership};
use crate::state::StateImage;

const MAGIC: &[u8] = b"XBCP";
const VERSION: u8 = 2;

/// The state without its key versions.
pub(super) struct Meta {
    pub(super) applied: Option<LogId>,
    pub(super) membership: StoredMembership,
    pub(super) header: Header,
    /// The newest buried revision of each key that has any.
    pub(super) buried: BTreeMap<Bytes, Revision>,
}

/// The JSON part of the metadata.
#[derive(Serialize, Deserialize)]
struct AppliedMeta {
    applied: Option<LogId>,
    membership: StoredMembership,
}

/// Encodes a state's metadata and the names of the buried versions that are still in the database.
pub(super) fn encode(image: &StateImage, buried: &[VersionName]) -> io::Result<Vec<u8>> {
    let applied_meta = encode_json(&AppliedMeta { applied: image.applied, membership: image.membership.clone() })?;
    let header = wire::encode_header(&image.state.header());
    let mut bytes = [MAGIC, &[VERSION]].concat();
    for part in [&applied_meta[..], &header, &buried.concat()] {
        bytes.extend_from_slice(&(part.len() as u32).to_le_bytes());
        bytes.extend_from_slice(part);
    }
    Ok(bytes)
}

impl Meta {
    pub(super) fn decode(bytes: Bytes) -> io::Result<Meta> {
        let truncated = || invalid("the checkpoint metadata is truncated");
        let (&version, rest) = bytes.strip_prefix(MAGIC).and_then(<[u8]>::split_first).ok_or_else(truncated)?;
        if version > VERSION {
            return Err(too_new("a checkpoint", version.into(), VERSION.into()));
        }
        if version < VERSION {
            return Err(invalid("the checkpoint was written by an older release"));
        }
        let mut rest = bytes.slice_ref(rest);
        let mut part = || {
            let length = rest.try_get_u32_le().map_err(invalid)? as usize;
            if length > rest.len() { Err(truncated()) } else { Ok(rest.split_to(length)) }
        };
        let (applied_meta, header, mut names) = (part()?, part()?, part()?);
        let mut buried = BTreeMap::new();
        while !names.is_empty() {
            let (key, revision) = split_name(&mut names)?;
            buried.insert(key, revision);
        }
        let AppliedMeta { applied, membership } = decode_json(&applied_meta)?;
        Ok(Meta { applied, membership, header: wire::decode_header(&header).map_err(invalid)?, buried })
    }
}

/// Returns metadata as a newer release would write it.
#[cfg(test)]
pub(super) fn from_newer_release() -> Vec<u8> {
    [MAGIC, &[VERSION + 1], b"whatever"].concat()
}
