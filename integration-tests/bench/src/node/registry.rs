//! A registry with one large image, on the node's host: made here, and served from files.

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

/// Loopback, where all who pull speak plain HTTP by themselves.
const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 5000);
const TAG: &str = "1";
const LAYERS: usize = 4;
/// The quickest level that packs bytes by how often they occur.
const FAST: u32 = 2;
/// What is read of a file at a time.
const PIECE: usize = 1 << 20;
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
const LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

/// Something that is asked for by its digest.
struct Content {
    digest: String,
    media_type: &'static str,
    path: PathBuf,
    size: u64,
    /// Since that was last looked at.
    was_asked_for: AtomicBool,
}

impl Content {
    fn descriptor(&self) -> Value {
        json!({"mediaType": self.media_type, "digest": self.digest, "size": self.size})
    }
}

/// A registry that answers until it is dropped.
pub(super) struct Registry {
    contents: Contents,
    serving: JoinHandle<()>,
}

impl Registry {
    /// Makes an image with so many megabytes of files, and serves it. Must be called within a runtime.
    pub(super) fn start(host: &Host, directory: &Path, megabytes: u64) -> Result<Registry> {
        std::fs::create_dir_all(directory).with_context(|| format!("make {}", directory.display()))?;
        let contents = Arc::new(make(directory, megabytes).context("make a large image")?);
        let listener = inside(&host.namespace_path(), || TcpListener::bind(ADDRESS).context("listen as a registry"))?;
        listener.set_nonblocking(true).context("listen as a registry")?;
        let listener = tokio::net::TcpListener::from_std(listener).context("listen as a registry")?;
        let router = Router::new().fallback(answer).with_state(contents.clone());
        let serving = tokio::spawn(async move {
            if let Err(error) = axum::serve(listener, router).await {
                tracing::warn!(%error, "the registry has ended");
            }
        });
        Ok(Registry { contents, serving })
    }

    /// An error unless all layers were asked for since the last call: who had them already would seem very fast.
    pub(super) fn check_pulled(&self, by: &str) -> Result<()> {
        let layers = self.contents.iter().filter(|content| content.media_type == LAYER);
        let pulled = layers.filter(|layer| layer.was_asked_for.swap(false, Ordering::Relaxed)).count();
        ensure!(pulled == LAYERS, "{by} has pulled {pulled} of {LAYERS} layers");
        Ok(())
    }

