//! Sends a list as protobuf.
//!
//! The envelope starts with the size of the whole list. So a first pass adds up the sizes of the objects, and a second
//! copies their shared encodings into chunks as they are sent.

use axum::response::Response;
use bytes::Bytes;
use http::StatusCode;
use xebec_kinds::{Kind, protobuf};

use super::negotiate::Part;
use super::respond;
use crate::registry::{Listing, Stored};

/// Minimum size of a response chunk.
const CHUNK_BYTES: usize = 32 * 1024;

/// Builds the response, or gives the objects back if one of them cannot be encoded.
pub(super) async fn respond(kind: &Kind, part: Part, listing: Listing) -> Result<Response, Vec<Stored>> {
    let Some(items_size) = items_size(part, &listing.items).await else { return Err(listing.items) };
    let metadata = protobuf::list_metadata(listing.revision, listing.continue_token.as_deref(), listing.remaining);
    let mut head = match part {
        Part::Whole => protobuf::list_head(&kind.api_version(), &kind.list_kind(), &metadata, items_size),
        Part::Metadata => protobuf::list_head("meta.k8s.io/v1", "PartialObjectMetadataList", &metadata, items_size),
    };
    let size = head.len() + items_size;
    let mut items = listing.items.into_iter();
    fill(&mut head, part, &mut items);
    if head.len() == size {
        return Ok(respond::protobuf(StatusCode::OK, head));
    }
    let rest = std::iter::from_fn(move || {
        let mut chunk = Vec::with_capacity(2 * CHUNK_BYTES);
        fill(&mut chunk, part, &mut items);
        (!chunk.is_empty()).then_some(chunk)
    });
    let chunks = std::iter::once(head).chain(rest).map(Bytes::from);
    Ok(respond::protobuf_of_size(futures::stream::iter(chunks), size as u64))
}

async fn items_size(part: Part, items: &[Stored]) -> Option<usize> {
    let mut size = 0;
    for stored in items {
        size += part.message(stored)?.list_item_size();
        tokio::task::coop::consume_budget().await;
    }
    Some(size)
}

fn fill(chunk: &mut Vec<u8>, part: Part, items: &mut impl Iterator<Item = Stored>) {
    while chunk.len() < CHUNK_BYTES {
        let Some(stored) = items.next() else { return };
        part.message(&stored).expect("the object has kept its encoding since the first pass").write_list_item(chunk);
    }
}
