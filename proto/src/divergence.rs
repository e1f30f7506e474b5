//! Carries a [`Divergence`] in the metadata of a cluster status response.

use prost::Message;
use tonic::metadata::{MetadataMap, MetadataValue};

use crate::v1::Divergence;

const KEY: &str = "xebec-divergence-bin";

impl Divergence {
    pub fn write_to(&self, metadata: &mut MetadataMap) {
        metadata.insert_bin(KEY, MetadataValue::from_bytes(&self.encode_to_vec()));
    }

    /// Returns `None` if the responding master knows of no divergence.
    pub fn read_from(metadata: &MetadataMap) -> Option<Divergence> {
        Divergence::decode(metadata.get_bin(KEY)?.to_bytes().ok()?).ok()
    }
}
