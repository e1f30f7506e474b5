//! What a route wants of a request beside its host and path.

use http::request::Parts;
use http::{HeaderName, HeaderValue, Method};
use regex::bytes::Regex;
use xebec_api::gateway::rule::pattern;
use xebec_api::gateway::spec::{Match, ValueMatch};

use super::request_path::unescaped;

/// All of these must hold.
#[derive(Debug, Default)]
pub(super) struct Conditions {
    /// It is a call by gRPC.
    is_grpc: bool,
    method: Option<Method>,
    headers: Vec<(HeaderName, ValueMatcher)>,
    parameters: Vec<(Vec<u8>, ValueMatcher)>,
}

#[derive(Debug)]
enum ValueMatcher {
    Value(Vec<u8>),
    Pattern(Regex),
    /// Not understood, so it fits any value. Its rule is refused.
    Any,
}

impl ValueMatcher {
    fn new(one: &ValueMatch) -> ValueMatcher {
        match one.of.as_str() {
            "" | "Exact" => ValueMatcher::Value(one.value.clone().into_bytes()),
            "RegularExpression" => pattern(&one.value).map_or(ValueMatcher::Any, ValueMatcher::Pattern),
            _ => ValueMatcher::Any,
        }
    }

    fn is(&self, value: &[u8]) -> bool {
        match self {
            ValueMatcher::Value(wanted) => wanted == value,
            ValueMatcher::Pattern(regex) => regex.is_match(value),
            ValueMatcher::Any => true,
        }
    }
}

impl Conditions {
    /// None: it names a header or method that no request can have.
    pub(super) fn new(one: &Match, is_grpc: bool) -> Option<Conditions> {
        let mut headers: Vec<(HeaderName, ValueMatcher)> = Vec::new();
        for header in &one.headers {
            let name = HeaderName::from_bytes(header.name.as_bytes()).ok()?;
            // Of two with a name, the first counts.
            if headers.iter().all(|(other, _)| *other != name) {
                headers.push((name, ValueMatcher::new(header)));
            }
        }
        let mut parameters: Vec<(Vec<u8>, ValueMatcher)> = Vec::new();
        for parameter in &one.query_params {
            if parameters.iter().all(|(other, _)| other != parameter.name.as_bytes()) {
                parameters.push((parameter.name.clone().into_bytes(), ValueMatcher::new(parameter)));
            }
        }
        let method = if one.method.is_empty() { None } else { Some(Method::from_bytes(one.method.as_bytes()).ok()?) };
        Some(Conditions { is_grpc, method, headers, parameters })
    }

    /// The more of these there are, the earlier a rule comes.
    pub(super) fn weight(&self) -> (bool, usize, usize) {
        (self.method.is_some(), self.headers.len(), self.parameters.len())
    }

    pub(super) fn fit(&self, request: &Parts) -> bool {
        let has_header = |(name, wanted): &(HeaderName, ValueMatcher)| {
            let values: Vec<&[u8]> = request.headers.get_all(name).iter().map(HeaderValue::as_bytes).collect();
            !values.is_empty() && wanted.is(&values.join(&b","[..]))
        };
        (!self.is_grpc || is_grpc(request))
            && self.method.as_ref().is_none_or(|method| *method == request.method)
            && self.headers.iter().all(has_header)
            && (self.parameters.is_empty() || self.fit_query(request.uri.query().unwrap_or_default()))
    }

    fn fit_query(&self, query: &str) -> bool {
        let read = |text: &str| unescaped(text.replace('+', " ").as_bytes());
        let pair = |pair: &str| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            Some((read(name)?, read(value)?))
        };
        let pairs: Vec<(Vec<u8>, Vec<u8>)> = query.split('&').filter_map(pair).collect();
        self.parameters.iter().all(|(name, wanted)| {
            let found = pairs.iter().find(|(other, _)| other == name);
            found.is_some_and(|(_, value)| wanted.is(value))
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

    fn check(wanted: Value, fitting: &[Request<()>], others: &[Request<()>]) {
        let one: Match = serde_json::from_value(wanted).unwrap();
        let conditions = Conditions::new(&one, false).unwrap();
        let fits = |request: &Request<()>| conditions.fit(&request.clone().into_parts().0);
        for (requests, expected) in [(fitting, true), (others, false)] {
            requests.iter().for_each(|request| assert_eq!(fits(request), expected, "{request:?}"));
        }
    }

    fn get(uri: &str, headers: &[(&str, &str)]) -> Request<()> {
        headers.iter().fold(Request::get(uri), |request, (name, value)| request.header(*name, *value)).body(()).unwrap()
    }

    #[test]
    fn headers_are_compared_whole_and_all_of_them() {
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
    fn parameters_are_read_before_they_are_compared() {
        check(
            json!({"queryParams": [{"name": "animal", "value": "blue whale"}]}),
            &[get("/?animal=blue+whale", &[]), get("/?a=b&%61nimal=blue%20whale&animal=cat", &[])],
            &[get("/", &[]), get("/?animal", &[]), get("/?Animal=blue+whale", &[]), get("/?animal=cat", &[])],
        );
    }

    #[test]
    fn a_method_is_one_of_http_or_grpc() {
        let post = Request::post("/").body(()).unwrap();
        check(json!({"method": "POST"}), &[post], &[get("/", &[])]);
        let calls = Conditions::new(&Match::default(), true).unwrap();
        let fits = |kind: &str| calls.fit(&get("/", &[("content-type", kind)]).into_parts().0);
        assert_eq!(["application/grpc+proto", "application/json"].map(fits), [true, false]);
    }
}
