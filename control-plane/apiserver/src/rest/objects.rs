//! Maps HTTP methods on collections and objects to the registry's verbs.

use axum::body::Body;
use axum::response::Response;
use http::header::USER_AGENT;
use http::{Method, StatusCode};
use serde_json::Value;
use xebec_kinds::kinds::BINDING;
use xebec_kinds::patch::PatchKind;
use xebec_kinds::{Kind, schema, table};
use xebec_model::encoding::decode::{self, Lenient};
use xebec_model::{Status, Subresource};

use super::negotiate::{self, Negotiated, ResponseForm};
use super::{RestRequest, body, list, logs, respond, streams, watch, window};
use crate::registry::{ApplyConfiguration, DeleteOptions, FieldValidation, Patch, Scope, Stored, Target, WriteOptions};
use crate::request::path::Resource;

/// The media type of server-side apply.
const APPLY: &str = "application/apply-patch+yaml";

/// Serves a collection, an object or a subresource.
pub(super) async fn serve(call: RestRequest, resource: Resource, body: Body) -> Result<Response, Status> {
    let subresource = match resource.subresource.as_deref() {
        Some(segment) => Some(subresource(resource.kind, segment)?),
        None => None,
    };
    let Resource { kind, namespace, name, watches, .. } = resource;
    kind.deprecation.into_iter().for_each(|warning| call.cx.warnings.add(warning));
    if watches {
        return watch::serve_path(call, &Scope { kind, namespace }, name.as_deref()).await;
    }
    match name {
        None => collection(call, Scope { kind, namespace }, body).await,
        Some(name) => object(call, Target { kind, namespace, name, subresource }, body).await,
    }
}

fn subresource(kind: &Kind, segment: &str) -> Result<Subresource, Status> {
    Subresource::parse(segment).filter(|subresource| kind.has(*subresource)).ok_or_else(Status::no_such_resource)
}

async fn collection(call: RestRequest, scope: Scope, body: Body) -> Result<Response, Status> {
    match call.method {
        Method::GET if window::is_requested(&call.headers) => window::serve(call, scope).await,
        Method::GET if call.query.flag("watch") => watch::serve(call, &scope).await,
        Method::GET => list::serve(&call, &scope).await,
        Method::POST => {
            create(
                &call,
                Target { kind: scope.kind, namespace: scope.namespace, name: String::new(), subresource: None },
                body,
            )
            .await
        }
        Method::DELETE => delete_collection(&call, &scope, body).await,
        _ => Err(Status::method_not_supported(scope.kind, call.method.as_str())),
    }
}

async fn object(call: RestRequest, target: Target, body: Body) -> Result<Response, Status> {
    if target.subresource.is_some_and(streams::is_stream_subresource) {
        return streams::serve(call, target).await;
    }
    if call.method == Method::GET && target.subresource == Some(Subresource::Log) {
        return logs::serve(call, &target).await;
    }
    match (&call.method, target.subresource) {
        (&Method::GET, _) => {
            let form = negotiate::for_kind(&call.headers, target.kind)?;
            let stored = call.state.registry.get_fresh(&call.cx, &target, call.query.get_freshness()?).await?;
            render(&call, StatusCode::OK, form, &target, &stored)
        }
        (&Method::POST, Some(_)) => create(&call, target, body).await,
        (&Method::PUT, _) => update(&call, &target, body).await,
        (&Method::PATCH, _) => patch(&call, &target, body).await,
        (&Method::DELETE, _) => delete(&call, &target, body).await,
        _ => Err(Status::method_not_supported(target.kind, call.method.as_str())),
    }
}

async fn create(call: &RestRequest, target: Target, body: Body) -> Result<Response, Status> {
    let (form, options) = (negotiate::for_kind(&call.headers, target.kind)?, write_options(call)?);
    if form.form != ResponseForm::Object && !target.kind.is_stored() {
        return Err(Status::not_acceptable(&["application/json"]));
    }
    if target.kind.is_namespaced() && target.namespace.is_none() {
        return Err(Status::method_not_supported(target.kind, "POST"));
    }
    let body = decoded(call, &target, &options, body).await?;
    let stored = call.state.registry.create(&call.cx, &target, body, &options).await?;
    let returns_object = match target.subresource {
        None => *target.kind != BINDING,
        Some(part) => part == Subresource::Token,
    };
    match returns_object {
        true => render(call, StatusCode::CREATED, form, &target, &stored),
        false => Ok(respond::json(StatusCode::CREATED, &stored.success(target.kind))),
    }
}

async fn update(call: &RestRequest, target: &Target, body: Body) -> Result<Response, Status> {
    let (form, options) = (negotiate::for_kind(&call.headers, target.kind)?, write_options(call)?);
    let body = decoded(call, target, &options, body).await?;
    let stored = call.state.registry.update(&call.cx, target, body, &options).await?;
    render(call, StatusCode::OK, form, target, &stored)
}

async fn patch(call: &RestRequest, target: &Target, body: Body) -> Result<Response, Status> {
    let kind = match body::media_type(&call.headers) {
        "" => PatchKind::Strategic,
        APPLY => return apply(call, target, body).await,
        named => {
            let supported = [&PatchKind::MEDIA_TYPES[..], &[APPLY]].concat();
            PatchKind::from_media_type(named).ok_or_else(|| Status::unsupported_media_type(named, &supported))?
        }
    };
    let (form, options) = (negotiate::for_kind(&call.headers, target.kind)?, write_options(call)?);
    call.query.reject_force()?;
    let bytes = body::read(body, call.cx.deadline).await?;
    let patch = Patch { kind, body: check_duplicates(call, None, &options, decode::lenient_json(&bytes)?)? };
    let stored = call.state.registry.patch(&call.cx, target, &patch, &options).await?;
    render(call, StatusCode::OK, form, target, &stored)
}

