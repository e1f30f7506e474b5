//! Streams lists in chunks that fit into a gRPC message.

use bytes::Bytes;
use futures::{Stream, StreamExt};
use jiff::Timestamp;
use xebec_apiserver::registry::{Items, Listing, RequestContext, Stored};
use xebec_kinds::Kind;
use xebec_kinds::table::{self, IncludeObject};
use xebec_model::Status;
use xebec_proto::v1::{DeleteCollectionRequest, DeletedChunk, ListChunk, ListRequest, Representation};

use super::{ObjectsService, ResponseStream, convert};

/// Approximate size of the objects in a chunk. A message may be up to 4 MiB.
const CHUNK_BYTES: usize = 512 * 1024;

impl ObjectsService {
    pub(super) async fn list_chunks(
        &self,
        cx: &RequestContext,
        request: &ListRequest,
    ) -> Result<ResponseStream<ListChunk>, Status> {
        let scope = convert::scope(&self.current_kinds(), request.target.as_ref())?;
        let options = convert::list(scope.kind, request)?;
        let listing = self.registry.list_lazy(cx, &scope, &options).await?;
        let as_table = request.representation() == Representation::Table;
        let chunks = Chunks { kind: scope.kind, table: as_table.then(|| self.registry.now()), listing, sent: false };
        Ok(Box::pin(chunks.stream().map(Ok)))
    }

    /// Deletes the selected objects and streams them back.
    pub(super) async fn delete_collection_chunks(
        &self,
        cx: &RequestContext,
        request: &DeleteCollectionRequest,
    ) -> Result<ResponseStream<DeletedChunk>, Status> {
        let scope = convert::scope(&self.current_kinds(), request.target.as_ref())?;
        let (list, options) =
            (convert::delete_collection_options(scope.kind, request)?, convert::delete(&request.options_json)?);
        let deleted = self.registry.delete_collection(cx, &scope, &list, &options).await?;
        let items = deleted.shown.unwrap_or_default().into();
        let listing = Listing { items, revision: 0, continue_token: None, remaining: None };
        let chunks = Chunks { kind: scope.kind, table: None, listing, sent: false };
        let count = deleted.count as u64;
        Ok(Box::pin(chunks.stream().map(move |chunk| Ok(DeletedChunk { count, items: chunk.items }))))
    }
}

/// The remainder of a list, encoded in the requested representation. An empty list still yields one chunk.
struct Chunks {
    kind: &'static Kind,
    /// For Table output, the time from which ages are computed. `None` for plain objects.
    table: Option<Timestamp>,
    listing: Listing<Items>,
    sent: bool,
}

impl Chunks {
    fn stream(self) -> impl Stream<Item = ListChunk> + Send {
        futures::stream::unfold(self, |mut chunks| async { Some((chunks.next().await?, chunks)) })
    }

    async fn next(&mut self) -> Option<ListChunk> {
        let objects = self.take().await;
        if std::mem::replace(&mut self.sent, true) && objects.is_empty() {
            return None;
        }
        let items = encode(self.kind, self.table, &objects);
        let continue_token = self.listing.continue_token.clone().unwrap_or_default();
        Some(ListChunk { revision: self.listing.revision, continue_token, items })
    }

    /// Takes the objects of the next chunk. Empty at the end of the list.
    async fn take(&mut self) -> Vec<Stored> {
        let (mut objects, mut bytes) = (Vec::new(), 0);
        while bytes < CHUNK_BYTES {
            let Some(stored) = self.listing.items.next().await else { break };
            bytes += stored.object.bytes().len();
            objects.push(stored);
        }
        objects
    }
}

fn encode(kind: &Kind, table: Option<Timestamp>, objects: &[Stored]) -> Vec<Bytes> {
    match table {
        None => objects.iter().map(Stored::to_json).collect(),
        Some(now) => vec![rows(kind, objects, now)],
    }
}

/// Encodes objects as a Table.
pub(super) fn rows(kind: &Kind, objects: &[Stored], now: Timestamp) -> Bytes {
    let rows: Vec<_> = objects.iter().map(|stored| (&stored.object, stored.revision)).collect();
    Bytes::from(table::table(kind, &rows, IncludeObject::Metadata, now).to_string())
}
