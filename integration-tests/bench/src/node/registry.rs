//! An image registry on the node's host that generates one large image and serves it from files.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::response::Response;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use http::{StatusCode, Uri};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::task::JoinHandle;
use tokio_util::io::ReaderStream;
use xebec_integration_tests::hosts::{Host, inside};
use xebec_integration_tests::images::{architecture, find_busybox};

use super::pods::SLEEP;

/// A loopback address, for which all clients use plain HTTP without being configured to.
const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 5000);
const TAG: &str = "1";
const LAYERS: usize = 4;
/// The fastest gzip level that codes bytes by their frequency.
const COMPRESSION_LEVEL: u32 = 2;
/// Read buffer size for serving files.
const READ_BUFFER_BYTES: usize = 1 << 20;
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
const LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

/// A blob or manifest, addressed by its digest.
struct Content {
    digest: String,
    media_type: &'static str,
    path: PathBuf,
    size: u64,
    /// Whether it was requested since the last check.
    was_requested: AtomicBool,
}

impl Content {
    fn descriptor(&self) -> Value {
        json!({"mediaType": self.media_type, "digest": self.digest, "size": self.size})
    }
}

/// A registry that serves until it is dropped.
pub(super) struct Registry {
    contents: Contents,
    server: JoinHandle<()>,
}

impl Registry {
    /// Generates an image with `megabytes` of files and serves it. Must be called within a Tokio runtime.
    pub(super) fn start(host: &Host, directory: &Path, megabytes: u64) -> Result<Registry> {
        std::fs::create_dir_all(directory).with_context(|| format!("create {}", directory.display()))?;
        let contents = Arc::new(write_image(directory, megabytes).context("generate the large image")?);
        let listener =
            inside(&host.namespace_path(), || TcpListener::bind(ADDRESS).context("listen on the registry address"))?;
        listener.set_nonblocking(true).context("listen on the registry address")?;
        let listener = tokio::net::TcpListener::from_std(listener).context("listen on the registry address")?;
        let router = Router::new().fallback(handle_request).with_state(contents.clone());
        let server = tokio::spawn(async move {
            if let Err(error) = axum::serve(listener, router).await {
                tracing::warn!(%error, "registry server failed");
            }
        });
        Ok(Registry { contents, server })
    }

    /// Fails unless all layers were requested since the last call. A client with cached layers would appear very fast.
    pub(super) fn check_pulled(&self, client: &str) -> Result<()> {
        let layers = self.contents.iter().filter(|content| content.media_type == LAYER);
        let pulled = layers.filter(|layer| layer.was_requested.swap(false, Ordering::Relaxed)).count();
        ensure!(pulled == LAYERS, "{client} pulled only {pulled} of {LAYERS} layers");
        Ok(())
    }

    /// Returns the image reference.
    pub(super) fn image() -> String {
        format!("{ADDRESS}/bench/large:{TAG}")
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        self.server.abort();
    }
}

type Contents = Arc<Vec<Content>>;

/// Serves a request by tag or digest. The manifest is first in `contents`, and only it has a tag.
async fn handle_request(State(contents): State<Contents>, uri: Uri) -> Response {
    let reference = uri.path().rsplit('/').next().unwrap_or_default();
    let found = match reference {
        "" => return Response::new(Body::empty()),
        TAG => contents.first(),
        digest => contents.iter().find(|content| content.digest == digest),
    };
    let Some(content) = found else { return error_response(StatusCode::NOT_FOUND) };
    content.was_requested.store(true, Ordering::Relaxed);
    let Ok(file) = tokio::fs::File::open(&content.path).await else {
        return error_response(StatusCode::INTERNAL_SERVER_ERROR);
    };
    let response = Response::builder()
        .header(CONTENT_TYPE, content.media_type)
        .header(CONTENT_LENGTH, content.size)
        .header("docker-content-digest", &content.digest);
    let response = response.body(Body::from_stream(ReaderStream::with_capacity(file, READ_BUFFER_BYTES)));
    response.unwrap_or_else(|_| error_response(StatusCode::INTERNAL_SERVER_ERROR))
}

fn error_response(status: StatusCode) -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

