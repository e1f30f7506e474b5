//! Rewrites the links in proxied HTML to lie under the proxy's path, as is done for redirects: `/style.css` in a page
//! refers to its server, not to this master.
//!
//! This requires buffering the whole page. A page that is too large, too slow or in an unsupported encoding is passed
//! through unchanged, as is anything that is not HTML.

use std::convert::Infallible;
use std::io::Read;
use std::time::Duration;

use axum::Error;
use axum::body::{Body, BodyDataStream, Bytes, HttpBody};
use axum::response::Response;
use flate2::read::MultiGzDecoder;
use futures::{StreamExt, stream};
use html5gum::emitters::callback::{CallbackEmitter, CallbackEvent};
use html5gum::{Span, Tokenizer};
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue};
use tokio::time::{Instant, timeout_at};

use super::location;

/// Maximum size of a page that is rewritten, also after decompression.
const MAX_PAGE_BYTES: usize = 1 << 20;
/// How long to wait for the whole page. Some pages never end and are rendered as they stream.
const BUFFER_TIMEOUT: Duration = Duration::from_secs(2);
/// The HTML attributes that contain URLs.
const URL_ATTRIBUTES: [&[u8]; 10] =
    [b"action", b"background", b"cite", b"data", b"formaction", b"href", b"longdesc", b"manifest", b"poster", b"src"];

/// Rewrites the links of an HTML response to lie under `prefix`. `own_hosts` are the names by which the client and the
/// server know the server.
pub(super) async fn rewrite_links(response: Response, prefix: &str, own_hosts: &[String]) -> Response {
    if !is_html(response.headers()) || response.body().is_end_stream() {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    let mut rest = body.into_data_stream();
    let (buffered, is_complete) = buffer(&mut rest).await;
    let Some(page) = is_complete.then(|| decompressed(&parts.headers, &buffered)).flatten() else {
        return Response::from_parts(parts, Body::from_stream(stream::iter(buffered).chain(rest)));
    };
    parts.headers.remove(CONTENT_ENCODING);
    parts.headers.remove(CONTENT_LENGTH);
    Response::from_parts(parts, Body::from(rewritten(&page, prefix, own_hosts)))
}

/// A range response is not rewritten, because its length is fixed.
fn is_html(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let media_type = content_type.split(';').next().unwrap_or_default().trim();
    media_type.eq_ignore_ascii_case("text/html") && !headers.contains_key(CONTENT_RANGE)
}

/// Buffers the body up to the size and time limits. Also returns whether it is complete.
async fn buffer(body: &mut BodyDataStream) -> (Vec<Result<Bytes, Error>>, bool) {
    let deadline = Instant::now() + BUFFER_TIMEOUT;
    let (mut buffered, mut size) = (Vec::new(), 0);
    while size <= MAX_PAGE_BYTES {
        match timeout_at(deadline, body.next()).await {
            Ok(None) => return (buffered, true),
            Ok(Some(Ok(chunk))) => {
                size += chunk.len();
                buffered.push(Ok(chunk));
            }
            Ok(Some(error)) => {
                buffered.push(error);
                break;
            }
            Err(_) => break,
        }
    }
    (buffered, false)
}

fn decompressed(headers: &HeaderMap, buffered: &[Result<Bytes, Error>]) -> Option<Vec<u8>> {
    let sent: Vec<u8> = buffered.iter().flatten().flat_map(|chunk| chunk.iter().copied()).collect();
    match headers.get(CONTENT_ENCODING).map(HeaderValue::as_bytes) {
        None | Some(b"identity") => Some(sent),
        Some(b"gzip") => {
            let (mut page, max) = (Vec::new(), u64::try_from(MAX_PAGE_BYTES).ok()?);
            MultiGzDecoder::new(&sent[..]).take(max + 1).read_to_end(&mut page).ok()?;
            (page.len() <= MAX_PAGE_BYTES).then_some(page)
        }
        Some(_) => None,
    }
}

/// Rewrites the links and leaves all other bytes unchanged.
fn rewritten(page: &[u8], prefix: &str, own_hosts: &[String]) -> Vec<u8> {
    let (mut changed, mut copied, mut is_url_attribute) = (Vec::with_capacity(page.len()), 0, false);
    let mut emitter = CallbackEmitter::new(|event: CallbackEvent<'_>, span: Span<usize>| {
        match event {
            CallbackEvent::AttributeName { name } => is_url_attribute = URL_ATTRIBUTES.contains(&name),
            CallbackEvent::AttributeValue { .. } if is_url_attribute => {
                let link = page.get(span.start..span.end).and_then(|link| std::str::from_utf8(link).ok());
                if let (Some(before), Some(link)) = (page.get(copied..span.start), link) {
                    changed.extend_from_slice(before);
                    changed.extend_from_slice(location::under_prefix(link, prefix, own_hosts).as_bytes());
                    copied = span.end;
                }
            }
            _ => {}
        }
        None::<Infallible>
    });
    // Do not treat text inside a script as tags.
    emitter.naively_switch_states(true);
    let Ok(()) = Tokenizer::new_with_emitter(page, emitter).finish();
    changed.extend_from_slice(&page[copied..]);
    changed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_links_get_the_proxy_prefix() {
        let hosts = ["10.42.0.7:8080".to_owned()];
        let cases = [
            ("<a href=\"/a?b=1&amp;c=2\">/a</a>", "<a href=\"/p/a?b=1&amp;c=2\">/a</a>"),
            ("<!DOCTYPE html>\r\n<LINK\r\n HREF='/x.css'>\r\n", "<!DOCTYPE html>\r\n<LINK\r\n HREF='/p/x.css'>\r\n"),
            ("<img alt=/a src=/b><form action=/c>", "<img alt=/a src=/p/b><form action=/p/c>"),
            ("<img src=http://10.42.0.7:8080/b>", "<img src=/p/b>"),
            ("<a href=next><a href=\"https://example.com/\">", "<a href=next><a href=\"https://example.com/\">"),
            (
                "<script>'<a href=\"/a\">'</script><!-- <a href=/a> -->",
                "<script>'<a href=\"/a\">'</script><!-- <a href=/a> -->",
            ),
            ("é <a href=\"/\u{e9}\">, a < b, <a href=\"/", "é <a href=\"/p/\u{e9}\">, a < b, <a href=\"/"),
        ];
        for (page, expected) in cases {
            let changed = String::from_utf8(rewritten(page.as_bytes(), "/p", &hosts)).unwrap();
            assert_eq!(changed, expected, "{page}");
        }
    }

    #[test]
    fn gzip_is_decompressed_up_to_the_size_limit() {
        let pack = |bytes: &[u8]| {
            let mut packed = Vec::new();
            flate2::read::GzEncoder::new(bytes, flate2::Compression::fast()).read_to_end(&mut packed).unwrap();
            [Ok(Bytes::from(packed))]
        };
        let headers = HeaderMap::from_iter([(CONTENT_ENCODING, HeaderValue::from_static("gzip"))]);
        assert_eq!(decompressed(&headers, &pack(b"page")), Some(b"page".to_vec()));
        assert_eq!(decompressed(&headers, &pack(&vec![b' '; MAX_PAGE_BYTES + 1])), None);
        assert_eq!(decompressed(&headers, &[Ok(Bytes::from_static(b"no gzip"))]), None);
    }
}
