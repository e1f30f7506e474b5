//! The gRPC service `xebec.v1.History`.

use bytes::Bytes;
use jiff::Timestamp;
use serde_json::Value;
use tonic::{Request, Response};
use xebec_apiserver::registry::{Registry, RequestContext, Stored, Target};
use xebec_history::History;
use xebec_kinds::Kind;
use xebec_kinds::table::{self, IncludeObject};
use xebec_model::{Status, Subresource, value};
use xebec_proto::v1::read_at_request::Moment;
use xebec_proto::v1::{
    EraseHistoryRequest, EraseHistoryResponse, GetHistoryEntryRequest, HistoryEntry, JournalChunk, ListChunk,
    ListHistoryRequest, ListHistoryResponse, ReadAtRequest, Representation, RevisionRange, history_server,
};

use super::service::{GrpcResult, respond_with_warnings};
use super::{audited_context, convert, is_master, to_grpc_status};

/// The table columns of built-in kinds that do not depend on the status.
const SPEC_COLUMNS: [&str; 13] = [
    "Name",
    "Age",
    "Containers",
    "Images",
    "Selector",
    "Node",
    "Type",
    "Cluster-IP",
    "Port(s)",
    "Hosts",
    "Class",
    "Schedule",
    "Suspend",
];

pub(crate) struct HistoryService {
    pub(crate) history: History,
    pub(crate) registry: Registry,
}

#[tonic::async_trait]
impl history_server::History for HistoryService {
    async fn list_history(&self, request: Request<ListHistoryRequest>) -> GrpcResult<ListHistoryResponse> {
        let cx = audited_context(&request).map_err(to_grpc_status)?;
        respond_with_warnings(&cx, self.history.list(&cx, request.into_inner()).await)
    }

    async fn get_history_entry(&self, request: Request<GetHistoryEntryRequest>) -> GrpcResult<HistoryEntry> {
        let cx = audited_context(&request).map_err(to_grpc_status)?;
        respond_with_warnings(&cx, self.history.entry(&cx, request.get_ref().revision).await)
    }

    async fn read_at(&self, request: Request<ReadAtRequest>) -> GrpcResult<ListChunk> {
        let cx = audited_context(&request).map_err(to_grpc_status)?;
        respond_with_warnings(&cx, self.page(&cx, request.into_inner()).await)
    }

    async fn erase_history(&self, request: Request<EraseHistoryRequest>) -> GrpcResult<EraseHistoryResponse> {
        let cx = audited_context(&request).map_err(to_grpc_status)?;
        let target = convert::target(&self.registry.cache().catalogue(), request.get_ref().target.as_ref(), false);
        let erased = self.history.erase(&cx, &target.map_err(to_grpc_status)?).await;
        respond_with_warnings(&cx, erased.map(|()| EraseHistoryResponse {}))
    }

    async fn copy_journal(&self, request: Request<RevisionRange>) -> GrpcResult<JournalChunk> {
        if !is_master(&request) {
            return Err(tonic::Status::permission_denied("only masters may copy the journal"));
        }
        self.history.copy(request.into_inner()).await.map(Response::new).map_err(to_grpc_status)
    }
}

impl HistoryService {
    async fn page(&self, cx: &RequestContext, request: ReadAtRequest) -> Result<ListChunk, Status> {
        let moment = request.moment.ok_or_else(|| Status::bad_request("the request needs a revision or a time"))?;
        let list = request.list.unwrap_or_default();
        let target = list.target.clone().unwrap_or_default();
        if !list.resource_version.is_empty() || !target.subresource.is_empty() {
            return Err(Status::bad_request("resource_version and subresource cannot be used with the history"));
        }
        let kinds = self.registry.cache().catalogue();
        let target = if target.name.is_empty() {
            let scope = convert::scope(&kinds, Some(&target))?;
            Target::new(scope.kind, scope.namespace.as_deref(), "")
        } else {
            convert::target(&kinds, Some(&target), false)?
        };
        let listing = self.history.read_at(cx, &target, &convert::list(target.kind, &list)?, moment).await?;
        if listing.items.iter().any(|stored| lacks_status(target.kind, stored)) {
            cx.warnings.add("routine status is not recorded, so it is left out where it has changed since");
        }
        let now = match moment {
            Moment::TimeMs(time_ms) => Timestamp::from_millisecond(time_ms).unwrap_or_default(),
            Moment::Revision(_) => self.registry.now(),
        };
        let items = match list.representation() {
            Representation::Table => vec![rows(target.kind, &listing.items, now)],
            _ => listing.items.iter().map(Stored::to_json).collect(),
        };
        Ok(ListChunk { revision: listing.revision, continue_token: listing.continue_token.unwrap_or_default(), items })
    }
}

fn lacks_status(kind: &Kind, stored: &Stored) -> bool {
    stored.revision == 0 && (kind.has(Subresource::Status) || kind.custom.is_some())
}

/// A missing status would read as `0/3` ready, so the cells that may depend on it say that they are unknown.
fn rows(kind: &Kind, objects: &[Stored], now: Timestamp) -> Bytes {
    let versioned: Vec<_> = objects.iter().map(|stored| (&stored.object, stored.revision)).collect();
    let mut table = table::table(kind, &versioned, IncludeObject::Metadata, now);
    let is_known = |column: &Value| SPEC_COLUMNS.iter().any(|name| column["name"] == *name);
    let known: Vec<bool> = value::list(&table, "/columnDefinitions").iter().map(is_known).collect();
    for (row, _) in value::items(&mut table, "rows").zip(objects).filter(|(_, stored)| lacks_status(kind, stored)) {
        for (cell, _) in
            row["cells"].as_array_mut().into_iter().flatten().zip(&known).filter(|(_, is_known)| !**is_known)
        {
            *cell = "<unknown>".into();
        }
    }
    table.to_string().into()
}