    /// What the image is called.
    pub(super) fn image() -> String {
        format!("{ADDRESS}/bench/large:{TAG}")
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

type Contents = Arc<Vec<Content>>;

/// The manifest comes first; it alone has a tag.
async fn answer(State(contents): State<Contents>, uri: Uri) -> Response {
    let asked = uri.path().rsplit('/').next().unwrap_or_default();
    let found = match asked {
        "" => return Response::new(Body::empty()),
        TAG => contents.first(),
        digest => contents.iter().find(|content| content.digest == digest),
    };
    let Some(content) = found else { return refusal(StatusCode::NOT_FOUND) };
    content.was_asked_for.store(true, Ordering::Relaxed);
    let Ok(file) = tokio::fs::File::open(&content.path).await else {
        return refusal(StatusCode::INTERNAL_SERVER_ERROR);
    };
    let answer = Response::builder()
        .header(CONTENT_TYPE, content.media_type)
        .header(CONTENT_LENGTH, content.size)
        .header("docker-content-digest", &content.digest);
    let answer = answer.body(Body::from_stream(ReaderStream::with_capacity(file, PIECE)));
    answer.unwrap_or_else(|_| refusal(StatusCode::INTERNAL_SERVER_ERROR))
}

fn refusal(status: StatusCode) -> Response {
    let mut answer = Response::new(Body::empty());
    *answer.status_mut() = status;
    answer
}

/// The manifest, the configuration and the layers.
fn make(directory: &Path, megabytes: u64) -> Result<Vec<Content>> {
    let size = (megabytes << 20) / LAYERS as u64;
    let layers = (0..LAYERS).map(|number| layer(&directory.join(format!("layer-{number}")), number, size));
    let (layers, diff_ids): (Vec<Content>, Vec<String>) = layers.collect::<Result<Vec<_>>>()?.into_iter().unzip();
    let config = json!({
        "architecture": architecture(), "os": "linux", "config": {"Env": ["PATH=/bin"], "Cmd": SLEEP},
        "rootfs": {"type": "layers", "diff_ids": diff_ids},
    });
    let config = document(&directory.join("config"), CONFIG, &config)?;
    let descriptors: Vec<Value> = layers.iter().map(Content::descriptor).collect();
    let manifest = json!({
        "schemaVersion": 2, "mediaType": MANIFEST, "config": config.descriptor(), "layers": descriptors,
    });
    let manifest = document(&directory.join("manifest"), MANIFEST, &manifest)?;
    Ok([manifest, config].into_iter().chain(layers).collect())
}

fn document(path: &Path, media_type: &'static str, value: &Value) -> Result<Content> {
    let text = value.to_string();
    std::fs::write(path, &text).with_context(|| format!("write {}", path.display()))?;
    let mut digest = Sha256::new();
    digest.update(&text);
    Ok(Content {
        digest: named(digest),
        media_type,
        path: path.to_owned(),
        size: text.len() as u64,
        was_asked_for: false.into(),
    })
}

/// One file as large as that, and in the first layer a program to run. Also gives the digest of what is packed.
fn layer(path: &Path, number: usize, size: u64) -> Result<(Content, String)> {
    let file = File::create(path).with_context(|| format!("write {}", path.display()))?;
    let packed = GzEncoder::new(Digesting::new(file), Compression::new(FAST));
    let mut tar = tar::Builder::new(Digesting::new(packed));
    if number == 0 {
        let program = find_busybox()?;
        let bytes = std::fs::read(&program).with_context(|| format!("read {program}"))?;
        tar.append_data(&mut header(bytes.len() as u64), format!("bin/{}", SLEEP[0]), bytes.as_slice())?;
    }
    tar.append_data(&mut header(size), format!("data-{number}"), Noise(number as u64 + 1).take(size))?;
    let Digesting { into: packed, digest: unpacked, .. } = tar.into_inner()?;
    let Digesting { digest, size, .. } = packed.finish()?;
    let content =
        Content { digest: named(digest), media_type: LAYER, path: path.to_owned(), size, was_asked_for: false.into() };
    Ok((content, named(unpacked)))
}

fn header(size: u64) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o755);
    header.set_size(size);
    header
}

fn named(digest: Sha256) -> String {
    let digest: String = digest.finalize().iter().map(|byte| format!("{byte:02x}")).collect();
    format!("sha256:{digest}")
}

/// Passes on what is written, and knows its digest and size.
struct Digesting<W> {
    into: W,
    digest: Sha256,
    size: u64,
}

impl<W> Digesting<W> {
    fn new(into: W) -> Digesting<W> {
        Digesting { into, digest: Sha256::new(), size: 0 }
    }
}

impl<W: Write> Write for Digesting<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.into.write(bytes)?;
        self.digest.update(&bytes[..written]);
        self.size += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.into.flush()
    }
}

/// Bytes that pack to three quarters, as those of programs do; the same for the same seed, which is not zero.
struct Noise(u64);

impl Read for Noise {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        const SIX_BITS_OF_EACH: u64 = 0x3f3f_3f3f_3f3f_3f3f;
        for part in buffer.chunks_mut(8) {
            self.0 ^= self.0 << 13;
            self.0 ^= self.0 >> 7;
            self.0 ^= self.0 << 17;
            part.copy_from_slice(&(self.0 & SIX_BITS_OF_EACH).to_le_bytes()[..part.len()]);
        }
        Ok(buffer.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_layer_is_named_by_what_it_holds() {
        let directory = tempfile::tempdir().unwrap();
        let (content, unpacked) = layer(&directory.path().join("layer"), 1, 100_000).unwrap();
        let packed = std::fs::read(&content.path).unwrap();
        assert_eq!(content.size, packed.len() as u64);
        let digest = |bytes: &[u8]| named(Sha256::new_with_prefix(bytes));
        assert_eq!(content.digest, digest(&packed));
        let mut tar = Vec::new();
        flate2::read::GzDecoder::new(packed.as_slice()).read_to_end(&mut tar).unwrap();
        assert_eq!(unpacked, digest(&tar));
        assert!((60_000..90_000).contains(&packed.len()), "{}", packed.len());
    }
}
