//! Implements the methods of the `Objects` gRPC service.

use std::sync::Arc;

use tonic::{Request, Response, Streaming};
use xebec_apiserver::registry::RequestContext;
use xebec_kinds::Catalogue;
use xebec_model::encoding::decode;
use xebec_model::{Status, Subresource};
use xebec_proto::v1::objects_server::Objects;
use xebec_proto::v1::{
    CreateRequest, DeleteCollectionRequest, DeleteRequest, DeleteResponse, DeletedChunk, ExecInput, ExecOutput,
    GetRequest, KindsRequest, KindsResponse, ListChunk, ListRequest, LogChunk, LogsRequest, Object, PatchRequest,
    PortForwardInput, PortForwardOutput, Representation, UpdateRequest, WatchEvent, WatchRequest, patch_request,
};
use xebec_proto::warnings;

use super::{ObjectsService, ResponseStream, audited_context, context, convert, list, to_grpc_status};

pub(super) type GrpcResult<T> = Result<Response<T>, tonic::Status>;

fn respond<T>(result: Result<T, Status>) -> GrpcResult<T> {
    result.map(Response::new).map_err(to_grpc_status)
}

/// Builds the response to a write, with its warnings in the metadata.
pub(super) fn respond_with_warnings<T>(cx: &RequestContext, result: Result<T, Status>) -> GrpcResult<T> {
    let mut response = respond(result)?;
    warnings::append(response.metadata_mut(), &cx.warnings.all());
    Ok(response)
}

#[tonic::async_trait]
impl Objects for ObjectsService {
    // The methods repeat these types: for each `Self::…`, rustc spends seconds proving that the service is `Sync`.
    type ListStream = ResponseStream<ListChunk>;
    type WatchStream = ResponseStream<WatchEvent>;
    type DeleteCollectionStream = ResponseStream<DeletedChunk>;
    type LogsStream = ResponseStream<LogChunk>;
    type ExecStream = ResponseStream<ExecOutput>;
    type AttachStream = ResponseStream<ExecOutput>;
    type PortForwardStream = ResponseStream<PortForwardOutput>;

    async fn kinds(&self, request: Request<KindsRequest>) -> GrpcResult<KindsResponse> {
        respond(context(&request).and_then(|cx| self.all_kinds(&cx)))
    }

    async fn get(&self, request: Request<GetRequest>) -> GrpcResult<Object> {
        let cx = audited_context(&request).map_err(to_grpc_status)?;
        respond(self.get_object(&cx, request.get_ref()).await)
    }

    async fn list(&self, request: Request<ListRequest>) -> GrpcResult<ResponseStream<ListChunk>> {
        let cx = audited_context(&request).map_err(to_grpc_status)?;
        respond(self.list_chunks(&cx, request.get_ref()).await)
    }

    async fn watch(&self, request: Request<WatchRequest>) -> GrpcResult<ResponseStream<WatchEvent>> {
        let cx = audited_context(&request).map_err(to_grpc_status)?;
        respond(self.watch_events(&cx, request.get_ref()).await)
    }

    async fn create(&self, request: Request<CreateRequest>) -> GrpcResult<Object> {
        let cx = audited_context(&request).map_err(to_grpc_status)?;
        respond_with_warnings(&cx, self.create_object(&cx, request.get_ref()).await)
    }

    async fn update(&self, request: Request<UpdateRequest>) -> GrpcResult<Object> {
        let cx = audited_context(&request).map_err(to_grpc_status)?;
        respond_with_warnings(&cx, self.update_object(&cx, request.get_ref()).await)
    }

    async fn patch(&self, request: Request<PatchRequest>) -> GrpcResult<Object> {
        let cx = audited_context(&request).map_err(to_grpc_status)?;
        respond_with_warnings(&cx, self.patch_object(&cx, request.get_ref()).await)
    }

    async fn delete(&self, request: Request<DeleteRequest>) -> GrpcResult<DeleteResponse> {
        let cx = audited_context(&request).map_err(to_grpc_status)?;
        respond_with_warnings(&cx, self.delete_object(&cx, request.get_ref()).await)
    }

    async fn delete_collection(
        &self,
        request: Request<DeleteCollectionRequest>,
    ) -> GrpcResult<ResponseStream<DeletedChunk>> {
        let cx = audited_context(&request).map_err(to_grpc_status)?;
        respond(self.delete_collection_chunks(&cx, request.get_ref()).await)
    }

