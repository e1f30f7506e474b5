//! A fake image registry on a host. It serves one image and records the requests.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::hosts::{Host, inside};

const PORT: u16 = 5000;
/// The interval between polls for new connections.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The timeout for reading a request.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

type RequestLog = Arc<Mutex<Vec<String>>>;

/// Serves requests until it is dropped.
pub struct Registry {
    address: SocketAddr,
    requests: RequestLog,
    stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

/// The files of an archive by path, and the digest of the image manifest.
struct ArchiveContents {
    files: BTreeMap<String, Vec<u8>>,
    manifest: String,
}

impl Registry {
    /// Starts the registry on `host`. It serves the image in an archive written by [`save`](crate::images::save), under
    /// any name.
    pub fn start(host: &Host, archive: &Path) -> Result<Registry> {
        let contents = ArchiveContents::read(archive).with_context(|| format!("read {}", archive.display()))?;
        let address = SocketAddr::from((host.address, PORT));
        let listener = inside(&host.namespace_path(), || {
            TcpListener::bind(address).with_context(|| format!("listen on {address}"))
        })?;
        listener.set_nonblocking(true).context("make the listener non-blocking")?;
        let (requests, stopped) = (RequestLog::default(), Arc::new(AtomicBool::new(false)));
        let (request_log, stop_flag) = (requests.clone(), stopped.clone());
        let thread = std::thread::spawn(move || {
            while !stop_flag.load(Ordering::Relaxed) {
                match listener.accept() {
                    // An error only means that the client is gone.
                    Ok((stream, _)) => drop(contents.serve(&stream, &request_log)),
                    Err(_) => std::thread::sleep(POLL_INTERVAL),
                }
            }
        });
        Ok(Registry { address, requests, stopped, thread: Some(thread) })
    }

    /// Returns the address on which it serves plain HTTP.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the requests since the last call, such as `HEAD manifests` and `GET blobs`.
    pub fn requests(&self) -> Vec<String> {
        std::mem::take(&mut *self.requests.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        if self.thread.take().is_some_and(|thread| thread.join().is_err()) {
            eprintln!("the fake registry panicked");
        }
    }
}

impl ArchiveContents {
    fn read(archive: &Path) -> Result<ArchiveContents> {
        let mut files = BTreeMap::new();
        for entry in tar::Archive::new(File::open(archive)?).entries()? {
            let mut entry = entry?;
            let (path, mut bytes) = (entry.path()?.display().to_string(), Vec::new());
            entry.read_to_end(&mut bytes)?;
            files.insert(path, bytes);
        }
        let index: Value = serde_json::from_slice(files.get("index.json").context("the archive has no index.json")?)?;
        let manifest =
            index["manifests"][0]["digest"].as_str().context("the archive's index lists no image")?.to_owned();
        Ok(ArchiveContents { files, manifest })
    }

    /// Serves one request per connection.
    fn serve(&self, mut stream: &TcpStream, requests: &RequestLog) -> Result<()> {
        stream.set_read_timeout(Some(READ_TIMEOUT))?;
        let mut lines = BufReader::new(stream).lines();
        let request = lines.next().context("the client sent no request")??;
        while lines.next().transpose()?.is_some_and(|line| !line.is_empty()) {}
        let (method, rest) = request.split_once(' ').unwrap_or_default();
        let path = rest.split([' ', '?']).next().unwrap_or_default();
        let (parent, name) = path.rsplit_once('/').unwrap_or_default();
        let kind = parent.rsplit('/').next().unwrap_or_default();
        requests.lock().unwrap_or_else(PoisonError::into_inner).push(format!("{method} {kind}"));

        let digest = if name.starts_with("sha256:") { name } else { &self.manifest };
        let found = self.files.get(&format!("blobs/{}", digest.replace(':', "/")));
        let status = if found.is_some() { "200 OK" } else { "404 Not Found" };
        let body = found.map(Vec::as_slice).unwrap_or_default();
        let length = body.len();
        write!(
            stream,
            "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {length}\r\nDocker-Content-Digest: {digest}\r\n\r\n"
        )?;
        stream.write_all(if method == "HEAD" { &[] } else { body })?;
        Ok(())
    }
}
