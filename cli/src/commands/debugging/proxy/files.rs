//! Serves static files (`--www`), for web pages that call the API.

use std::io::ErrorKind;
use std::path::{Component, Path};

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Response, StatusCode};
use http_body_util::Full;

/// Content types by file extension.
const CONTENT_TYPES: [(&str, &str); 9] = [
    ("html", "text/html; charset=utf-8"),
    ("css", "text/css; charset=utf-8"),
    ("js", "text/javascript; charset=utf-8"),
    ("json", "application/json"),
    ("svg", "image/svg+xml"),
    ("png", "image/png"),
    ("ico", "image/x-icon"),
    ("wasm", "application/wasm"),
    ("txt", "text/plain; charset=utf-8"),
];

/// Serves a file or, for a directory, its `index.html`.
pub(super) fn serve(dir: &Path, name: &str) -> Response<Full<Bytes>> {
    let name = Path::new(name.trim_start_matches('/'));
    let is_below = name.components().all(|part| matches!(part, Component::Normal(_)));
    let path = dir.join(name);
    let path = if path.is_dir() { path.join("index.html") } else { path };
    let read = if is_below { std::fs::read(&path) } else { Err(ErrorKind::NotFound.into()) };
    let (code, content) = match read {
        Ok(content) => (StatusCode::OK, content),
        Err(error) if error.kind() == ErrorKind::NotFound => (StatusCode::NOT_FOUND, b"404 page not found\n".to_vec()),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n").into_bytes()),
    };
    let mut response = Response::new(Full::from(content));
    *response.status_mut() = code;
    let known = CONTENT_TYPES.iter().find(|(extension, _)| path.extension().is_some_and(|actual| actual == *extension));
    if let Some((_, kind)) = known.filter(|_| code == StatusCode::OK) {
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_outside_the_directory_are_not_served() {
        let home = tempfile::tempdir().expect("a temporary directory");
        let dir = home.path().join("www");
        std::fs::create_dir(&dir).unwrap();
        std::fs::write(dir.join("index.html"), "<p>").unwrap();
        std::fs::write(home.path().join("secret"), "x").unwrap();
        for (name, code) in [("", 200), ("index.html", 200), ("nope", 404), ("../secret", 404), ("/etc/hostname", 404)]
        {
            assert_eq!(serve(&dir, name).status(), code, "{name}");
        }
        assert_eq!(serve(&dir, "").headers()[CONTENT_TYPE], "text/html; charset=utf-8");
    }
}
