//! Cross-origin resource sharing (CORS): preflight responses and response headers.

use http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS,
    ACCESS_CONTROL_REQUEST_METHOD, ORIGIN, VARY,
};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use xebec_gateway::host;

use super::download::Download;
use crate::table::CorsPolicy;

const WILDCARD: &str = "*";
/// Seconds for which a browser may cache a preflight response, unless the route specifies it.
const DEFAULT_MAX_AGE: u32 = 5;

/// Returns the response to a preflight request, or `None` if the request is not a preflight.
pub(super) fn preflight(policy: &CorsPolicy, request: &Parts) -> Option<Response<Download>> {
    let origin = request.headers.get(ORIGIN).filter(|_| request.method == Method::OPTIONS)?;
    let method = request.headers.get(ACCESS_CONTROL_REQUEST_METHOD);
    if method.is_none() && !(is_from_annotations(policy) && allows(policy, origin)) {
        return None;
    }
    let mut response = Response::new(Download::text(String::new()));
    *response.status_mut() = StatusCode::NO_CONTENT;
    if allows(policy, origin) {
        set_permissions(policy, method, request.headers.get(ACCESS_CONTROL_REQUEST_HEADERS), response.headers_mut());
    }
    Some(response)
}

/// Whether the policy follows ingress-nginx, which sends its headers more freely than the Gateway API specifies.
fn is_from_annotations(policy: &CorsPolicy) -> bool {
    policy.is_by_label
}

/// Sets the allowed methods and headers. A wildcard allows those that the client requested.
fn set_permissions(
    policy: &CorsPolicy,
    method: Option<&HeaderValue>,
    headers: Option<&HeaderValue>,
    response: &mut HeaderMap,
) {
    let cors = &policy.cors;
    let age = if cors.max_age == 0 && !is_from_annotations(policy) { DEFAULT_MAX_AGE } else { cors.max_age };
    let cors_headers = [
        (ACCESS_CONTROL_ALLOW_METHODS, header_list(&cors.allow_methods, method)),
        (ACCESS_CONTROL_ALLOW_HEADERS, header_list(&cors.allow_headers, headers)),
        (ACCESS_CONTROL_MAX_AGE, Some(age.into())),
    ];
    for (name, value) in cors_headers.into_iter().filter_map(|(name, value)| Some((name, value?))) {
        response.insert(name, value);
    }
}

/// Sets the CORS headers of a response for the request's origin, overriding those from the pod.
pub(super) fn set_response_headers(policy: &CorsPolicy, origin: Option<&HeaderValue>, headers: &mut HeaderMap) {
    for name in [ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_EXPOSE_HEADERS] {
        headers.remove(name);
    }
    headers.append(VARY, HeaderValue::from_static("Origin"));
    let cors = &policy.cors;
    let is_public = is_from_annotations(policy) && cors.allow_origins.iter().any(|allowed| allowed == WILDCARD);
    let any_origin = is_public.then(|| HeaderValue::from_static(WILDCARD));
    let Some(origin) = any_origin.or_else(|| origin.filter(|origin| allows(policy, origin)).cloned()) else { return };
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    if is_from_annotations(policy) {
        set_permissions(policy, None, None, headers);
    }
    // With credentials, a browser treats `*` as a literal header name.
    let wildcard = (!cors.allow_credentials).then(|| HeaderValue::from_static(WILDCARD));
    if let Some(exposed) = header_list(&cors.expose_headers, wildcard.as_ref()) {
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
    }
    if cors.allow_credentials {
        headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    }
}

/// Joins the names into a header value, or returns `wildcard_value` if they include the wildcard.
fn header_list(names: &[String], wildcard_value: Option<&HeaderValue>) -> Option<HeaderValue> {
    if names.iter().any(|name| name == WILDCARD) {
        return wildcard_value.cloned();
    }
    HeaderValue::try_from(names.join(", ")).ok().filter(|header_list| !header_list.is_empty())
}

fn allows(policy: &CorsPolicy, origin: &HeaderValue) -> bool {
    let Ok(origin) = origin.to_str().map(str::to_ascii_lowercase) else { return false };
    let host_matches = |allowed: &str, host: &str| match allowed.strip_prefix("*.").filter(|_| policy.is_by_label) {
        Some(parent) => host.split_once('.').is_some_and(|(_, rest)| rest == parent),
        None => host::matches(allowed, host),
    };
    let origin_matches = |allowed: &str| {
        let allowed = allowed.to_ascii_lowercase();
        let parts = parts(&allowed).zip(parts(&origin));
        allowed == origin
            || parts.is_some_and(|(allowed, actual)| {
                (allowed.0, allowed.2) == (actual.0, actual.2) && host_matches(allowed.1, actual.1)
            })
    };
    policy.cors.allow_origins.iter().any(|allowed| allowed == WILDCARD || origin_matches(allowed))
}

