//! Serves one repository to restic, in its REST protocol.
//!
//! Locks and new snapshots stay in memory. So a killed restic leaves no lock, and only the snapshot of a backup's last
//! pass is ever stored.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::body::{Body, to_bytes};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::TryFutureExt;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, RANGE};
use http::{Method, Request, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::{Value, json};
use tokio::io::DuplexStream;
use tokio::sync::mpsc;
use xebec_proto::task;

use super::files::{Files, MAX_FILE_BYTES, unless_missing};
use super::key::sha256;

/// In the order in which they can be deleted without leaving a reference to what is gone.
const KINDS: [&str; 5] = ["snapshots", "index", "data", "locks", "keys"];
const CONFIG: &str = "config";
const LISTING: &str = "application/vnd.x.restic.rest.v2";
/// restic uses five, and one for its lock.
const MAX_REQUESTS: u32 = 16;
const MAX_HELD_FILES: usize = 16;
const MAX_HELD_BYTES: usize = 64 << 10;

/// Each level includes the earlier ones.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(in crate::volumes) enum Access {
    Read,
    Append,
    Prune,
    Create,
}

pub(in crate::volumes) struct Repository {
    files: Files,
    directory: String,
    pub(in crate::volumes) password: String,
    /// By full name, oldest first.
    held: Mutex<Vec<(String, Bytes)>>,
}

