//! Converts gRPC messages to registry types, and objects back to messages.

use xebec_apiserver::registry::{
    ApplyConfiguration, DeleteOptions, FieldValidation, Freshness, ListOptions, Patch, Scope, Stored, Target,
    WatchFrom, WatchOptions, WriteOptions,
};
use xebec_kinds::patch::PatchKind;
use xebec_kinds::{Catalogue, FieldSelector, Kind};
use xebec_model::encoding::decode;
use xebec_model::{LabelSelector, Scope as KindScope, Status, Subresource};
use xebec_proto::v1;

/// Looks up the kind of a target.
fn kind(kinds: &Catalogue, target: &v1::Target) -> Result<&'static Kind, Status> {
    kinds.find(&target.group, &target.version, &target.resource).ok_or_else(Status::no_such_resource)
}

fn namespace(kind: &Kind, namespace: &str) -> Option<String> {
    let namespaced = kind.scope == KindScope::Namespaced && !namespace.is_empty();
    namespaced.then(|| namespace.to_owned())
}

/// Resolves a single object. A name is required unless `may_be_new`.
pub(super) fn target(kinds: &Catalogue, message: Option<&v1::Target>, may_be_new: bool) -> Result<Target, Status> {
    let message = message.ok_or_else(|| Status::bad_request("the request has no target"))?;
    let kind = kind(kinds, message)?;
    let subresource = match message.subresource.as_str() {
        "" => None,
        text => Some(Subresource::parse(text).ok_or_else(Status::no_such_resource)?),
    };
    let target =
        Target { kind, namespace: namespace(kind, &message.namespace), name: message.name.clone(), subresource };
    if kind.is_namespaced() && target.namespace.is_none() {
        return Err(Status::bad_request(format!(
            "{} are namespaced, but the request specifies no namespace",
            kind.plural
        )));
    }
    let named = !target.name.is_empty() || (may_be_new && target.subresource.is_none());
    if !named || target.name.contains('/') {
        return Err(Status::bad_request("the request must name one object"));
    }
    Ok(target)
}

/// Resolves a collection: all objects of a kind, optionally in one namespace.
pub(super) fn scope(kinds: &Catalogue, message: Option<&v1::Target>) -> Result<Scope, Status> {
    let message = message.ok_or_else(|| Status::bad_request("the request has no target"))?;
    let kind = kind(kinds, message)?;
    Ok(Scope { kind, namespace: namespace(kind, &message.namespace) })
}

fn selectors(kind: &Kind, labels: &str, fields: &str) -> Result<(LabelSelector, FieldSelector), Status> {
    let parsed = LabelSelector::parse(labels);
    let labels =
        parsed.map_err(|e| Status::bad_request(format!("unable to parse the label selector \"{labels}\": {e}")))?;
    let fields = FieldSelector::parse(fields)?;
    fields.check(kind)?;
    Ok((labels, fields))
}

fn version(text: &str) -> Result<Option<u64>, Status> {
    match text {
        "" => Ok(None),
        text => text
            .parse()
            .map(Some)
            .map_err(|_| Status::bad_request(format!("Invalid value: \"{text}\": invalid resource version"))),
    }
}

/// Parses the `resourceVersion` of a read.
pub(super) fn freshness(resource_version: &str) -> Result<Freshness, Status> {
    Ok(match version(resource_version)? {
        None => Freshness::Latest,
        Some(0) => Freshness::Any,
        Some(version) => Freshness::NotOlderThan(version),
    })
}

pub(super) fn list(kind: &Kind, request: &v1::ListRequest) -> Result<ListOptions, Status> {
    let (labels, fields) = selectors(kind, &request.label_selector, &request.field_selector)?;
    let freshness = freshness(&request.resource_version)?;
    let continue_token = Some(request.continue_token.clone()).filter(|token| !token.is_empty());
    Ok(ListOptions { labels, fields, limit: request.limit as usize, continue_token, freshness })
}

