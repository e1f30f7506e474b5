//! The metric labels of a REST request.

use http::Method;
use xebec_kinds::Catalogue;

use super::RequestLine;
use super::line::method_label;
use super::path::Route;

/// The verb and resource of a request. Values come from the kind table or are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestMetricLabels {
    /// `LIST`, `WATCH`, or the HTTP method.
    pub verb: &'static str,
    pub group: String,
    pub version: String,
    /// The plural name. Empty for a non-resource request.
    pub resource: String,
    /// Empty for the object itself.
    pub subresource: String,
    /// `cluster`, `namespace`, `resource`, or empty.
    pub scope: &'static str,
}

impl RequestMetricLabels {
    /// Only built-in kinds are named: clients can request arbitrary names, and each would create a new series.
    pub fn of(line: &RequestLine) -> Self {
        let method = &line.method;
        let found = match &line.route {
            Ok(Route::Resource(address)) => address.kind(&Catalogue::default()).ok().map(|kind| (kind, address)),
            _ => None,
        };
        let Some((kind, resource)) = found else { return Self { verb: method_label(method), ..Self::default() } };
        let known = |subresource: &&str| SUBRESOURCES.contains(subresource);
        let subresource = resource.subresource.as_deref().filter(known).unwrap_or_default();
        Self {
            verb: verb(method, resource.name.is_some(), subresource, line.is_stream()),
            group: kind.group.to_owned(),
            version: kind.version.to_owned(),
            resource: kind.plural.to_owned(),
            subresource: subresource.to_owned(),
            scope: match (&resource.name, &resource.namespace) {
                (Some(_), _) => "resource",
                (None, Some(_)) => "namespace",
                (None, None) => "cluster",
            },
        }
    }
}

const SUBRESOURCES: [&str; 11] = [
    "attach",
    "binding",
    "ephemeralcontainers",
    "eviction",
    "exec",
    "finalize",
    "log",
    "portforward",
    "proxy",
    "scale",
    "status",
];
const CONNECT_SUBRESOURCES: [&str; 4] = ["attach", "exec", "portforward", "proxy"];

fn verb(method: &Method, has_name: bool, subresource: &str, is_stream: bool) -> &'static str {
    match *method {
        _ if CONNECT_SUBRESOURCES.contains(&subresource) => "CONNECT",
        Method::GET if is_stream && subresource.is_empty() => "WATCH",
        Method::GET if !has_name => "LIST",
        Method::DELETE if !has_name => "DELETECOLLECTION",
        _ => method_label(method),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(method: Method, uri: &str, expected: &str) {
        let RequestMetricLabels { verb, group, resource, subresource, scope, .. } =
            RequestMetricLabels::of(&RequestLine::read(&method, &uri.parse().unwrap()));
        assert_eq!(format!("{verb} {group}/{resource}/{subresource} {scope}"), expected, "{method} {uri}");
    }

    #[test]
    fn requests_are_labeled_by_verb_and_kind() {
        check(Method::GET, "/api/v1/pods", "LIST /pods/ cluster");
        check(Method::GET, "/api/v1/namespaces/a/pods?watch=1", "WATCH /pods/ namespace");
        check(Method::GET, "/api/v1/namespaces/a/pods/b/log?follow=true", "GET /pods/log resource");
        check(Method::POST, "/api/v1/namespaces/a/pods/b/exec", "CONNECT /pods/exec resource");
        check(Method::DELETE, "/apis/apps/v1/namespaces/a/deployments", "DELETECOLLECTION apps/deployments/ namespace");
        check(Method::PATCH, "/api/v1/nodes/n1", "PATCH /nodes/ resource");
        check(Method::GET, "/version", "GET // ");
        check(Method::GET, "/api/v1/nonsense", "GET // ");
    }
}
