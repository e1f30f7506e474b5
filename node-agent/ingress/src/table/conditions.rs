//! The match conditions of a route other than host and path.

use http::request::Parts;
use http::{HeaderName, HeaderValue, Method};
use regex::bytes::Regex;
use xebec_gateway::rule::pattern;
use xebec_gateway::spec::{Match, ValueMatch};

use super::request_path::unescaped;

/// Conditions that must all hold.
#[derive(Debug, Default)]
pub(super) struct Conditions {
    /// Whether the request must be a gRPC call.
    is_grpc: bool,
    method: Option<Method>,
    headers: Vec<(HeaderName, ValueMatcher)>,
    parameters: Vec<(Vec<u8>, ValueMatcher)>,
}

#[derive(Debug)]
enum ValueMatcher {
    Value(Vec<u8>),
    Pattern(Regex),
    /// An unsupported match, which matches any value. Its rule is rejected.
    Any,
}

impl ValueMatcher {
    fn new(spec: &ValueMatch) -> ValueMatcher {
        match spec.of.as_str() {
            "" | "Exact" => ValueMatcher::Value(spec.value.clone().into_bytes()),
            "RegularExpression" => pattern(&spec.value).map_or(ValueMatcher::Any, ValueMatcher::Pattern),
            _ => ValueMatcher::Any,
        }
    }

    fn matches(&self, value: &[u8]) -> bool {
        match self {
            ValueMatcher::Value(matcher) => matcher == value,
            ValueMatcher::Pattern(regex) => regex.is_match(value),
            ValueMatcher::Any => true,
        }
    }
}

impl Conditions {
    /// Returns `None` if a header name or the method is invalid, so that no request can match.
    pub(super) fn new(spec: &Match, is_grpc: bool) -> Option<Conditions> {
        let mut headers: Vec<(HeaderName, ValueMatcher)> = Vec::new();
        for header in &spec.headers {
            let name = HeaderName::from_bytes(header.name.as_bytes()).ok()?;
            // If a name occurs twice, the first entry wins.
            if headers.iter().all(|(other, _)| *other != name) {
                headers.push((name, ValueMatcher::new(header)));
            }
        }
        let mut parameters: Vec<(Vec<u8>, ValueMatcher)> = Vec::new();
        for parameter in &spec.query_params {
            if parameters.iter().all(|(other, _)| other != parameter.name.as_bytes()) {
                parameters.push((parameter.name.clone().into_bytes(), ValueMatcher::new(parameter)));
            }
        }
        let method = if spec.method.is_empty() { None } else { Some(Method::from_bytes(spec.method.as_bytes()).ok()?) };
        Some(Conditions { is_grpc, method, headers, parameters })
    }

    /// Returns the precedence key: rules with more conditions are tried first.
    pub(super) fn precedence(&self) -> (bool, usize, usize) {
        (self.method.is_some(), self.headers.len(), self.parameters.len())
    }

    pub(super) fn matches(&self, request: &Parts) -> bool {
        let has_header = |(name, matcher): &(HeaderName, ValueMatcher)| {
            let values: Vec<&[u8]> = request.headers.get_all(name).iter().map(HeaderValue::as_bytes).collect();
            !values.is_empty() && matcher.matches(&values.join(&b","[..]))
        };
        (!self.is_grpc || is_grpc(request))
            && self.method.as_ref().is_none_or(|method| *method == request.method)
            && self.headers.iter().all(has_header)
            && (self.parameters.is_empty() || self.matches_query(request.uri.query().unwrap_or_default()))
    }

    fn matches_query(&self, query: &str) -> bool {
        let read = |text: &str| unescaped(text.replace('+', " ").as_bytes());
        let pair = |pair: &str| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            Some((read(name)?, read(value)?))
        };
        let pairs: Vec<(Vec<u8>, Vec<u8>)> = query.split('&').filter_map(pair).collect();
        self.parameters.iter().all(|(name, matcher)| {
            let found = pairs.iter().find(|(other, _)| other == name);
            found.is_some_and(|(_, value)| matcher.matches(value))
        })
    }
}

fn is_grpc(request: &Parts) -> bool {
    let kind = request.headers.get(http::header::CONTENT_TYPE);
    kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

#[cfg(test)]
mod tests {
    use http::Request;
    use serde_json::{Value, json};

    use super::*;

    fn check(matcher: Value, matching: &[Request<()>], others: &[Request<()>]) {
        let spec: Match = serde_json::from_value(matcher).unwrap();
        let conditions = Conditions::new(&spec, false).unwrap();
        let is_match = |request: &Request<()>| conditions.matches(&request.clone().into_parts().0);
        for (requests, expected) in [(matching, true), (others, false)] {
            requests.iter().for_each(|request| assert_eq!(is_match(request), expected, "{request:?}"));
        }
    }

    fn get(uri: &str, headers: &[(&str, &str)]) -> Request<()> {
        headers.iter().fold(Request::get(uri), |request, (name, value)| request.header(*name, *value)).body(()).unwrap()
    }

    #[test]
    fn all_headers_must_match_in_full() {
        check(
            json!({"headers": [
                {"name": "Version", "value": "2"}, {"name": "version", "value": "3"},
                {"name": "color", "type": "RegularExpression", "value": "red|blue"},
            ]}),
            &[get("/", &[("version", "2"), ("color", "blue")])],
            &[
                get("/", &[("version", "2")]),
                get("/", &[("version", "2"), ("color", "bluer")]),
                get("/", &[("version", "2"), ("version", "2"), ("color", "red")]),
            ],
        );
    }

    #[test]
    fn query_parameters_are_decoded_before_matching() {
        check(
            json!({"queryParams": [{"name": "animal", "value": "blue whale"}]}),
            &[get("/?animal=blue+whale", &[]), get("/?a=b&%61nimal=blue%20whale&animal=cat", &[])],
            &[get("/", &[]), get("/?animal", &[]), get("/?Animal=blue+whale", &[]), get("/?animal=cat", &[])],
        );
    }

    #[test]
    fn http_method_and_grpc_content_type_are_matched() {
        let post = Request::post("/").body(()).unwrap();
        check(json!({"method": "POST"}), &[post], &[get("/", &[])]);
        let grpc_conditions = Conditions::new(&Match::default(), true).unwrap();
        let is_match = |kind: &str| grpc_conditions.matches(&get("/", &[("content-type", kind)]).into_parts().0);
        assert_eq!(["application/grpc+proto", "application/json"].map(is_match), [true, false]);
    }
}