/// Writes the image and returns its manifest, config and layers, in that order.
fn write_image(directory: &Path, megabytes: u64) -> Result<Vec<Content>> {
    let size = (megabytes << 20) / LAYERS as u64;
    let layers = (0..LAYERS).map(|number| layer(&directory.join(format!("layer-{number}")), number, size));
    let (layers, diff_ids): (Vec<Content>, Vec<String>) = layers.collect::<Result<Vec<_>>>()?.into_iter().unzip();
    let config = json!({
        "architecture": architecture(), "os": "linux", "config": {"Env": ["PATH=/bin"], "Cmd": SLEEP},
        "rootfs": {"type": "layers", "diff_ids": diff_ids},
    });
    let config = write_json_blob(&directory.join("config"), CONFIG, &config)?;
    let descriptors: Vec<Value> = layers.iter().map(Content::descriptor).collect();
    let manifest = json!({
        "schemaVersion": 2, "mediaType": MANIFEST, "config": config.descriptor(), "layers": descriptors,
    });
    let manifest = write_json_blob(&directory.join("manifest"), MANIFEST, &manifest)?;
    Ok([manifest, config].into_iter().chain(layers).collect())
}

fn write_json_blob(path: &Path, media_type: &'static str, value: &Value) -> Result<Content> {
    let text = value.to_string();
    std::fs::write(path, &text).with_context(|| format!("write {}", path.display()))?;
    let mut digest = Sha256::new();
    digest.update(&text);
    Ok(Content {
        digest: format_digest(digest),
        media_type,
        path: path.to_owned(),
        size: text.len() as u64,
        was_requested: false.into(),
    })
}

/// Writes a layer with one file of `size` bytes; the first layer also gets an executable. Also returns the digest of
/// the uncompressed tar (the diff ID).
fn layer(path: &Path, number: usize, size: u64) -> Result<(Content, String)> {
    let file = File::create(path).with_context(|| format!("write {}", path.display()))?;
    let compressed = GzEncoder::new(DigestWriter::new(file), Compression::new(COMPRESSION_LEVEL));
    let mut tar = tar::Builder::new(DigestWriter::new(compressed));
    if number == 0 {
        let binary = find_busybox()?;
        let bytes = std::fs::read(&binary).with_context(|| format!("read {binary}"))?;
        tar.append_data(&mut header(bytes.len() as u64), format!("bin/{}", SLEEP[0]), bytes.as_slice())?;
    }
    tar.append_data(&mut header(size), format!("data-{number}"), Noise(number as u64 + 1).take(size))?;
    let DigestWriter { inner: compressed, digest: uncompressed, .. } = tar.into_inner()?;
    let DigestWriter { digest, size, .. } = compressed.finish()?;
    let content = Content {
        digest: format_digest(digest),
        media_type: LAYER,
        path: path.to_owned(),
        size,
        was_requested: false.into(),
    };
    Ok((content, format_digest(uncompressed)))
}

fn header(size: u64) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o755);
    header.set_size(size);
    header
}

fn format_digest(digest: Sha256) -> String {
    let digest: String = digest.finalize().iter().map(|byte| format!("{byte:02x}")).collect();
    format!("sha256:{digest}")
}

/// A writer that computes the digest and size of the data passing through it.
struct DigestWriter<W> {
    inner: W,
    digest: Sha256,
    size: u64,
}

impl<W> DigestWriter<W> {
    fn new(inner: W) -> DigestWriter<W> {
        DigestWriter { inner, digest: Sha256::new(), size: 0 }
    }
}

impl<W: Write> Write for DigestWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.digest.update(&bytes[..written]);
        self.size += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

/// Pseudo-random bytes that compress to three quarters of their size, like executables. Deterministic for a seed, which
/// must not be zero.
struct Noise(u64);

impl Read for Noise {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        const LOW_SIX_BITS_MASK: u64 = 0x3f3f_3f3f_3f3f_3f3f;
        for part in buffer.chunks_mut(8) {
            self.0 ^= self.0 << 13;
            self.0 ^= self.0 >> 7;
            self.0 ^= self.0 << 17;
            part.copy_from_slice(&(self.0 & LOW_SIX_BITS_MASK).to_le_bytes()[..part.len()]);
        }
        Ok(buffer.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layer_digests_and_size_match_its_contents() {
        let directory = tempfile::tempdir().unwrap();
        let (content, uncompressed) = layer(&directory.path().join("layer"), 1, 100_000).unwrap();
        let compressed = std::fs::read(&content.path).unwrap();
        assert_eq!(content.size, compressed.len() as u64);
        let digest = |bytes: &[u8]| format_digest(Sha256::new_with_prefix(bytes));
        assert_eq!(content.digest, digest(&compressed));
        let mut tar = Vec::new();
        flate2::read::GzDecoder::new(compressed.as_slice()).read_to_end(&mut tar).unwrap();
        assert_eq!(uncompressed, digest(&tar));
        assert!((60_000..90_000).contains(&compressed.len()), "{}", compressed.len());
    }
}
