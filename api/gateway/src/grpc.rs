//! Converts GRPCRoutes to HTTPRoutes. A gRPC method is the path `/package.Service/Method`.

use serde::Deserialize;

use super::spec::{BackendRef, Match, ParentRef, PathMatch, RouteFilter, RouteRule, RouteSpec, ValueMatch};

/// The spec of a GRPCRoute.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct GrpcSpec {
    parent_refs: Vec<ParentRef>,
    hostnames: Vec<String>,
    rules: Vec<GrpcRule>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct GrpcRule {
    matches: Vec<GrpcMatch>,
    filters: Vec<RouteFilter>,
    backend_refs: Vec<BackendRef>,
    session_persistence: Option<serde_json::Value>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct GrpcMatch {
    method: MethodMatch,
    headers: Vec<ValueMatch>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct MethodMatch {
    /// The match type: `Exact` (the default) or `RegularExpression`.
    #[serde(rename = "type")]
    of: String,
    service: String,
    method: String,
}

impl From<GrpcSpec> for RouteSpec {
    fn from(spec: GrpcSpec) -> RouteSpec {
        let rules = spec.rules.into_iter().map(RouteRule::from).collect();
        RouteSpec { parent_refs: spec.parent_refs, hostnames: spec.hostnames, rules }
    }
}

impl From<GrpcRule> for RouteRule {
    fn from(rule: GrpcRule) -> RouteRule {
        RouteRule {
            matches: rule.matches.into_iter().map(Match::from).collect(),
            filters: rule.filters,
            backend_refs: rule.backend_refs,
            session_persistence: rule.session_persistence,
            ..RouteRule::default()
        }
    }
}

impl From<GrpcMatch> for Match {
    fn from(grpc_match: GrpcMatch) -> Match {
        Match { path: grpc_match.method.path(), headers: grpc_match.headers, ..Match::default() }
    }
}

impl MethodMatch {
    fn path(&self) -> PathMatch {
        let path = |match_type: &str, value: String| PathMatch { of: match_type.to_owned(), value };
        let MethodMatch { of: match_type, service, method } = self;
        match (match_type.as_str(), service.as_str(), method.as_str()) {
            (_, "", "") => PathMatch::default(),
            ("" | "Exact", service, "") => path("PathPrefix", format!("/{service}")),
            ("" | "Exact", "", method) => path("RegularExpression", format!("/[^/]+/{}", regex::escape(method))),
            ("" | "Exact", service, method) => path("Exact", format!("/{service}/{method}")),
            ("RegularExpression", service, method) => {
                let part = |text: &str| if text.is_empty() { "[^/]+".to_owned() } else { format!("(?:{text})") };
                path("RegularExpression", format!("/{}/{}", part(service), part(method)))
            }
            // Passed through, so that rule validation rejects the type by name.
            (other, ..) => path(other, String::new()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn method_match_converts_to_path_match() {
        let check = |match_type: &str, service: &str, method: &str, expected: (&str, &str)| {
            let grpc_match = MethodMatch { of: match_type.into(), service: service.into(), method: method.into() };
            let path = grpc_match.path();
            assert_eq!((path.of.as_str(), path.value.as_str()), expected, "{grpc_match:?}");
        };
        check("", "", "", ("", ""));
        check("Exact", "shop.Till", "Pay", ("Exact", "/shop.Till/Pay"));
        check("Exact", "shop.Till", "", ("PathPrefix", "/shop.Till"));
        check("Exact", "", "Pay", ("RegularExpression", "/[^/]+/Pay"));
        check("RegularExpression", "shop\\..*", "", ("RegularExpression", "/(?:shop\\..*)/[^/]+"));
        check("Fuzzy", "a", "b", ("Fuzzy", ""));
    }
}