/// Parses the selectors of a DeleteCollection request.
pub(super) fn delete_collection_options(
    kind: &Kind,
    request: &v1::DeleteCollectionRequest,
) -> Result<ListOptions, Status> {
    let (labels, fields) = selectors(kind, &request.label_selector, &request.field_selector)?;
    Ok(ListOptions { labels, fields, ..ListOptions::default() })
}

pub(super) fn delete(options_json: &[u8]) -> Result<DeleteOptions, Status> {
    match options_json.is_empty() {
        true => Ok(DeleteOptions::default()),
        false => DeleteOptions::from_json(&decode::json(options_json)?),
    }
}

pub(super) fn watch(kind: &Kind, request: &v1::WatchRequest) -> Result<WatchOptions, Status> {
    let (labels, fields) = selectors(kind, &request.label_selector, &request.field_selector)?;
    let from = match (request.send_initial_events, version(&request.resource_version)?) {
        (true, version) => WatchFrom::InitialEvents(version.filter(|version| *version > 0)),
        (false, None) => WatchFrom::Latest,
        (false, Some(0)) => WatchFrom::Any,
        (false, Some(version)) => WatchFrom::After(version),
    };
    let timeout = (request.timeout_seconds > 0).then(|| std::time::Duration::from_secs(request.timeout_seconds.into()));
    Ok(WatchOptions { labels, fields, from, bookmarks: request.allow_bookmarks, timeout })
}

pub(super) fn write(options: Option<&v1::WriteOptions>) -> Result<WriteOptions, Status> {
    let Some(options) = options else { return Ok(WriteOptions::default()) };
    let field_validation = match options.field_validation.as_str() {
        "" | "Strict" => FieldValidation::Strict,
        "Warn" => FieldValidation::Warn,
        "Ignore" => FieldValidation::Ignore,
        text => {
            return Err(Status::bad_request(format!(
                "fieldValidation: Unsupported value: \"{text}\": supported values: \"Ignore\", \"Strict\", \"Warn\""
            )));
        }
    };
    let (dry_run, field_manager) = (options.dry_run, options.field_manager.clone());
    Ok(WriteOptions { dry_run, field_manager, field_validation, uid: None })
}

pub(super) fn patch(request: &v1::PatchRequest) -> Result<Patch, Status> {
    let kind = match request.r#type() {
        v1::patch_request::Type::Json => PatchKind::Json,
        v1::patch_request::Type::Merge => PatchKind::Merge,
        v1::patch_request::Type::Strategic => PatchKind::Strategic,
        other => return Err(Status::unsupported_media_type(other.as_str_name(), &PatchKind::MEDIA_TYPES)),
    };
    if request.force {
        return Err(Patch::cannot_be_forced());
    }
    Ok(Patch { kind, body: decode::json_or_yaml(&request.patch)? })
}

pub(super) fn configuration(request: &v1::PatchRequest) -> Result<ApplyConfiguration, Status> {
    Ok(ApplyConfiguration { body: decode::json_or_yaml(&request.patch)?, force: request.force })
}

/// Returns the success Status that REST clients get, as a message.
pub(super) fn success(kind: &Kind, stored: &Stored) -> v1::Object {
    v1::Object { revision: stored.revision, json: stored.success(kind).to_string().into() }
}

pub(super) fn object(stored: &Stored) -> v1::Object {
    v1::Object { revision: stored.revision, json: stored.to_json() }
}

/// Converts an entry of the kind table to a message.
pub(super) fn kind_row(kind: &Kind) -> v1::Kind {
    let owned = |words: &[&str]| words.iter().map(|text| (*text).to_owned()).collect();
    v1::Kind {
        group: kind.group.to_owned(),
        version: kind.version.to_owned(),
        kind: kind.kind.to_owned(),
        plural: kind.plural.to_owned(),
        singular: kind.singular.to_owned(),
        short_names: owned(kind.short_names),
        categories: owned(kind.categories),
        namespaced: kind.is_namespaced(),
        verbs: kind.verbs.iter().map(|verb| verb.as_str().to_owned()).collect(),
    }
}
