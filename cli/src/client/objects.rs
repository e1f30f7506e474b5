//! Convenience wrappers for the verbs of the object API: get, list, watch, create, update, patch and delete.

use anyhow::{Context, Result};
use bytes::Bytes;
use serde_json::Value;
use tokio_stream::StreamExt;
use xebec_proto::v1::{
    CreateRequest, DeleteRequest, GetRequest, Kind, ListRequest, PatchRequest, Representation, Target, UpdateRequest,
    WatchEvent, WatchRequest, WriteOptions, patch_request,
};

use super::Session;
use crate::args::{Filter, Validation};

/// The CLI's default field manager.
pub(crate) const FIELD_MANAGER: &str = "xebec";
/// Field manager for writes of a whole object, so that `apply` can distinguish them from partial changes.
pub(crate) const CREATE_FIELD_MANAGER: &str = "xebec-create";

/// The listed objects or tables, and the revision of the list.
pub(crate) struct ListResult {
    /// One JSON document each.
    pub(crate) items: Vec<Value>,
    /// The revision to start a watch from.
    pub(crate) revision: u64,
}

/// Parameters of a list or watch.
pub(crate) struct ListQuery<'a> {
    pub(crate) kind: &'a Kind,
    /// Restricts the result to the object with this name.
    pub(crate) name: Option<&'a str>,
    pub(crate) filter: &'a Filter,
    /// Whether to return objects or tables.
    pub(crate) representation: Representation,
}

/// Options of a server-side apply.
#[derive(Clone, Copy)]
pub(crate) struct Applier<'a> {
    /// The field manager.
    pub(crate) manager: &'a str,
    /// Takes ownership of conflicting fields.
    pub(crate) force: bool,
    /// Validates without persisting.
    pub(crate) dry_run: bool,
}

impl Session {
    /// Gets one object. If it does not exist, the error is a status with code NotFound.
    pub(crate) async fn get(&self, target: Target, representation: Representation) -> Result<Value> {
        if self.moment.is_some() {
            let message =
                ListRequest { target: Some(target), representation: representation.into(), ..Default::default() };
            return parse(self.read_past(message).await?.items.first().context("the master returned no object")?);
        }
        let resource_version = self.resource_version();
        let message = GetRequest { target: Some(target), representation: representation.into(), resource_version };
        let response = self.call_with_retry(message, |mut client, message| async move { client.get(message).await });
        parse(&response.await?.json)
    }