async fn apply(call: &RestRequest, target: &Target, body: Body) -> Result<Response, Status> {
    let (form, options, force) =
        (negotiate::for_kind(&call.headers, target.kind)?, call.query.write()?, call.query.flag("force"));
    let bytes = body::read(body, call.cx.deadline).await?;
    let configuration =
        ApplyConfiguration { body: check_duplicates(call, None, &options, decode::lenient(&bytes)?)?, force };
    let applied = call.state.registry.apply(&call.cx, target, &configuration, &options).await?;
    let code = if applied.created { StatusCode::CREATED } else { StatusCode::OK };
    render(call, code, form, target, &applied.stored)
}

/// Parses the write options. The field manager defaults to the user agent's product name.
fn write_options(call: &RestRequest) -> Result<WriteOptions, Status> {
    let mut options = call.query.write()?;
    if options.field_manager.is_empty() {
        let user_agent = call.headers.get(USER_AGENT).and_then(|value| value.to_str().ok()).unwrap_or_default();
        options.field_manager = WriteOptions::manager_of_user_agent(user_agent);
    }
    Ok(options)
}

async fn delete(call: &RestRequest, target: &Target, body: Body) -> Result<Response, Status> {
    let options = delete_options(call, body).await?;
    let deleted = call.state.registry.delete(&call.cx, target, &options).await?;
    let part = negotiate::for_kind(&call.headers, target.kind).ok().and_then(|negotiated| negotiated.protobuf);
    if let Some(message) = part.and_then(|part| part.message(deleted.shown(target.kind)?)) {
        return Ok(respond::protobuf(StatusCode::OK, message.to_body()));
    }
    Ok(respond::json_bytes(StatusCode::OK, deleted.response_body(target.kind)))
}

async fn delete_collection(call: &RestRequest, scope: &Scope, body: Body) -> Result<Response, Status> {
    let list = call.query.list(scope.kind)?;
    let options = delete_options(call, body).await?;
    let deleted = call.state.registry.delete_collection(&call.cx, scope, &list, &options).await?;
    let revision = call.state.registry.cache().revision();
    Ok(match deleted.shown {
        Some(items) => list::deleted_list(call, scope, items, revision).await,
        None => respond::json(StatusCode::OK, &respond::deleted_many(scope.kind)),
    })
}

async fn delete_options(call: &RestRequest, body: Body) -> Result<DeleteOptions, Status> {
    let bytes = body::read(body, call.cx.deadline).await?;
    let options = match bytes.is_empty() {
        true => DeleteOptions::default(),
        false => DeleteOptions::from_json(&body::decode(&call.headers, &bytes)?)?,
    };
    call.query.delete(options)
}

async fn decoded(call: &RestRequest, target: &Target, options: &WriteOptions, body: Body) -> Result<Value, Status> {
    let bytes = body::read(body, call.cx.deadline).await?;
    let is_full_object = target.subresource.is_none_or(Subresource::is_object_view);
    check_duplicates(call, is_full_object.then_some(target.kind), options, body::lenient(&call.headers, &bytes)?)
}

/// Handles duplicate fields according to `fieldValidation`. A strict error for a whole object also lists its unknown
/// fields, which the registry would otherwise report.
fn check_duplicates(
    call: &RestRequest,
    full_object_kind: Option<&Kind>,
    options: &WriteOptions,
    body: Lenient,
) -> Result<Value, Status> {
    match options.field_validation {
        FieldValidation::Strict if !body.duplicates.is_empty() => {
            let unknown = full_object_kind.map(|kind| kind.check_schema(&body.value)).transpose()?.unwrap_or_default();
            return Err(schema::strict_error(&unknown, &body.duplicates));
        }
        FieldValidation::Warn => body.duplicates.into_iter().for_each(|warning| call.cx.warnings.add(warning)),
        FieldValidation::Strict | FieldValidation::Ignore => {}
    }
    Ok(body.value)
}

/// Renders one object in the requested representation.
fn render(
    call: &RestRequest,
    code: StatusCode,
    negotiated: Negotiated,
    target: &Target,
    stored: &Stored,
) -> Result<Response, Status> {
    if let Some(message) = negotiated.protobuf.and_then(|part| part.message(stored)) {
        return Ok(respond::protobuf(code, message.to_body()));
    }
    Ok(match negotiated.form {
        ResponseForm::Object => respond::json_bytes(code, stored.to_json()),
        ResponseForm::Partial => respond::json(code, &table::partial(&stored.to_value())),
        ResponseForm::Table => {
            let (object, include, now) =
                ((&stored.object, stored.revision), call.query.include_object()?, call.state.registry.now());
            let mut rows = match target.subresource {
                Some(Subresource::Scale) => table::of_scale(object, include, now),
                _ => table::table(target.kind, &[object], include, now),
            };
            rows["metadata"]["resourceVersion"] = stored.revision.to_string().into();
            respond::json(code, &rows)
        }
    })
}
