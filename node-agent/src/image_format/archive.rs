//! An image archive: a tar file as `docker save`, `podman save` and OCI tools write it, plain or gzipped.
//!
//! The archive is indexed, not unpacked: blobs are streamed from their offset in the file when they are imported.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::stream::BoxStream;
use sha2::{Digest, Sha256};
use xebec_node_plan::images::PullRecord;

/// Maximum size of a manifest or configuration. No more than this is read into memory.
pub(crate) const MAX_JSON_SIZE: u64 = 8 << 20;

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// An error reading an image archive.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    #[error("cannot read {path}")]
    Io {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// A JSON document in the archive is invalid.
    #[error("{path}: {entry} is invalid")]
    Json {
        path: PathBuf,
        /// The document's name in the archive.
        entry: String,
        #[source]
        source: serde_json::Error,
    },
    /// An entry that the archive refers to is missing.
    #[error("{path}: {entry} is missing")]
    Missing { path: PathBuf, entry: String },
    /// The file is neither a Docker archive nor an OCI layout.
    #[error("{0} is not an image archive: it has neither manifest.json nor index.json")]
    NotAnArchive(PathBuf),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageArchive {
    /// In the archive's order.
    pub images: Vec<ArchivedImage>,
}

/// An image that is ready to be imported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchivedImage {
    /// Fully qualified image names.
    pub names: Vec<String>,
    pub manifest: Blob,
    pub config: Blob,
    /// Lowest layer first.
    pub layers: Vec<Blob>,
    /// Digests of the uncompressed layers, lowest first.
    pub diff_ids: Vec<String>,
    /// For an OCI artifact, the file name of each layer. The files are unpacked as a single layer.
    pub files: Vec<String>,
    /// For a pulled image, the indexes that refer to its manifest. They are stored to serve other nodes.
    pub indexes: Vec<Blob>,
    /// For a pulled image, what the registry reported about it.
    pub origin: Option<PullRecord>,
}

/// A content-addressed blob.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blob {
    /// `sha256:…`
    pub digest: String,
    /// In bytes.
    pub size: u64,
    pub media_type: String,
    pub location: BlobLocation,
}

/// Where a blob's content is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BlobLocation {
    Bytes(Vec<u8>),
    /// In a file, starting at this offset.
    File(PathBuf, u64),
    /// In a registry.
    Remote(Remote),
}

/// A blob's content as a stream of chunks.
pub type ChunkStream = BoxStream<'static, Result<Vec<u8>, Box<dyn std::error::Error + Send + Sync>>>;

/// A source of blobs that are not stored on this machine.
pub trait BlobSource: Send + Sync {
    /// Fetches a blob. The implementation retries broken connections; a returned error is final.
    fn fetch(&self, digest: &str, size: u64) -> ChunkStream;

    /// Returns the registry that the content comes from. Concurrent pulls share the download of a blob only within one
    /// registry.
    fn registry(&self) -> &str {
        ""
    }
}

/// The source of a blob that is not stored on this machine.
#[derive(Clone)]
pub struct Remote(pub Arc<dyn BlobSource>);

impl std::fmt::Debug for Remote {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Remote")
    }
}

impl PartialEq for Remote {
    fn eq(&self, other: &Remote) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Remote {}

impl ImageArchive {
    /// Indexes an archive. Blocking: it reads the whole file. A gzipped archive is decompressed into `scratch`, which
    /// must exist until the import is complete.
    pub fn open(path: &Path, scratch: &Path) -> Result<ImageArchive, ArchiveError> {
        let tar = TarIndex::open(&uncompressed_tar(path, scratch)?)?;
        if tar.entries.contains_key("index.json") && tar.entries.contains_key("oci-layout") {
            return super::oci_layout::read(&tar);
        }
        if tar.entries.contains_key("manifest.json") {
            return super::docker_archive::read(&tar);
        }
        Err(ArchiveError::NotAnArchive(path.to_owned()))
    }
}

/// Returns the path of the uncompressed tar file, decompressing the archive if necessary.
fn uncompressed_tar(path: &Path, scratch: &Path) -> Result<PathBuf, ArchiveError> {
    let failed = |source| ArchiveError::Io { path: path.to_owned(), source };
    let mut file = File::open(path).map_err(failed)?;
    let mut magic = [0; 2];
    let read = file.read(&mut magic).map_err(failed)?;
    if read < 2 || magic != GZIP_MAGIC {
        return Ok(path.to_owned());
    }
    file.seek(SeekFrom::Start(0)).map_err(failed)?;
    let unpacked = scratch.join("archive.tar");
    let mut out = File::create(&unpacked).map_err(failed)?;
    io::copy(&mut flate2::read::MultiGzDecoder::new(file), &mut out).map_err(failed)?;
    Ok(unpacked)
}

/// The offset and size of each entry in a tar file.
pub(crate) struct TarIndex {
    pub(crate) path: PathBuf,
    pub(crate) entries: BTreeMap<String, (u64, u64)>,
}

impl TarIndex {
    fn open(path: &Path) -> Result<TarIndex, ArchiveError> {
        let failed = |source| ArchiveError::Io { path: path.to_owned(), source };
        let mut archive = tar::Archive::new(File::open(path).map_err(failed)?);
        let (mut entries, mut links) = (BTreeMap::new(), Vec::new());
        for entry in archive.entries_with_seek().map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let name = entry.path().map_err(failed)?.to_string_lossy().trim_start_matches("./").to_owned();
            match entry.link_name().map_err(failed)? {
                Some(target) => links.push((name, target.to_string_lossy().into_owned())),
                None => {
                    entries.insert(name, (entry.raw_file_position(), entry.size()));
                }
            }
        }
        for (name, target) in links {
            if let Some(location) = entries.get(&resolve_link(&name, &target)).copied() {
                entries.insert(name, location);
            }
        }
        Ok(TarIndex { path: path.to_owned(), entries })
    }