pub(super) fn is_id(name: &str) -> bool {
    name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn base_name(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or_default()
}

impl Repository {
    pub(super) fn new(files: Files, directory: String, password: String) -> Arc<Repository> {
        Arc::new(Repository { files, directory, password, held: Mutex::default() })
    }

    /// Returns whether restic must create the repository, after removing the key of an interrupted attempt.
    pub(in crate::volumes) async fn prepare(&self) -> io::Result<bool> {
        if self.files.size(&self.name(CONFIG, "")).await?.is_some() {
            return Ok(false);
        }
        let keys = self.name("keys", "");
        if self.files.list(&self.directory).await?.iter().any(|(name, _)| !name.starts_with(&keys)) {
            return Err(io::Error::other(format!("{}/{CONFIG} is missing", self.directory)));
        }
        self.remove().await.map(|()| true)
    }

    pub(in crate::volumes) async fn remove(&self) -> io::Result<()> {
        for kind in KINDS {
            if kind == "keys" {
                self.files.remove(&self.name(CONFIG, "")).await?;
            }
            for (name, _) in self.files.list(&self.name(kind, "")).await? {
                self.files.remove(&name).await?;
            }
        }
        Ok(())
    }

    pub(in crate::volumes) async fn has_snapshot(&self, id: &str) -> io::Result<bool> {
        Ok(self.files.size(&self.name("snapshots", id)).await?.is_some())
    }

    /// Returns the ID of the snapshot that restic wrote last, and drops the others.
    pub(in crate::volumes) fn keep_last_snapshot(&self) -> io::Result<String> {
        let mut held = self.held();
        let last = held.drain(..).rfind(|(name, _)| name.starts_with(&self.name("snapshots", "")));
        held.extend(last);
        held.first()
            .map(|(name, _)| base_name(name).to_owned())
            .ok_or_else(|| io::Error::other("restic wrote no snapshot"))
    }

    pub(in crate::volumes) async fn store_snapshot(&self) -> io::Result<()> {
        self.keep_last_snapshot()?;
        let held = std::mem::take(&mut *self.held());
        for (name, content) in held {
            self.files.write(&name, content).await?;
        }
        Ok(())
    }

    /// Returns only with the store's first error, on which restic would spend up to 15 minutes.
    pub(in crate::volumes) async fn serve(self: Arc<Self>, access: Access, connection: DuplexStream) -> io::Error {
        let (errors, mut failed) = mpsc::channel(1);
        let service = hyper::service::service_fn(|request: Request<hyper::body::Incoming>| {
            let errors = errors.clone();
            self.clone().respond(access, request.map(Body::new)).map_err(move |error| {
                errors.try_send(error).ok();
                "the store has failed"
            })
        });
        let mut server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
        server.max_concurrent_streams(MAX_REQUESTS).max_frame_size(256 << 10).initial_connection_window_size(8 << 20);
        let serving = server.serve_connection(TokioIo::new(connection), service);
        let error = tokio::select! {
            error = failed.recv() => error,
            _ = serving => failed.recv().await,
        };
        error.unwrap_or_else(|| io::ErrorKind::BrokenPipe.into())
    }

    async fn respond(self: Arc<Self>, access: Access, request: Request<Body>) -> io::Result<Response> {
        let (head, body) = request.into_parts();
        let path = head.uri.path().trim_start_matches('/');
        let (kind, id) = path.split_once('/').unwrap_or((path, ""));
        let status = match (&head.method, KINDS.contains(&kind)) {
            (&Method::POST, _) if path.is_empty() => StatusCode::OK,
            (&Method::GET, true) if id.is_empty() => return self.list(kind).await,
            (_, is_kind) if path != CONFIG && !(is_kind && is_id(id)) => StatusCode::NOT_FOUND,
            (&Method::HEAD, _) => return self.head(&self.name(kind, id)).await,
            (&Method::GET, _) => {
                let wanted = head.headers.get(RANGE).and_then(|header| range(header.to_str().ok()?));
                return self.get(&self.name(kind, id), wanted).await;
            }
            (method, _) if needed_access(method, kind).is_none_or(|needed| access < needed) => StatusCode::FORBIDDEN,
            (&Method::POST, _) => self.post(kind, id, body).await?,
            _ if kind == "locks" => {
                self.held().retain(|(name, _)| *name != self.name(kind, id));
                StatusCode::OK
            }
            _ => self.files.remove(&self.name(kind, id)).await.map(|()| StatusCode::OK)?,
        };
        Ok(status.into_response())
    }

    async fn list(&self, kind: &str) -> io::Result<Response> {
        let directory = self.name(kind, "");
        let mut files = BTreeMap::new();
        if kind != "locks" {
            files.extend(self.files.list(&directory).await?);
        }
        files.extend(self.held().iter().map(|(name, content)| (name.clone(), content.len() as u64)));
        let listed = files.iter().filter(|(name, _)| name.starts_with(&directory) && is_id(base_name(name)));
        let listed: Value = listed.map(|(name, size)| json!({"name": base_name(name), "size": size})).collect();
        Ok(([(CONTENT_TYPE, LISTING)], listed.to_string()).into_response())
    }

    async fn head(&self, name: &str) -> io::Result<Response> {
        let size = match self.held_file(name) {
            Some(content) => Some(content.len() as u64),
            None => self.files.size(name).await?,
        };
        Ok(size.map(|size| [(CONTENT_LENGTH, size)]).ok_or(StatusCode::NOT_FOUND).into_response())
    }

    async fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Response> {
        let status = if range.is_some() { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK };
        let content = match self.held_file(name) {
            Some(content) => Some(content),
            None => unless_missing(self.files.read(name, range).await)?,
        };
        Ok(content.map(|content| (status, content)).ok_or(StatusCode::NOT_FOUND).into_response())
    }

    /// A file is named by its checksum, so a node cannot replace one with other content.
    async fn post(&self, kind: &str, id: &str, body: Body) -> io::Result<StatusCode> {
        let is_held = ["locks", "snapshots"].contains(&kind);
        let limit = if is_held { MAX_HELD_BYTES } else { MAX_FILE_BYTES };
        let content = to_bytes(body, limit).await.map_err(io::Error::other)?;
        let hashed = content.clone();
        if kind != CONFIG && task::spawn_blocking(move || sha256(&hashed)).await? != id {
            return Ok(StatusCode::BAD_REQUEST);
        }
        if !is_held {
            return self.files.write(&self.name(kind, id), content).await.map(|()| StatusCode::OK);
        }
        let mut held = self.held();
        if held.len() >= MAX_HELD_FILES {
            return Ok(StatusCode::FORBIDDEN);
        }
        held.push((self.name(kind, id), content));
        Ok(StatusCode::OK)
    }

    fn name(&self, kind: &str, id: &str) -> String {
        match id.get(..2) {
            None => format!("{}/{kind}", self.directory),
            Some(start) if kind == "data" => format!("{}/data/{start}/{id}", self.directory),
            Some(_) => format!("{}/{kind}/{id}", self.directory),
        }
    }

    fn held_file(&self, name: &str) -> Option<Bytes> {
        self.held().iter().find(|(held, _)| held == name).map(|(_, content)| content.clone())
    }

    fn held(&self) -> MutexGuard<'_, Vec<(String, Bytes)>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn needed_access(method: &Method, kind: &str) -> Option<Access> {
    match (method, kind) {
        (&Method::POST | &Method::DELETE, "locks") => Some(Access::Read),
        (&Method::POST, "keys" | CONFIG) => Some(Access::Create),
        (&Method::POST, _) => Some(Access::Append),
        (&Method::DELETE, "data" | "index") => Some(Access::Prune),
        _ => None,
    }
}

/// restic asks for a whole file as `bytes=0-`.
fn range(header: &str) -> Option<Range<u64>> {
    let (first, last) = header.strip_prefix("bytes=")?.split_once('-')?;
    Some(first.parse().ok()?..last.parse::<u64>().ok()?.checked_add(1)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn node_cannot_leave_its_repository_or_exceed_its_access() {
        let root = tempfile::tempdir().unwrap();
        let repository = Repository::new(Files::Directory(root.path().into()), "shop/data".into(), String::new());
        let call = async |access, method: &str, path: &str, body: &'static str| {
            let uri = path.replace("ID", &sha256(b"pack"));
            let request = Request::builder().method(method).uri(uri).body(Body::from(body)).unwrap();
            repository.clone().respond(access, request).await.unwrap().status().as_u16()
        };
        assert_eq!(call(Access::Read, "POST", "/data/ID", "pack").await, 403);
        assert_eq!(call(Access::Append, "POST", "/data/ID", "pack").await, 200);
        assert_eq!(call(Access::Append, "POST", "/data/ID", "other").await, 400);
        assert_eq!(call(Access::Append, "DELETE", "/data/ID", "").await, 403);
        assert_eq!(call(Access::Prune, "POST", "/config", "pack").await, 403);
        assert_eq!(call(Access::Prune, "DELETE", "/snapshots/ID", "").await, 403);
        assert_eq!(call(Access::Read, "GET", "/data/ID", "").await, 200);
        for path in ["/../data/data/ID", "/data/../data/ID", "/config/ID", "/../ID", "/data/%2e%2e"] {
            assert_eq!(call(Access::Create, "POST", path, "pack").await, 404, "{path}");
        }
        assert!(repository.prepare().await.is_err(), "data without a config must not be overwritten");

        assert_eq!(call(Access::Append, "POST", "/snapshots/ID", "pack").await, 200);
        assert!(!repository.has_snapshot(&sha256(b"pack")).await.unwrap());
        repository.store_snapshot().await.unwrap();
        assert!(repository.has_snapshot(&sha256(b"pack")).await.unwrap());
    }
}