    /// Gets one object, or `None` if it does not exist.
    pub(crate) async fn find(&self, target: Target) -> Result<Option<Value>> {
        match self.get(target, Representation::Object).await {
            Ok(object) => Ok(Some(object)),
            Err(error) if has_code(&error, tonic::Code::NotFound) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Lists all matching objects, following pagination.
    pub(crate) async fn list(&self, query: &ListQuery<'_>) -> Result<ListResult> {
        let mut response = ListResult { items: Vec::new(), revision: 0 };
        let mut token = String::new();
        loop {
            token = self.list_page(query, token, &mut response).await?;
            if token.is_empty() {
                return Ok(response);
            }
        }
    }

    /// Calls `visit` for each matching object, holding only one page in memory.
    pub(crate) async fn for_each(
        &self,
        query: &ListQuery<'_>,
        mut visit: impl FnMut(Value) -> Result<()>,
    ) -> Result<()> {
        let mut token = String::new();
        loop {
            let mut page = ListResult { items: Vec::new(), revision: 0 };
            token = self.list_page(query, token, &mut page).await?;
            page.items.into_iter().try_for_each(&mut visit)?;
            if token.is_empty() {
                return Ok(());
            }
        }
    }

    /// Appends one page to `response` and returns the continue token.
    async fn list_page(&self, query: &ListQuery<'_>, token: String, response: &mut ListResult) -> Result<String> {
        let message = ListRequest {
            target: Some(self.scope(query)),
            label_selector: query.filter.selector.clone().unwrap_or_default(),
            field_selector: field_selector(query),
            limit: self.page_size,
            continue_token: token,
            resource_version: self.resource_version(),
            representation: query.representation.into(),
        };
        if self.moment.is_some() {
            let page = self.read_past(message).await?;
            response.items.extend(page.items.iter().map(parse).collect::<Result<Vec<_>>>()?);
            return Ok(page.continue_token);
        }
        let mut chunks =
            self.call_with_retry(message, |mut client, message| async move { client.list(message).await }).await?;
        let mut next = String::new();
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk?;
            response.revision = response.revision.max(chunk.revision);
            next = if chunk.continue_token.is_empty() { next } else { chunk.continue_token };
            response.items.extend(chunk.items.iter().map(parse).collect::<Result<Vec<_>>>()?);
        }
        Ok(next)
    }

    /// Watches for changes after `revision`, with no timeout.
    pub(crate) async fn watch(&self, query: &ListQuery<'_>, revision: u64) -> Result<tonic::Streaming<WatchEvent>> {
        let message = WatchRequest {
            target: Some(self.scope(query)),
            label_selector: query.filter.selector.clone().unwrap_or_default(),
            field_selector: field_selector(query),
            resource_version: revision.to_string(),
            representation: query.representation.into(),
            ..WatchRequest::default()
        };
        Ok(self.objects().watch(message).await?.into_inner())
    }

    /// Watches one object, starting with its current state.
    pub(crate) async fn watch_object(&self, target: &Target) -> Result<tonic::Streaming<WatchEvent>> {
        let message = WatchRequest {
            target: Some(Target { name: String::new(), ..target.clone() }),
            field_selector: format!("metadata.name={}", target.name),
            representation: Representation::Object.into(),
            ..WatchRequest::default()
        };
        Ok(self.objects().watch(message).await?.into_inner())
    }

    pub(crate) async fn create(&self, target: Target, object: &Value, dry_run: bool) -> Result<Value> {
        let message = CreateRequest {
            target: Some(target),
            json: encode(object)?,
            options: Some(self.whole_object_options(dry_run)),
        };
        let response = self.call_with_retry(message, |mut client, message| async move { client.create(message).await });
        parse(&response.await?.json)
    }

    /// Replaces the object or its subresource.
    pub(crate) async fn update(&self, target: Target, object: &Value, dry_run: bool) -> Result<Value> {
        let message = UpdateRequest {
            target: Some(target),
            json: encode(object)?,
            options: Some(self.whole_object_options(dry_run)),
        };
        let response = self.call_with_retry(message, |mut client, message| async move { client.update(message).await });
        parse(&response.await?.json)
    }

    /// Sends a JSON merge patch.
    pub(crate) async fn merge(&self, target: Target, patch: &Value, dry_run: bool) -> Result<Value> {
        self.patch(target, patch_request::Type::Merge, patch, dry_run).await
    }

    /// Applies a configuration with server-side apply.
    pub(crate) async fn apply(&self, target: Target, config: &Value, applier: &Applier<'_>) -> Result<Value> {
        let options = WriteOptions { field_manager: applier.manager.to_owned(), ..self.options(applier.dry_run) };
        let message = PatchRequest {
            target: Some(target),
            r#type: patch_request::Type::Apply.into(),
            patch: encode(config)?,
            options: Some(options),
            force: applier.force,
        };
        self.send_patch(message).await
    }

    /// Sends a patch of any type except apply.
    pub(crate) async fn patch(
        &self,
        target: Target,
        kind: patch_request::Type,
        patch: &Value,
        dry_run: bool,
    ) -> Result<Value> {
        self.send_patch(PatchRequest {
            target: Some(target),
            r#type: kind.into(),
            patch: encode(patch)?,
            options: Some(self.options(dry_run)),
            force: false,
        })
        .await
    }

    async fn send_patch(&self, message: PatchRequest) -> Result<Value> {
        let response = self.call_with_retry(message, |mut client, message| async move { client.patch(message).await });
        parse(&response.await?.json)
    }

    /// Returns the object if it is still terminating, or a Status if it has been deleted.
    pub(crate) async fn delete(&self, target: Target, options: &Value) -> Result<Value> {
        let message = DeleteRequest { target: Some(target), options_json: encode(options)? };
        let response = self.call_with_retry(message, |mut client, message| async move { client.delete(message).await });
        parse(&response.await?.json)
    }

    /// Returns the write options for requests that send a whole object.
    fn whole_object_options(&self, dry_run: bool) -> WriteOptions {
        let options = self.options(dry_run);
        match options.field_manager == FIELD_MANAGER {
            true => WriteOptions { field_manager: CREATE_FIELD_MANAGER.to_owned(), ..options },
            false => options,
        }
    }

    fn options(&self, dry_run: bool) -> WriteOptions {
        let field_manager = self.writing.field_manager.as_deref().unwrap_or(FIELD_MANAGER).to_owned();
        let field_validation = match self.writing.validate {
            Validation::Strict => "Strict",
            Validation::Warn => "Warn",
            Validation::Ignore => "Ignore",
        };
        WriteOptions { dry_run, field_manager, field_validation: field_validation.to_owned() }
    }

    fn scope(&self, query: &ListQuery<'_>) -> Target {
        let namespace = query.filter.all_namespaces.then_some("");
        self.target(query.kind, namespace, "")
    }
}

fn field_selector(query: &ListQuery<'_>) -> String {
    let name = query.name.map(|name| format!("metadata.name={name}"));
    [name, query.filter.field_selector.clone()].into_iter().flatten().collect::<Vec<_>>().join(",")
}

fn encode(value: &Value) -> Result<Bytes> {
    Ok(serde_json::to_vec(value).context("encode JSON")?.into())
}

fn parse(bytes: &Bytes) -> Result<Value> {
    serde_json::from_slice(bytes).context("the server's response is not JSON")
}

/// Whether `error` is an API status with this code.
pub(crate) fn has_code(error: &anyhow::Error, code: tonic::Code) -> bool {
    error.downcast_ref::<tonic::Status>().is_some_and(|status| status.code() == code)
}

/// Whether the request got no response or the masters are overloaded, so that a retry may succeed.
pub(crate) fn is_transient(error: &anyhow::Error) -> bool {
    use tonic::Code::{Cancelled, DeadlineExceeded, ResourceExhausted, Unavailable, Unknown};
    [Cancelled, DeadlineExceeded, ResourceExhausted, Unavailable, Unknown].into_iter().any(|code| has_code(error, code))
}
