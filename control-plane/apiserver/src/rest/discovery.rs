//! API discovery, in the legacy and the aggregated form, built from the kind table and from the discovery of aggregated
//! API servers.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::VARY;
use http::{HeaderValue, Method, StatusCode};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use xebec_kinds::{Catalogue, Kind};
use xebec_model::{Reason, Status, Subresource, Verb};

use super::{RestRequest, etag, negotiate, resource_metrics, respond};
use crate::aggregation::{Aggregator, Remote, resources_of_list};
use crate::authz::cluster::METRICS_GROUP;
use crate::request::path::ApiDocument;

/// Serves a discovery document.
pub(super) fn serve(call: &RestRequest, path: &str, document: &ApiDocument) -> Result<Response, Status> {
    if call.method != Method::GET {
        return Err(Status::new(Reason::MethodNotAllowed, "discovery supports only GET"));
    }
    call.state.registry.authorize_path(&call.cx, "get", path)?;
    let local = call.state.registry.cache().catalogue();
    let kinds = Kinds::new(&local, &call.state.aggregator);
    match document {
        ApiDocument::Core | ApiDocument::Groups => {
            let plain = || respond::json(StatusCode::OK, &plain(&kinds, document));
            let mut response = aggregated(call, &kinds, document).unwrap_or_else(plain);
            // The same path has two representations, which a cache must not mix up.
            response.headers_mut().append(VARY, HeaderValue::from_static("Accept"));
            Ok(response)
        }
        ApiDocument::Group(group) => match kinds.groups().contains(group) {
            true => Ok(respond::json(StatusCode::OK, &api_group(&kinds, group))),
            false => Err(Status::no_such_resource()),
        },
        ApiDocument::Version(group, version) if resource_metrics::is_metrics_api(group, version) => {
            Ok(respond::json(StatusCode::OK, &resource_metrics::list()))
        }
        ApiDocument::Version(group, version) => resources(&local, group, version),
        ApiDocument::Index | ApiDocument::Whole => Err(Status::no_such_resource()),
    }
}

/// The kinds served locally and by aggregated API servers.
struct Kinds<'a> {
    local: &'a Catalogue,
    aggregator: &'a Aggregator,
    remotes: Vec<Arc<Remote>>,
}

impl<'a> Kinds<'a> {
    fn new(local: &'a Catalogue, aggregator: &'a Aggregator) -> Kinds<'a> {
        Kinds { local, aggregator, remotes: aggregator.remotes() }
    }

    /// Returns all groups except core, ordered by priority.
    fn groups(&self) -> Vec<String> {
        let local = self.local.kinds().map(|kind| kind.group).chain([METRICS_GROUP]).map(str::to_owned);
        let group_names: BTreeSet<String> =
            local.chain(self.remotes.iter().map(|remote| remote.group.clone())).collect();
        let mut groups: Vec<String> = group_names.into_iter().filter(|group| !group.is_empty()).collect();
        groups.sort_by_cached_key(|group| Reverse(self.aggregator.group_priority(group)));
        groups
    }

    /// Returns the versions of a group by priority, and otherwise newest first, as in the kind table.
    fn versions(&self, group: &str) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let local = self.local.kinds().filter(|kind| kind.group == group).map(|kind| kind.version);
        let metrics =
            Some(resource_metrics::VERSION).filter(|version| resource_metrics::is_metrics_api(group, version));
        let local = local.chain(metrics).map(str::to_owned);
        let remote = self.remotes.iter().filter(|remote| remote.group == group).map(|remote| remote.version.clone());
        let mut versions: Vec<String> = local.chain(remote).filter(|version| seen.insert(version.clone())).collect();
        versions.sort_by_cached_key(|version| Reverse(self.aggregator.version_priority(group, version)));
        versions
    }

    fn remote(&self, group: &str, version: &str) -> Option<&Arc<Remote>> {
        self.remotes.iter().find(|remote| remote.group == group && remote.version == version)
    }
}

