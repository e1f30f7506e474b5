//! Serves the embedded bundle. Every path outside `/assets/` is a view, and gets the same page.

use std::io::Read;

use axum::response::{IntoResponse, Response};
use flate2::read::GzDecoder;
use http::HeaderMap;
use http::header::{ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, VARY};
use xebec_console::compressed_file;
use xebec_model::Status;
use xebec_proto::headers::list_items;

/// Trusted Types without a policy make the browser refuse every string as HTML or script.
const POLICY: &str = "default-src 'none'; script-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
    form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";
/// For files whose names contain their hash.
const IMMUTABLE: &str = "max-age=31536000, immutable";

pub(super) fn serve(path: &str, headers: &HeaderMap) -> Result<Response, Status> {
    let Some(name) = path.strip_prefix("/assets/") else { return page() };
    let compressed = compressed_file(name).ok_or_else(Status::no_such_resource)?;
    let (content_type, caching) = match name.rsplit('.').next() {
        Some("js") => ("text/javascript; charset=utf-8", IMMUTABLE),
        Some("css") => ("text/css; charset=utf-8", IMMUTABLE),
        Some("svg") => ("image/svg+xml", IMMUTABLE),
        _ => ("text/plain; charset=utf-8", "no-cache"),
    };
    let common = [(CONTENT_TYPE, content_type), (CACHE_CONTROL, caching), (VARY, "accept-encoding")];
    if list_items(headers, ACCEPT_ENCODING).any(|coding| coding == "gzip") {
        return Ok((common, [(CONTENT_ENCODING, "gzip")], compressed).into_response());
    }
    Ok((common, decompress(compressed)?).into_response())
}

/// The nonce is for the style elements of the terminal and the editor.
fn page() -> Result<Response, Status> {
    let nonce = super::sign_in::secret();
    let html = decompress(compressed_file("index.html").ok_or_else(Status::no_such_resource)?)?;
    let policy = format!("{POLICY}; style-src 'self' 'nonce-{nonce}'");
    let headers = [(CONTENT_TYPE, "text/html; charset=utf-8"), (CONTENT_SECURITY_POLICY, &policy)];
    Ok((headers, html.replace("%NONCE%", &nonce)).into_response())
}

fn decompress(compressed: &[u8]) -> Result<String, Status> {
    let mut text = String::new();
    GzDecoder::new(compressed).read_to_string(&mut text).map_err(Status::internal)?;
    Ok(text)
}
