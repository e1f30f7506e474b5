//! Implements the redirect filter of Gateway API routes.

use http::{StatusCode, Uri};
use xebec_gateway::spec::Redirect;

use super::rejection::Rejection;
use super::target::RequestTarget;
use crate::proxy::frontend::client::Client;

/// Builds the redirect response. `path`, if set, replaces the requested path.
pub(super) fn build_redirect(
    redirect: &Redirect,
    path: Option<&str>,
    client: Client,
    target: &RequestTarget,
    uri: &Uri,
) -> Rejection {
    let current_scheme = if client.is_secure { "https" } else { "http" };
    let scheme = redirect.scheme.as_deref().unwrap_or(current_scheme);
    let default_port = if scheme == "https" { 443 } else { 80 };
    let scheme_port = redirect.scheme.as_ref().map(|_| default_port);
    let port = redirect.port.or(scheme_port).unwrap_or(client.port);
    let port = if port == default_port { String::new() } else { format!(":{port}") };
    let host = redirect.hostname.as_deref().unwrap_or_else(|| target.authority.host());
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let status = redirect.status_code.and_then(|status| StatusCode::from_u16(status).ok()).unwrap_or(StatusCode::FOUND);
    Rejection::Redirect(status, format!("{scheme}://{host}{port}{}{query}", path.unwrap_or_else(|| uri.path())))
}

#[cfg(test)]
mod tests {
    use http::Request;
    use serde_json::{Value, json};
    use xebec_gateway::protocol::PortProtocol;

    use super::*;
    use crate::table::EntryPoint;

    #[test]
    fn unset_redirect_fields_default_to_the_request() {
        let parts = Request::get("/a?b=c").header("host", "a.example:99").body(()).unwrap().into_parts().0;
        let target = RequestTarget::read(&parts).unwrap();
        let check = |redirect: Value, path: Option<&str>, entry_point: EntryPoint, expected: &str| {
            let redirect: Redirect = serde_json::from_value(redirect).unwrap();
            let client = Client::new([192, 0, 2, 7].into(), entry_point);
            let actual = build_redirect(&redirect, path, client, &target, &parts.uri);
            assert_eq!(
                actual,
                Rejection::Redirect(StatusCode::FOUND, expected.to_owned()),
                "{redirect:?} at {entry_point:?}"
            );
        };
        let dedicated = EntryPoint::Own { pod_port: 10_000, port: 8080, port_protocol: PortProtocol::Http };
        check(json!({}), None, EntryPoint::Http, "http://a.example/a?b=c");
        check(json!({"hostname": "b.example"}), Some("/x"), EntryPoint::Https, "https://b.example/x?b=c");
        check(json!({"scheme": "https"}), None, dedicated, "https://a.example/a?b=c");
        check(json!({"port": 8443, "scheme": "https"}), None, EntryPoint::Http, "https://a.example:8443/a?b=c");
        check(json!({"port": 443}), None, EntryPoint::Http, "http://a.example:443/a?b=c");
        check(json!({}), None, dedicated, "http://a.example:8080/a?b=c");
        check(json!({"port": 80}), None, dedicated, "http://a.example/a?b=c");
    }
}