fn plain(kinds: &Kinds<'_>, document: &ApiDocument) -> Value {
    match document {
        ApiDocument::Core => json!({
            "kind": "APIVersions", "versions": kinds.versions(""),
            "serverAddressByClientCIDRs": [{"clientCIDR": "0.0.0.0/0", "serverAddress": ""}],
        }),
        _ => {
            let groups: Vec<Value> = kinds.groups().iter().map(|group| api_group(kinds, group)).collect();
            json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": groups})
        }
    }
}

fn api_group(kinds: &Kinds<'_>, group: &str) -> Value {
    let version = |version: &String| json!({"groupVersion": format!("{group}/{version}"), "version": version});
    let versions: Vec<Value> = kinds.versions(group).iter().map(version).collect();
    let preferred = &versions[0];
    json!({"kind": "APIGroup", "apiVersion": "v1", "name": group, "versions": versions, "preferredVersion": preferred})
}

fn resources(kinds: &Catalogue, group: &str, version: &str) -> Result<Response, Status> {
    let version_kinds: Vec<&'static Kind> =
        kinds.kinds().filter(|kind| kind.group == group && kind.version == version).collect();
    let Some(first) = version_kinds.first() else { return Err(Status::no_such_resource()) };
    let resources: Vec<Value> =
        version_kinds.iter().flat_map(|kind| std::iter::once(resource(kind)).chain(subresources(kind))).collect();
    let version = first.api_version();
    let list = json!({"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": version, "resources": resources});
    Ok(respond::json(StatusCode::OK, &list))
}

fn resource(kind: &Kind) -> Value {
    let mut out = json!({
        "name": kind.plural, "singularName": kind.singular, "namespaced": kind.is_namespaced(), "kind": kind.kind,
        "verbs": verbs(kind),
    });
    if kind.is_stored() {
        out["storageVersionHash"] = json!(storage_version_hash(kind.stored()));
    }
    add_short_names_and_categories(&mut out, kind);
    out
}

/// Lets a client detect that the storage version has changed and objects must be rewritten.
fn storage_version_hash(stored: &Kind) -> String {
    let name = format!("{}/{}/{}", stored.group, stored.version, stored.kind);
    STANDARD.encode(&Sha256::digest(name)[..8])
}

fn add_short_names_and_categories(out: &mut Value, kind: &Kind) {
    if !kind.short_names.is_empty() {
        out["shortNames"] = json!(kind.short_names);
    }
    if !kind.categories.is_empty() {
        out["categories"] = json!(kind.categories);
    }
}

fn verbs(kind: &Kind) -> Vec<&'static str> {
    let mut verbs: Vec<&str> = kind.verbs.iter().map(|verb: &Verb| verb.as_str()).collect();
    verbs.sort_unstable();
    verbs
}

fn subresources(kind: &'static Kind) -> impl Iterator<Item = Value> {
    kind.subresources.iter().map(|subresource| {
        let form = SubresourceInfo::of(kind, *subresource);
        let mut out = json!({
            "name": format!("{}/{}", kind.plural, subresource.as_str()), "singularName": "",
            "namespaced": kind.is_namespaced(), "kind": form.kind, "verbs": form.verbs,
        });
        if form.group != kind.group {
            out["group"] = json!(form.group);
            out["version"] = json!(form.version);
        }
        out
    })
}

/// The kind and the verbs of a subresource.
struct SubresourceInfo {
    group: &'static str,
    version: &'static str,
    kind: &'static str,
    verbs: &'static [&'static str],
}

impl SubresourceInfo {
    fn of(kind: &Kind, subresource: Subresource) -> SubresourceInfo {
        let (group, version, kind, verbs): (_, _, _, &[&str]) = match subresource {
            Subresource::Status | Subresource::Approval | Subresource::EphemeralContainers | Subresource::Resize => {
                (kind.group, kind.version, kind.kind, &["get", "patch", "update"])
            }
            Subresource::Finalize => (kind.group, kind.version, kind.kind, &["update"]),
            Subresource::Scale => ("autoscaling", "v1", "Scale", &["get", "patch", "update"]),
            Subresource::Binding => ("", "v1", "Binding", &["create"]),
            Subresource::Eviction => ("policy", "v1", "Eviction", &["create"]),
            Subresource::Log => (kind.group, kind.version, kind.kind, &["get"]),
            Subresource::Exec => ("", "v1", "PodExecOptions", &["create", "get"]),
            Subresource::Attach => ("", "v1", "PodAttachOptions", &["create", "get"]),
            Subresource::PortForward => ("", "v1", "PodPortForwardOptions", &["create", "get"]),
            Subresource::Proxy => ("", "v1", proxy_options(kind), &["create", "delete", "get", "patch", "update"]),
            Subresource::Token => ("authentication.k8s.io", "v1", "TokenRequest", &["create"]),
        };
        SubresourceInfo { group, version, kind, verbs }
    }
}