    async fn logs(&self, request: Request<LogsRequest>) -> GrpcResult<ResponseStream<LogChunk>> {
        let cx = audited_context(&request).map_err(to_grpc_status)?;
        respond(self.log_chunks(&cx, request.get_ref()).await)
    }

    async fn exec(&self, request: Request<Streaming<ExecInput>>) -> GrpcResult<ResponseStream<ExecOutput>> {
        let cx = context(&request).map_err(to_grpc_status)?;
        respond(self.start_exec(&cx, Box::pin(request.into_inner())).await)
    }

    async fn attach(&self, request: Request<Streaming<ExecInput>>) -> GrpcResult<ResponseStream<ExecOutput>> {
        let cx = context(&request).map_err(to_grpc_status)?;
        respond(self.start_attach(&cx, Box::pin(request.into_inner())).await)
    }

    async fn port_forward(
        &self,
        request: Request<Streaming<PortForwardInput>>,
    ) -> GrpcResult<ResponseStream<PortForwardOutput>> {
        let cx = context(&request).map_err(to_grpc_status)?;
        respond(self.start_port_forward(&cx, Box::pin(request.into_inner())).await)
    }
}

impl ObjectsService {
    /// Returns the currently served kinds.
    pub(super) fn current_kinds(&self) -> Arc<Catalogue> {
        self.registry.cache().catalogue()
    }

    fn all_kinds(&self, cx: &RequestContext) -> Result<KindsResponse, Status> {
        self.registry.authorize_path(cx, "get", "/apis")?;
        let kinds = self.current_kinds().kinds().map(convert::kind_row).collect();
        Ok(KindsResponse { kinds, masters: self.masters.borrow().clone() })
    }

    async fn get_object(&self, cx: &RequestContext, request: &GetRequest) -> Result<Object, Status> {
        let target = convert::target(&self.current_kinds(), request.target.as_ref(), false)?;
        let freshness = convert::freshness(&request.resource_version)?;
        let stored = self.registry.get_fresh(cx, &target, freshness).await?;
        if request.representation() != Representation::Table {
            return Ok(convert::object(&stored));
        }
        let revision = stored.revision;
        Ok(Object { revision, json: list::rows(target.kind, &[stored], self.registry.now()) })
    }

    async fn create_object(&self, cx: &RequestContext, request: &CreateRequest) -> Result<Object, Status> {
        let target = convert::target(&self.current_kinds(), request.target.as_ref(), true)?;
        let options = convert::write(request.options.as_ref())?;
        let body = decode::json_or_yaml(&request.json)?;
        let stored = self.registry.create(cx, &target, body, &options).await?;
        // A caller that may bind or evict a pod is not necessarily allowed to read it.
        Ok(match target.subresource {
            Some(Subresource::Binding | Subresource::Eviction) => convert::success(target.kind, &stored),
            _ => convert::object(&stored),
        })
    }

    async fn update_object(&self, cx: &RequestContext, request: &UpdateRequest) -> Result<Object, Status> {
        let target = convert::target(&self.current_kinds(), request.target.as_ref(), false)?;
        let options = convert::write(request.options.as_ref())?;
        let body = decode::json_or_yaml(&request.json)?;
        self.registry.update(cx, &target, body, &options).await.map(|stored| convert::object(&stored))
    }

    async fn patch_object(&self, cx: &RequestContext, request: &PatchRequest) -> Result<Object, Status> {
        let target = convert::target(&self.current_kinds(), request.target.as_ref(), false)?;
        let options = convert::write(request.options.as_ref())?;
        if request.r#type() == patch_request::Type::Apply {
            let configuration = convert::configuration(request)?;
            let applied = self.registry.apply(cx, &target, &configuration, &options).await?;
            return Ok(convert::object(&applied.stored));
        }
        let patch = convert::patch(request)?;
        self.registry.patch(cx, &target, &patch, &options).await.map(|stored| convert::object(&stored))
    }

    async fn delete_object(&self, cx: &RequestContext, request: &DeleteRequest) -> Result<DeleteResponse, Status> {
        let target = convert::target(&self.current_kinds(), request.target.as_ref(), false)?;
        let options = convert::delete(&request.options_json)?;
        let deleted = self.registry.delete(cx, &target, &options).await?;
        Ok(DeleteResponse { json: deleted.response_body(target.kind) })
    }
}
