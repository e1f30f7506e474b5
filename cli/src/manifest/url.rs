//! Downloads manifests over HTTP or HTTPS.

use std::io;
use std::path::Path;
use std::time::Duration;

use reqwest::{Client, Response, Url};
use xebec_apiserver::outbound::tls::Trust;
use xebec_apiserver::outbound::web;
use xebec_apiserver::outbound::web::is_loopback;
use xebec_cli_input::text;

/// Timeout for the whole response.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the URL if `path` is one.
pub(super) fn as_url(path: &Path) -> Option<&str> {
    path.to_str().filter(|text| text.starts_with("https://") || text.starts_with("http://"))
}

/// Downloads a URL as text. Blocking.
pub(super) fn read(url: &str) -> io::Result<String> {
    let url = Url::parse(url).map_err(io::Error::other)?;
    // The caller may be inside a runtime, where blocking on another runtime is not allowed.
    let reading = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(fetch(url))
    });
    let bytes =
        reading.join().unwrap_or_else(|_| Err(io::Error::other("internal error: the download thread panicked")))?;
    text::read_from(bytes.as_slice())
}

async fn fetch(url: Url) -> io::Result<Vec<u8>> {
    let client = client(&url)?;
    let response = client.get(url).send().await.and_then(Response::error_for_status);
    let (mut response, mut bytes) = (response.map_err(io::Error::other)?, Vec::new());
    // Stop just past the limit; `text::read_from` then rejects the oversized body.
    while bytes.len() as u64 <= text::MAX_TEXT_SIZE
        && let Some(chunk) = response.chunk().await.map_err(io::Error::other)?
    {
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

fn client(url: &Url) -> io::Result<Client> {
    let builder = web::client(&Trust::System, is_loopback(url)).map_err(io::Error::other)?;
    // Never follow a redirect from HTTPS to HTTP.
    builder.https_only(url.scheme() == "https").timeout(DOWNLOAD_TIMEOUT).build().map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;

    use super::*;

    /// Returns the result of reading from a server that sends this response.
    fn check(response: &'static str) -> Result<String, String> {
        let server = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("http://{}/a.yaml", server.local_addr().expect("a local address"));
        let serving = std::thread::spawn(move || {
            let (mut client, _) = server.accept().expect("the client connects");
            let mut request = [0; 1024];
            let length = client.read(&mut request).unwrap();
            client.write_all(response.as_bytes()).expect("the response is sent");
            String::from_utf8_lossy(&request[..length]).into_owned()
        });
        let read = read(&url).map_err(|error| error.to_string());
        assert!(serving.join().expect("the server thread finishes").starts_with("GET /a.yaml HTTP/1.1\r\n"));
        read
    }

    #[test]
    fn downloads_a_file_and_reports_http_errors() {
        let good = check("HTTP/1.1 200 OK\r\ncontent-length: 7\r\nconnection: close\r\n\r\nkind: A");
        assert_eq!(good.as_deref(), Ok("kind: A"));
        let missing = check("HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
        assert!(missing.as_ref().is_err_and(|error| error.contains("404")), "{missing:?}");
    }

    #[test]
    fn urls_are_distinguished_from_files() {
        assert_eq!(as_url(Path::new("https://example.org/a.yaml")), Some("https://example.org/a.yaml"));
        assert_eq!(as_url(Path::new("https.yaml")), None);
        let is_local = |text: &str| is_loopback(&Url::parse(text).expect(text));
        assert!(is_local("http://localhost:8000/") && is_local("http://[::1]/") && !is_local("http://10.0.0.1/"));
    }
}