/// Returns the options kind of a proxy request.
pub(super) fn proxy_options(kind: &Kind) -> &'static str {
    match kind.plural {
        "pods" => "PodProxyOptions",
        "nodes" => "NodeProxyOptions",
        _ => "ServiceProxyOptions",
    }
}

const AGGREGATED: &[(&str, &str)] = &[
    ("v2", "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"),
    ("v2beta1", "application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList"),
];

/// Returns the aggregated discovery document if the client requests it.
fn aggregated(call: &RestRequest, kinds: &Kinds<'_>, document: &ApiDocument) -> Option<Response> {
    let ranges = negotiate::accepted(&call.headers);
    let requested = ranges.iter().filter(|range| {
        range.parameter("as") == "APIGroupDiscoveryList" && range.parameter("g") == "apidiscovery.k8s.io"
    });
    let (version, content_type) =
        requested.filter_map(|range| AGGREGATED.iter().find(|(version, _)| *version == range.parameter("v"))).next()?;
    let groups = if *document == ApiDocument::Core { vec![String::new()] } else { kinds.groups() };
    let items: Vec<Value> = groups.iter().map(|group| group_discovery(kinds, group)).collect();
    let api_version = format!("apidiscovery.k8s.io/{version}");
    let list = json!({"kind": "APIGroupDiscoveryList", "apiVersion": api_version, "metadata": {}, "items": items});
    let bytes = Bytes::from(list.to_string());
    let tag = etag::of(&bytes);
    Some(etag::tagged(&call.headers, &tag, respond::bytes_as(content_type, bytes)))
}

fn group_discovery(kinds: &Kinds<'_>, group: &str) -> Value {
    let versions: Vec<Value> =
        kinds.versions(group).iter().map(|version| version_discovery(kinds, group, version)).collect();
    let mut metadata = json!({"creationTimestamp": null});
    if !group.is_empty() {
        metadata["name"] = json!(group);
    }
    json!({"metadata": metadata, "versions": versions})
}

/// While an aggregated API server is unreachable, its last discovery is served and marked stale.
fn version_discovery(kinds: &Kinds<'_>, group: &str, version: &str) -> Value {
    let (freshness, resources) = match kinds.remote(group, version) {
        Some(remote) => {
            let served = remote.served();
            (if served.is_fresh { "Current" } else { "Stale" }, served.resources.clone())
        }
        None if resource_metrics::is_metrics_api(group, version) => {
            ("Current", resources_of_list(&resource_metrics::list(), group, version).unwrap_or_default())
        }
        None => {
            let local = kinds.local.kinds().filter(|kind| kind.group == group && kind.version == version);
            ("Current", local.map(resource_discovery).collect())
        }
    };
    json!({"version": version, "freshness": freshness, "resources": resources})
}

fn resource_discovery(kind: &'static Kind) -> Value {
    let response = |group: &str, version: &str, kind: &str| json!({"group": group, "version": version, "kind": kind});
    let mut out = json!({
        "resource": kind.plural, "responseKind": response(kind.group, kind.version, kind.kind), "verbs": verbs(kind),
        "scope": if kind.is_namespaced() { "Namespaced" } else { "Cluster" }, "singularResource": kind.singular,
    });
    add_short_names_and_categories(&mut out, kind);
    let subresource = |subresource: &Subresource| {
        let form = SubresourceInfo::of(kind, *subresource);
        let kind = response(form.group, form.version, form.kind);
        json!({"subresource": subresource.as_str(), "responseKind": kind, "verbs": form.verbs})
    };
    let subresources: Vec<Value> = kind.subresources.iter().map(subresource).collect();
    if !subresources.is_empty() {
        out["subresources"] = json!(subresources);
    }
    out
}
