//! The formats in which images are stored and exchanged: OCI layouts, Docker archives, manifests and artifacts.

pub(crate) mod archive;
pub(crate) mod artifact;
mod docker_archive;
pub(crate) mod documents;
mod oci_layout;

#[cfg(test)]
pub(crate) use archive::hex as digest;
pub use archive::{ArchiveError, ArchivedImage, Blob, BlobLocation, BlobSource, ChunkStream, ImageArchive, Remote};
