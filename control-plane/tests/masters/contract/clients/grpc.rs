//! The gRPC client of the contract tests.

use bytes::Bytes;
use serde_json::{Value, json};
use tonic::Streaming;
use tonic::transport::Channel;
use xebec_control_plane::server::Master;
use xebec_proto::dial::dial;
use xebec_proto::v1::objects_client::ObjectsClient;
use xebec_proto::v1::{self, patch_request::Type};

use crate::contract::request::{ApiRequest, ApiResponse, Verb, substitute_namespace};
use crate::support::{TIMEOUT, admin, endpoint};

/// Allows responses above gRPC's default size limit.
const MAX_MESSAGE_BYTES: usize = 64 << 20;

#[derive(Clone)]
pub(crate) struct Grpc {
    client: ObjectsClient<Channel>,
}

impl Grpc {
    pub(crate) async fn new(master: &Master) -> Grpc {
        let channel = dial(&endpoint(master), admin(master), TIMEOUT).await.unwrap();
        Grpc { client: ObjectsClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES) }
    }

    /// Returns `None` if gRPC cannot express the request.
    pub(crate) async fn request(&self, request: &ApiRequest, namespace: &str) -> Option<ApiResponse> {
        if !request.query.iter().all(|(key, _)| supports_parameter(request.verb, key)) {
            return None;
        }
        let body =
            request.body.as_ref().map(|body| substitute_namespace(body, namespace).to_string()).unwrap_or_default();
        let mut client = self.client.clone();
        let (target, json) = (target(request, namespace), Bytes::from(body));
        let options = Some(options(request));
        let result = match request.verb {
            Verb::Get => {
                let resource_version = request.parameter("resourceVersion").to_owned();
                client.get(v1::GetRequest { target, representation: 0, resource_version }).await.map(object)
            }
            Verb::List => return Some(self.list(request, target).await),
            Verb::Create => client.create(v1::CreateRequest { target, json, options }).await.map(object),
            Verb::Update => client.update(v1::UpdateRequest { target, json, options }).await.map(object),
            Verb::Patch(content_type) => {
                let (r#type, force) = (patch_type(content_type)?.into(), request.parameter("force") == "true");
                client.patch(v1::PatchRequest { target, r#type, patch: json, options, force }).await.map(object)
            }
            Verb::Delete => {
                let result = client.delete(v1::DeleteRequest { target, options_json: delete_options(request) }).await;
                result.map(|deleted| parsed(&deleted.into_inner().json))
            }
            Verb::DeleteCollection => return Some(self.delete_collection(request, target).await),
        };
        Some(to_response(result))
    }

    async fn delete_collection(&self, api_request: &ApiRequest, target: Option<v1::Target>) -> ApiResponse {
        let request = v1::DeleteCollectionRequest {
            target,
            label_selector: api_request.parameter("labelSelector").to_owned(),
            field_selector: api_request.parameter("fieldSelector").to_owned(),
            options_json: delete_options(api_request),
        };
        let deleted = async {
            let mut chunks = self.client.clone().delete_collection(request).await?.into_inner();
            let (mut items, mut count) = (Vec::new(), 0);
            while let Some(chunk) = chunks.message().await? {
                items.extend(chunk.items.iter().map(|item| parsed(item)));
                count = chunk.count;
            }
            assert_eq!(items.len() as u64, count, "a small collection must return every deleted item");
            Ok(json!({ "items": items }))
        };
        to_response(deleted.await)
    }

    /// Watches the objects that the list request selects.
    pub(super) async fn watch(&self, list: &ApiRequest, namespace: &str) -> Streaming<v1::WatchEvent> {
        let request = v1::WatchRequest {
            target: target(list, namespace),
            label_selector: list.parameter("labelSelector").to_owned(),
            field_selector: list.parameter("fieldSelector").to_owned(),
            resource_version: list.parameter("resourceVersion").to_owned(),
            allow_bookmarks: list.parameter("allowWatchBookmarks") == "true",
            send_initial_events: list.parameter("sendInitialEvents") == "true",
            representation: 0,
            timeout_seconds: list.parameter("timeoutSeconds").parse().unwrap_or_default(),
        };
        self.client.clone().watch(request).await.unwrap().into_inner()
    }

    async fn list(&self, api_request: &ApiRequest, target: Option<v1::Target>) -> ApiResponse {
        let request = v1::ListRequest {
            target,
            label_selector: api_request.parameter("labelSelector").to_owned(),
            field_selector: api_request.parameter("fieldSelector").to_owned(),
            limit: api_request.parameter("limit").parse().unwrap_or_default(),
            continue_token: api_request.parameter("continue").to_owned(),
            resource_version: api_request.parameter("resourceVersion").to_owned(),
            representation: 0,
        };
        to_response(collect(self.client.clone().list(request).await).await)
    }
}

/// Collects the chunks into the REST representation of a list.
async fn collect(
    result: Result<tonic::Response<tonic::Streaming<v1::ListChunk>>, tonic::Status>,
) -> Result<Value, tonic::Status> {
    let mut chunks = result?.into_inner();
    let mut items: Vec<Value> = Vec::new();
    let mut metadata = json!({});
    while let Some(chunk) = chunks.message().await? {
        metadata["resourceVersion"] = json!(chunk.revision.to_string());
        if !chunk.continue_token.is_empty() {
            metadata["continue"] = json!(chunk.continue_token);
        }
        items.extend(chunk.items.iter().map(|item| parsed(item)));
    }
    Ok(json!({"metadata": metadata, "items": items}))
}

/// Converts an event to its REST representation.
pub(super) fn event(event: &v1::WatchEvent) -> Value {
    json!({"type": event.r#type().as_str_name(), "object": parsed(&event.object.as_ref().unwrap().json)})
}

fn supports_parameter(verb: Verb, key: &str) -> bool {
    let supported: &[&str] = match verb {
        Verb::List => &["labelSelector", "fieldSelector", "limit", "continue", "resourceVersion"],
        Verb::Create | Verb::Update => &["dryRun", "fieldManager", "fieldValidation"],
        Verb::Patch(_) => &["dryRun", "fieldManager", "fieldValidation", "force"],
        Verb::Delete => &["dryRun", "propagationPolicy"],
        Verb::DeleteCollection => &["labelSelector", "fieldSelector", "dryRun", "propagationPolicy"],
        Verb::Get => &["resourceVersion"],
    };
    supported.contains(&key)
}

/// Merges the delete options that REST takes from the body and the query into one JSON document.
fn delete_options(request: &ApiRequest) -> Bytes {
    if request.body.is_none() && request.query.is_empty() {
        return Bytes::new();
    }
    let mut options = request.body.clone().unwrap_or_else(|| json!({}));
    if !request.parameter("dryRun").is_empty() {
        options["dryRun"] = json!([request.parameter("dryRun")]);
    }
    if !request.parameter("propagationPolicy").is_empty() {
        options["propagationPolicy"] = json!(request.parameter("propagationPolicy"));
    }
    Bytes::from(options.to_string())
}

fn target(request: &ApiRequest, namespace: &str) -> Option<v1::Target> {
    let namespace = if request.resource.namespaced { request.namespace.unwrap_or(namespace) } else { "" };
    Some(v1::Target {
        group: request.resource.group.to_owned(),
        version: request.resource.version.to_owned(),
        resource: request.resource.plural.to_owned(),
        namespace: namespace.to_owned(),
        name: request.name.clone(),
        subresource: request.subresource.to_owned(),
    })
}

fn options(request: &ApiRequest) -> v1::WriteOptions {
    v1::WriteOptions {
        dry_run: request.parameter("dryRun") == "All",
        field_manager: request.parameter("fieldManager").to_owned(),
        // REST defaults to Warn, whereas gRPC rejects unknown fields by default.
        field_validation: match request.parameter("fieldValidation") {
            "" => "Warn".to_owned(),
            mode => mode.to_owned(),
        },
    }
}

fn patch_type(content_type: &str) -> Option<Type> {
    match content_type {
        "application/json-patch+json" => Some(Type::Json),
        "application/merge-patch+json" => Some(Type::Merge),
        "application/strategic-merge-patch+json" => Some(Type::Strategic),
        "application/apply-patch+yaml" => Some(Type::Apply),
        _ => None,
    }
}

fn parsed(json: &[u8]) -> Value {
    serde_json::from_slice(json).unwrap()
}

fn object(object: tonic::Response<v1::Object>) -> Value {
    parsed(&object.into_inner().json)
}

fn to_response(result: Result<Value, tonic::Status>) -> ApiResponse {
    match result {
        Ok(body) => ApiResponse { code: 200, body },
        Err(status) => {
            let json = xebec_proto::status::details_json(&status).map(parsed);
            let body = json.unwrap_or_else(|| json!({"message": status.message()}));
            let code = body["code"].as_u64().and_then(|code| u16::try_from(code).ok());
            ApiResponse { code: code.unwrap_or(500), body }
        }
    }
}