/// Splits an origin into scheme, host and port.
fn parts(origin: &str) -> Option<(&str, &str, &str)> {
    let (scheme, rest) = origin.split_once("://")?;
    let default_port = if scheme == "https" { "443" } else { "80" };
    let (host, port) = rest.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).unwrap_or((rest, default_port));
    Some((scheme, host, port))
}

#[cfg(test)]
mod tests {
    use http::Request;
    use serde_json::{Value, json};

    use super::*;

    fn cors(value: Value) -> CorsPolicy {
        CorsPolicy { cors: serde_json::from_value(value).unwrap(), is_by_label: false }
    }

    #[test]
    fn origins_match_by_scheme_host_and_port() {
        let allowed = |origins: &[&str], origin: &'static str| {
            allows(&cors(json!({"allowOrigins": origins})), &HeaderValue::from_static(origin))
        };
        let configured = ["https://www.a.example", "https://*.b.example", "http://c.example:8080"];
        for (origin, expected) in [
            ("https://www.a.example", true),
            ("https://www.a.example:443", true),
            ("http://www.a.example", false),
            ("https://a.example", false),
            ("https://x.y.b.example", true),
            ("https://b.example", false),
            ("http://c.example:8080", true),
            ("http://c.example", false),
            ("null", false),
        ] {
            assert_eq!(allowed(&configured, origin), expected, "{origin}");
            assert!(allowed(&["*"], origin));
        }
        let by_label = CorsPolicy { is_by_label: true, ..cors(json!({"allowOrigins": ["https://*.b.example"]})) };
        let allowed = |origin: &'static str| allows(&by_label, &HeaderValue::from_static(origin));
        assert_eq!(
            ["https://x.b.example", "https://x.y.b.example", "https://b.example"].map(allowed),
            [true, false, false]
        );
    }

    /// Returns, as sorted lines, the headers of the preflight response for a PUT with the header `x` from
    /// `https://a.example`.
    fn preflight_headers(value: Value) -> Vec<String> {
        let request = Request::options("/").header(ORIGIN, "https://a.example");
        let request = request.header(ACCESS_CONTROL_REQUEST_METHOD, "PUT").header(ACCESS_CONTROL_REQUEST_HEADERS, "x");
        let (parts, ()) = request.body(()).unwrap().into_parts();
        let cors = cors(value);
        let mut response = preflight(&cors, &parts).unwrap();
        assert_eq!(response.status(), StatusCode::NO_CONTENT);
        set_response_headers(&cors, parts.headers.get(ORIGIN), response.headers_mut());
        let line = |(name, value): (&http::HeaderName, &HeaderValue)| {
            format!("{}: {}", name.as_str().trim_start_matches("access-control-"), value.to_str().unwrap())
        };
        let mut lines: Vec<String> = response.headers().iter().map(line).collect();
        lines.sort();
        lines
    }

    #[test]
    fn preflight_response_reflects_the_policy() {
        assert_eq!(
            preflight_headers(json!({"allowOrigins": ["https://b.example"], "allowMethods": ["*"]})),
            ["vary: Origin"]
        );
        let named = json!({
            "allowOrigins": ["*"], "allowMethods": ["GET", "PUT"], "allowHeaders": ["x", "y"], "exposeHeaders": ["z"],
            "allowCredentials": true, "maxAge": 60,
        });
        let expected = [
            "allow-credentials: true",
            "allow-headers: x, y",
            "allow-methods: GET, PUT",
            "allow-origin: https://a.example",
            "expose-headers: z",
            "max-age: 60",
            "vary: Origin",
        ];
        assert_eq!(preflight_headers(named), expected);
        let allow_all =
            json!({"allowOrigins": ["*"], "allowMethods": ["*"], "allowHeaders": ["*"], "exposeHeaders": ["*"]});
        let expected = [
            "allow-headers: x",
            "allow-methods: PUT",
            "allow-origin: https://a.example",
            "expose-headers: *",
            "max-age: 5",
            "vary: Origin",
        ];
        assert_eq!(preflight_headers(allow_all), expected);
    }

    #[test]
    fn other_requests_get_no_preflight_response() {
        let cors = cors(json!({"allowOrigins": ["*"]}));
        for request in [Request::get("/"), Request::options("/")] {
            let request = request.header(ORIGIN, "https://a.example").body(()).unwrap();
            assert!(preflight(&cors, &request.into_parts().0).is_none());
        }
    }
}
