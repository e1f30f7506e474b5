//! Replaces error responses with pages from a default backend (`custom-http-errors`).

use http::header::{ACCEPT, AUTHORIZATION, CONTENT_LENGTH, IF_MODIFIED_SINCE, IF_NONE_MATCH, RANGE, WWW_AUTHENTICATE};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Request, StatusCode, Version};

use super::exchange::{Exchange, PodReply, Reply, RoutedRequest, is_http2};
use super::forward::{Forwarder, target};
use super::headers;
use super::upload::Upload;
use crate::table::Route;

/// Sets the headers with which ingress-nginx describes an error to a default backend.
pub(super) fn describe_error(request: &mut Parts, status: StatusCode, route: &Route) {
    let text = |text: &str| HeaderValue::from_str(text).ok();
    let described = [
        ("x-code", text(status.as_str())),
        ("x-format", request.headers.get(ACCEPT).cloned()),
        ("x-original-uri", request.uri.path_and_query().and_then(|target| text(target.as_str()))),
        ("x-namespace", text(&route.owner.name.namespace)),
        ("x-ingress-name", text(&route.owner.name.name)),
        ("x-service-name", text(&route.ingress_path.service_name)),
        ("x-service-port", text(&route.ingress_path.service_port)),
    ];
    for (name, value) in described {
        request.headers.remove(name);
        if let Some(value) = value {
            request.headers.insert(name, value);
        }
    }
}

impl Exchange {
    /// Returns the error page for a reply. The reply stays if it needs none, or if the page cannot be fetched.
    pub(super) async fn with_error_page(&self, reply: Reply, request: Parts, routed: &RoutedRequest) -> Reply {
        let (status, headers, is_from_pod) = match &reply {
            Reply::Own(response) => (response.status(), response.headers(), false),
            Reply::Pod(pod) => (pod.response.status(), pod.response.headers(), true),
        };
        if !routed.resolved.route.options.error_pages.replaces(status, is_from_pod) {
            return reply;
        }
        // Without the challenge, a browser would not ask for a password.
        let challenges: Vec<_> =
            headers.get_all(WWW_AUTHENTICATE).iter().map(|value| (WWW_AUTHENTICATE, value.clone())).collect();
        let Some(mut page) = self.fetch_error_page(request, status, routed).await else { return reply };
        page.response.headers_mut().extend(challenges);
        Reply::Pod(page)
    }

    async fn fetch_error_page(&self, mut parts: Parts, status: StatusCode, routed: &RoutedRequest) -> Option<PodReply> {
        let Exchange { shared, client, .. } = self;
        let route = &routed.resolved.route;
        let admitted = shared.admission.take_shares(route, client.address).ok()?;
        let backend = &shared.resolve(routed.error_backend.as_ref()?, route).await;
        let is_http2 = is_http2(backend.protocol);
        headers::prepare_request(&mut parts.headers, *client, &routed.target.authority, is_http2);
        drop_unchecked_headers(&mut parts.headers, route);
        describe_error(&mut parts, status, route);
        let root = parts.uri.query().map_or("/".to_owned(), |query| format!("/?{query}"));
        parts.uri = target(&parts.uri, Some(root), &routed.target.authority, backend.protocol)?;
        parts.version = if is_http2 { Version::HTTP_2 } else { Version::HTTP_11 };
        let forwarder =
            Forwarder { peers: &shared.peers, connector: &shared.connector, backend, route, preferred: None };
        let (response, work) = forwarder.send(Box::new(Request::from_parts(parts, Upload::empty()))).await.ok()?;
        Some(PodReply { response, in_use: (work, admitted), upgrade: None })
    }
}

/// Drops headers that refer to the original body or resource, and identities, because the request may have been denied.
fn drop_unchecked_headers(headers: &mut HeaderMap, route: &Route) {
    headers::drop_ambiguous(headers);
    let dropped = [AUTHORIZATION, CONTENT_LENGTH, IF_MODIFIED_SINCE, IF_NONE_MATCH, RANGE];
    for name in dropped.iter().chain(&route.options.external_auth.response_headers) {
        headers.remove(name);
    }
}
