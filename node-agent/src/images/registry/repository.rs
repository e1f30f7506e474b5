//! Resolves an image name in its registry, and fetches the image's manifests and configuration.

use std::sync::Arc;

use futures::future::BoxFuture;
use reqwest::{Method, Response};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use xebec_model::architecture;
use xebec_node_plan::images::{ImageAccess, ImageName, PullRecord, is_digest, with_digest};

use super::PullRetryPolicy;
use super::authorization::PullCredentials;
use super::error::PullError;
use super::files::RegistryFiles;
use super::layers::Layers;
use super::pulls::Progress;
use super::server::{RegistryRequest, RegistryServer, content_error};
use crate::image_format::archive::{MAX_JSON_SIZE, hex};
use crate::image_format::artifact::artifact;
use crate::image_format::documents::{Descriptor, ImageConfigFile, Index, MAX_INDEX_DEPTH, Manifest, is_image_config};
use crate::image_format::{ArchivedImage, Blob, BlobLocation, Remote};
use crate::images::Traffic;

const ACCEPTED_MEDIA_TYPES: &str = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json, */*;q=0.1";
/// How many times all servers are retried. It is low because a pod is waiting for the result, even if that is a
/// failure.
const MAX_RETRIES: u32 = 2;
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const INDEX: &str = "application/vnd.oci.image.index.v1+json";
/// The response header with the digest of the content.
const DIGEST_HEADER: &str = "docker-content-digest";

/// A repository on all of its endpoints. Cheap to clone.
#[derive(Clone)]
pub(super) struct Repository {
    pub(super) name: ImageName,
    servers: Arc<[RegistryServer]>,
    /// Peer nodes that have the image.
    peers: Arc<[RegistryServer]>,
    traffic: Arc<Traffic>,
    progress: Arc<Progress>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequestKind {
    /// Resolves the name to a digest. A mirror may not support this, and peers are never used for it.
    Name,
    /// Fetches a manifest, index or configuration.
    Document,
}

/// The digest that a name resolves to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ResolvedImage {
    pub(super) digest: String,
    /// Who is allowed to resolve the name.
    pub(super) access: ImageAccess,
}

/// A manifest, and the indexes that refer to it.
struct ResolvedManifest {
    digest: String,
    media_type: String,
    bytes: Vec<u8>,
    indexes: Vec<Blob>,
}

/// The fields that distinguish an index from a manifest. A document must not be accepted as both.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DocumentProbe {
    manifests: Option<Vec<Descriptor>>,
    layers: Option<Vec<Descriptor>>,
    media_type: Option<String>,
}

impl Repository {
    pub(super) fn open(
        name: &ImageName,
        files: &RegistryFiles,
        credentials: &PullCredentials,
        retry_policy: PullRetryPolicy,
        traffic: Arc<Traffic>,
        progress: Arc<Progress>,
    ) -> Result<Repository, PullError> {
        let endpoints = files.endpoints(&name.registry)?.into_iter();
        let servers =
            endpoints.map(|endpoint| RegistryServer::new(endpoint, &name.repository, credentials, retry_policy));
        let servers: Vec<RegistryServer> = servers.collect::<Result<_, _>>()?;
        if servers.is_empty() {
            return Err(PullError::NoServer(name.registry.clone()));
        }
        let (servers, peers) = (servers.into(), Arc::default());
        Ok(Repository { name: name.clone(), servers, peers, traffic, progress })
    }

    /// Returns a copy that also uses these peers.
    pub(super) fn with_peers(&self, peers: Vec<RegistryServer>) -> Repository {
        Repository { peers: peers.into(), ..self.clone() }
    }

    /// Returns the server indexes in the order to try for content: responsive peers, then the registry's endpoints,
    /// with the unresponsive ones last.
    pub(super) fn order(&self) -> Vec<usize> {
        let nodes = self.peers.len();
        let peers = (0..nodes).filter(|index| !self.peers[*index].is_unavailable());
        let mut servers: Vec<usize> = (nodes..nodes + self.servers.len()).collect();
        servers.sort_by_key(|index| self.server(*index).is_unavailable());
        peers.chain(servers).collect()
    }

    /// Returns the server with this index; peers are numbered first.
    pub(super) fn server(&self, index: usize) -> &RegistryServer {
        self.peers.get(index).unwrap_or_else(|| &self.servers[index - self.peers.len()])
    }

    /// Records layer bytes received from the server with this index.
    pub(super) fn record_received(&self, index: usize, bytes: u64) {
        self.traffic.record_received(index < self.peers.len(), bytes);
        self.progress.add_received(bytes);
    }

    /// Sets the total size of all layers.
    pub(super) fn set_total_size(&self, bytes: u64) {
        self.progress.reset(bytes);
    }

    /// Whether a server is used for this kind of request. A mirror may resolve a name without having the image. So if
    /// there are mirrors, documents are not fetched from peers: a pod without credentials for the image itself then
    /// fails at the documents.
    fn is_used_for(&self, index: usize, kind: RequestKind) -> bool {
        match kind {
            RequestKind::Name => self.server(index).endpoint.resolves,
            RequestKind::Document => index >= self.peers.len() || self.servers.len() == 1,
        }
    }

    /// Tries each server in turn, and retries all of them if the last error is transient.
    async fn try_servers<'a, T>(
        &'a self,
        kind: RequestKind,
        send: impl Fn(&'a RegistryServer) -> BoxFuture<'a, Result<T, PullError>>,
    ) -> Result<T, PullError> {
        for round in 0.. {
            let mut backoff = None;
            let mut last_error = PullError::NoServer(self.name.registry.clone());
            let numbers = self.order().into_iter().filter(|index| self.is_used_for(*index, kind));
            for server in numbers.map(|index| self.server(index)) {
                match send(server).await {
                    Ok(response) => return Ok(response),
                    Err(error) => last_error = error,
                }
                server.record_failure(&last_error);
                backoff = last_error.is_transient().then(|| server.backoff(&last_error, round));
            }
            match backoff.filter(|_| round < MAX_RETRIES) {
                Some(backoff) => tokio::time::sleep(backoff).await,
                None => return Err(last_error),
            }
        }
        Err(PullError::CutShort)
    }

    /// Resolves the name to a digest. Registries count this less than a pull toward rate limits, or not at all.
    pub(super) async fn resolve(&self) -> Result<ResolvedImage, PullError> {
        let digest = self.try_servers(RequestKind::Name, |server| Box::pin(self.resolve_at(server))).await?;
        Ok(ResolvedImage { digest, access: self.access() })
    }

    /// Returns the access that all responses so far allow: one server may resolve the name anonymously while another
    /// has the content.
    fn access(&self) -> ImageAccess {
        self.servers.iter().map(RegistryServer::access).fold(ImageAccess::Everyone, ImageAccess::intersection)
    }

    async fn resolve_at(&self, server: &RegistryServer) -> Result<String, PullError> {
        let path = format!("manifests/{}", self.name.reference);
        let known = match server
            .execute(&RegistryRequest::new(Method::HEAD, path.clone()).accepting(ACCEPTED_MEDIA_TYPES))
            .await
        {
            // Some registries do not support HEAD.
            Err(PullError::Status { status: 405, .. }) => None,
            response => self.digest_from(&response?),
        };
        if let Some(digest) = known {
            return Ok(digest);
        }
        let response = server.execute(&RegistryRequest::new(Method::GET, path).accepting(ACCEPTED_MEDIA_TYPES)).await?;
        let found = sha256(&server.body(response, MAX_JSON_SIZE).await?);
        Ok(self.name.digest().map_or(found, str::to_owned))
    }

    /// Returns the digest in the image name, or else the one in the response header.
    fn digest_from(&self, response: &Response) -> Option<String> {
        let header = response.headers().get(DIGEST_HEADER).and_then(|digest| digest.to_str().ok());
        self.name.digest().or(header.filter(|digest| is_digest(digest))).map(str::to_owned)
    }

    /// Returns the image for this platform. Its layers are downloaded when they are stored.
    pub(super) async fn image(self: &Arc<Self>, resolved: &ResolvedImage) -> Result<ArchivedImage, PullError> {
        let ResolvedManifest { digest, media_type, bytes, indexes } = self.manifest(&resolved.digest).await?;
        let manifest: Manifest = parse(&digest, &bytes)?;
        validate_digests(&manifest)?;
        let config = self.document(&format!("blobs/{}", manifest.config.digest), &manifest.config.digest).await?;
        let (full, source) = (self.name.full(), Remote(Arc::new(Layers(self.clone()))));
        let mut names = vec![with_digest(&full, &resolved.digest), full];
        names.dedup();
        let layers: Vec<Blob> = manifest.layers.iter().map(|layer| remote(layer, &source)).collect();
        let origin = Some(PullRecord { digest: resolved.digest.clone(), access: self.access() });
        let parsed = parse::<ImageConfigFile>(&manifest.config.digest, &config);
        if parsed.is_err() && !is_image_config(&manifest.config.media_type) {
            return Ok(artifact(names, &manifest.layers, layers, origin));
        }
        Ok(ArchivedImage {
            names,
            manifest: in_memory(digest, media_type, bytes),
            config: in_memory(manifest.config.digest.clone(), manifest.config.media_type.clone(), config),
            layers,
            diff_ids: parsed?.rootfs.diff_ids,
            files: Vec::new(),
            indexes,
            origin,
        })
    }

    /// Fetches the manifest for this platform.
    async fn manifest(&self, digest: &str) -> Result<ResolvedManifest, PullError> {
        let (mut digest, mut indexes) = (digest.to_owned(), Vec::new());
        for _ in 0..=MAX_INDEX_DEPTH {
            let bytes = self.document(&format!("manifests/{digest}"), &digest).await?;
            let kind: DocumentProbe = parse(&digest, &bytes)?;
            let media_type = |default_type: &str| kind.media_type.unwrap_or_else(|| default_type.to_owned());
            match (kind.manifests, kind.layers) {
                (Some(manifests), None) => {
                    let next = self.native_digest(manifests)?;
                    indexes.push(in_memory(std::mem::replace(&mut digest, next), media_type(INDEX), bytes));
                }
                (None, Some(_)) => {
                    return Ok(ResolvedManifest { digest, media_type: media_type(MANIFEST), bytes, indexes });
                }
                _ => {
                    return Err(content_error(&digest, "the document is neither an image index nor an image manifest"));
                }
            }
        }
        Err(content_error(&digest, "the index does not refer to a manifest"))
    }

    fn native_digest(&self, manifests: Vec<Descriptor>) -> Result<String, PullError> {
        let index = Index { manifests };
        let native =
            index.native_manifest().filter(|native| is_digest(&native.digest)).map(|native| native.digest.clone());
        native.ok_or_else(|| PullError::Platform { image: self.name.full(), architecture: architecture() })
    }

    /// Fetches a document by digest from the first server that has it.
    async fn document(&self, path: &str, digest: &str) -> Result<Vec<u8>, PullError> {
        let request = RegistryRequest::new(Method::GET, path.to_owned()).accepting(ACCEPTED_MEDIA_TYPES);
        self.try_servers(RequestKind::Document, |server| {
            let request = request.clone();
            Box::pin(async move {
                let response = server.execute(&request).await?;
                let bytes = server.body(response, MAX_JSON_SIZE).await?;
                verify_digest(server, path, digest, bytes)
            })
        })
        .await
    }
}

fn verify_digest(server: &RegistryServer, path: &str, digest: &str, bytes: Vec<u8>) -> Result<Vec<u8>, PullError> {
    let found = sha256(&bytes);
    if found == digest {
        return Ok(bytes);
    }
    let url = format!("{}/{}/{path}", server.endpoint.origin, server.repository);
    Err(content_error(&url, &format!("digest mismatch: the received content has digest {found}")))
}

fn parse<T: DeserializeOwned>(digest: &str, bytes: &[u8]) -> Result<T, PullError> {
    serde_json::from_slice(bytes).map_err(|error| content_error(digest, &format!("invalid image document: {error}")))
}

/// Validates the manifest's digests, because they become parts of URLs.
fn validate_digests(manifest: &Manifest) -> Result<(), PullError> {
    let mut descriptors = manifest.layers.iter().chain([&manifest.config]);
    match descriptors.find(|blob| !is_digest(&blob.digest)) {
        Some(blob) => Err(content_error(&blob.digest, "invalid digest in the manifest")),
        None => Ok(()),
    }
}

fn remote(layer: &Descriptor, source: &Remote) -> Blob {
    let (digest, media_type) = (layer.digest.clone(), layer.media_type.clone());
    Blob { digest, size: layer.size, media_type, location: BlobLocation::Remote(source.clone()) }
}

fn in_memory(digest: String, media_type: String, bytes: Vec<u8>) -> Blob {
    Blob { digest, size: bytes.len() as u64, media_type, location: BlobLocation::Bytes(bytes) }
}

fn sha256(bytes: &[u8]) -> String {
    hex(Sha256::new_with_prefix(bytes))
}