    fn entry(&self, name: &str) -> Result<(u64, u64), ArchiveError> {
        let missing = || ArchiveError::Missing { path: self.path.clone(), entry: name.to_owned() };
        self.entries.get(name).copied().ok_or_else(missing)
    }

    /// Reads a document from the archive.
    pub(crate) fn bytes(&self, name: &str) -> Result<Vec<u8>, ArchiveError> {
        let (offset, size) = self.entry(name)?;
        let mut bytes = Vec::new();
        let mut reader = self.reader(offset)?.take(size.min(MAX_JSON_SIZE));
        reader.read_to_end(&mut bytes).map_err(|source| ArchiveError::Io { path: self.path.clone(), source })?;
        Ok(bytes)
    }

    /// Reads and parses a JSON document from the archive.
    pub(crate) fn json<T: serde::de::DeserializeOwned>(&self, name: &str) -> Result<T, ArchiveError> {
        let bytes = self.bytes(name)?;
        let failed = |source| ArchiveError::Json { path: self.path.clone(), entry: name.to_owned(), source };
        serde_json::from_slice(&bytes).map_err(failed)
    }

    /// Returns the blob for an entry whose digest and media type are known.
    pub(crate) fn blob(&self, name: &str, digest: &str, media_type: &str) -> Result<Blob, ArchiveError> {
        let (offset, size) = self.entry(name)?;
        let location = BlobLocation::File(self.path.clone(), offset);
        Ok(Blob { digest: digest.to_owned(), size, media_type: media_type.to_owned(), location })
    }

    pub(crate) fn is_gzipped(&self, name: &str) -> Result<bool, ArchiveError> {
        let (offset, size) = self.entry(name)?;
        let mut magic = Vec::new();
        let read = self.reader(offset)?.take(size.min(2)).read_to_end(&mut magic);
        read.map_err(|source| ArchiveError::Io { path: self.path.clone(), source })?;
        Ok(magic == GZIP_MAGIC)
    }

    /// Computes the digest of an entry.
    pub(crate) fn digest(&self, name: &str) -> Result<String, ArchiveError> {
        let (offset, size) = self.entry(name)?;
        let failed = |source| ArchiveError::Io { path: self.path.clone(), source };
        let mut reader = self.reader(offset)?.take(size);
        let (mut hash, mut buffer) = (Sha256::new(), vec![0; 1 << 20]);
        loop {
            let count = reader.read(&mut buffer).map_err(failed)?;
            if count == 0 {
                return Ok(hex(hash));
            }
            hash.update(&buffer[..count]);
        }
    }

    fn reader(&self, offset: u64) -> Result<File, ArchiveError> {
        let failed = |source| ArchiveError::Io { path: self.path.clone(), source };
        let mut file = File::open(&self.path).map_err(failed)?;
        file.seek(SeekFrom::Start(offset)).map_err(failed)?;
        Ok(file)
    }
}

/// Resolves a link target. Old Docker archives link identical layers: `../<layer>/layer.tar`.
fn resolve_link(name: &str, target: &str) -> String {
    let base = Path::new(name).parent().unwrap_or(Path::new(""));
    let mut parts: Vec<_> = base.components().collect();
    for part in Path::new(target).components() {
        match part {
            std::path::Component::ParentDir => {
                parts.pop();
            }
            std::path::Component::Normal(_) => parts.push(part),
            _ => {}
        }
    }
    parts.iter().collect::<PathBuf>().to_string_lossy().into_owned()
}

pub(crate) fn sha256(bytes: &[u8]) -> String {
    hex(Sha256::new_with_prefix(bytes))
}

pub(crate) fn hex(hash: Sha256) -> String {
    format!("sha256:{}", xebec_proto::token::hex(&hash.finalize()))
}
