//! An image in its registry: what its name stands for, and its documents.

use std::sync::Arc;

use futures::future::BoxFuture;
use reqwest::{Method, Response};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use xebec_api::architecture;
use xebec_node_plan::image::{Access, ImageName, Origin, is_digest, with_digest};

use super::Patience;
use super::authorization::Keys;
use super::error::PullError;
use super::files::RegistryFiles;
use super::layers::Layers;
use super::pulls::Progress;
use super::server::{Question, Server, content};
use crate::images::archive::{LONGEST_JSON, hex};
use crate::images::artifact::artifact;
use crate::images::documents::{Config, DEEPEST, Descriptor, Index, Manifest, is_of_image};
use crate::images::{ArchivedImage, Blob, BlobLocation, Remote, Traffic};

const TYPES: &str = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json, */*;q=0.1";
/// All servers are asked so often again: somebody waits for the answer, be it that there is none.
const REPETITIONS: u32 = 2;
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const INDEX: &str = "application/vnd.oci.image.index.v1+json";
/// How registries call the digest of what they send.
const DIGEST: &str = "docker-content-digest";

/// A repository on all servers that have it. Cheap to clone.
#[derive(Clone)]
pub(super) struct Repository {
    pub(super) name: ImageName,
    servers: Arc<[Server]>,
    /// Nodes that have the image.
    neighbours: Arc<[Server]>,
    traffic: Arc<Traffic>,
    progress: Arc<Progress>,
}

/// What is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequestKind {
    /// What the name stands for. A mirror may not know, and a node is not asked.
    Name,
    /// A document of the image.
    Document,
}

/// What a name stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ResolvedImage {
    pub(super) digest: String,
    /// Who is told so.
    pub(super) access: Access,
}

/// A manifest, and the indexes that lead to it.
struct Documents {
    digest: String,
    media_type: String,
    bytes: Vec<u8>,
    indexes: Vec<Blob>,
}

/// Which of the two kinds of documents it is. Neither may pass for the other.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Kind {
    manifests: Option<Vec<Descriptor>>,
    layers: Option<Vec<Descriptor>>,
    media_type: Option<String>,
}

impl Repository {
    pub(super) fn open(
        name: &ImageName,
        files: &RegistryFiles,
        keys: &Keys,
        patience: Patience,
        traffic: Arc<Traffic>,
        progress: Arc<Progress>,
    ) -> Result<Repository, PullError> {
        let endpoints = files.endpoints(&name.registry)?.into_iter();
        let servers = endpoints.map(|endpoint| Server::new(endpoint, &name.repository, keys, patience));
        let servers: Vec<Server> = servers.collect::<Result<_, _>>()?;
        if servers.is_empty() {
            return Err(PullError::NoServer(name.registry.clone()));
        }
        let (servers, neighbours) = (servers.into(), Arc::default());
        Ok(Repository { name: name.clone(), servers, neighbours, traffic, progress })
    }

    /// The same, with nodes that have the image.
    pub(super) fn beside(&self, neighbours: Vec<Server>) -> Repository {
        Repository { neighbours: neighbours.into(), ..self.clone() }
    }

    /// Whom to ask for content: nodes, as long as they answer, then the servers, those last that have failed to.
    pub(super) fn order(&self) -> Vec<usize> {
        let nodes = self.neighbours.len();
        let neighbours = (0..nodes).filter(|number| !self.neighbours[*number].is_away());
        let mut servers: Vec<usize> = (nodes..nodes + self.servers.len()).collect();
        servers.sort_by_key(|number| self.server(*number).is_away());
        neighbours.chain(servers).collect()
    }

    /// The server of that number; nodes come first.
    pub(super) fn server(&self, number: usize) -> &Server {
        self.neighbours.get(number).unwrap_or_else(|| &self.servers[number - self.neighbours.len()])
    }

    /// Notes that so many bytes of a layer came from the server of that number.
    pub(super) fn count(&self, number: usize, bytes: u64) {
        self.traffic.came(number < self.neighbours.len(), bytes);
        self.progress.came(bytes);
    }

    /// Notes how many bytes all layers have.
    pub(super) fn expect(&self, bytes: u64) {
        self.progress.expect(bytes);
    }

    /// Whether a server is asked for this. A mirror may know a name and not have the image. So where there are mirrors, nodes are not asked for
    /// documents: whoever lacks the credentials for the image itself gets no further than these.
    fn asks(&self, number: usize, part: RequestKind) -> bool {
        match part {
            RequestKind::Name => self.server(number).endpoint.resolves,
            RequestKind::Document => number >= self.neighbours.len() || self.servers.len() == 1,
        }
    }

    /// Asks one server after the other, and all again if the last one may do better in a moment.
    async fn first<'a, T>(
        &'a self,
        part: RequestKind,
        ask: impl Fn(&'a Server) -> BoxFuture<'a, Result<T, PullError>>,
    ) -> Result<T, PullError> {
        for round in 0.. {
            let mut pause = None;
            let mut refused = PullError::NoServer(self.name.registry.clone());
            let numbers = self.order().into_iter().filter(|number| self.asks(*number, part));
            for server in numbers.map(|number| self.server(number)) {
                match ask(server).await {
                    Ok(answer) => return Ok(answer),
                    Err(error) => refused = error,
                }
                server.failed(&refused);
                pause = refused.may_pass().then(|| server.pause(&refused, round));
            }
            match pause.filter(|_| round < REPETITIONS) {
                Some(pause) => tokio::time::sleep(pause).await,
                None => return Err(refused),
            }
        }
        Err(PullError::CutShort)
    }

    /// Asks what the name stands for. Registries count this less than a pull, or not at all.
    pub(super) async fn resolve(&self) -> Result<ResolvedImage, PullError> {
        let digest = self.first(RequestKind::Name, |server| Box::pin(self.resolve_at(server))).await?;
        Ok(ResolvedImage { digest, access: self.access() })
    }

    /// Who may have all that was given so far: of several servers one may tell everybody what the name stands for, and another have the content.
    fn access(&self) -> Access {
        self.servers.iter().map(Server::access).fold(Access::Everyone, Access::and)
    }

    async fn resolve_at(&self, server: &Server) -> Result<String, PullError> {
        let path = format!("manifests/{}", self.name.reference);
        let known = match server.ask(&Question::new(Method::HEAD, path.clone()).accepting(TYPES)).await {
            // Some registries answer no such question.
            Err(PullError::Status { status: 405, .. }) => None,
            answer => self.named_by(&answer?),
        };
        if let Some(digest) = known {
            return Ok(digest);
        }
        let answer = server.ask(&Question::new(Method::GET, path).accepting(TYPES)).await?;
        let found = sha256(&server.body(answer, LONGEST_JSON).await?);
        Ok(self.name.digest().map_or(found, str::to_owned))
    }

    /// The digest that the name is, or that the answer tells.
    fn named_by(&self, answer: &Response) -> Option<String> {
        let said = answer.headers().get(DIGEST).and_then(|digest| digest.to_str().ok());
        self.name.digest().or(said.filter(|digest| is_digest(digest))).map(str::to_owned)
    }

    /// The image for this machine. Its layers are fetched by whoever stores them.
    pub(super) async fn image(self: &Arc<Self>, found: &ResolvedImage) -> Result<ArchivedImage, PullError> {
        let Documents { digest, media_type, bytes, indexes } = self.manifest(&found.digest).await?;
        let manifest: Manifest = parse(&digest, &bytes)?;
        check(&manifest)?;
        let config = self.document(&format!("blobs/{}", manifest.config.digest), &manifest.config.digest).await?;
        let (full, source) = (self.name.full(), Remote(Arc::new(Layers(self.clone()))));
        let mut names = vec![with_digest(&full, &found.digest), full];
        names.dedup();
        let layers: Vec<Blob> = manifest.layers.iter().map(|layer| remote(layer, &source)).collect();
        let origin = Some(Origin { digest: found.digest.clone(), access: self.access() });
        let parsed = parse::<Config>(&manifest.config.digest, &config);
        if parsed.is_err() && !is_of_image(&manifest.config.media_type) {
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

    /// The manifest for this machine.
    async fn manifest(&self, digest: &str) -> Result<Documents, PullError> {
        let (mut digest, mut indexes) = (digest.to_owned(), Vec::new());
        for _ in 0..=DEEPEST {
            let bytes = self.document(&format!("manifests/{digest}"), &digest).await?;
            let kind: Kind = parse(&digest, &bytes)?;
            let media_type = |usual: &str| kind.media_type.unwrap_or_else(|| usual.to_owned());
            match (kind.manifests, kind.layers) {
                (Some(manifests), None) => {
                    let next = self.ours(manifests)?;
                    indexes.push(in_memory(std::mem::replace(&mut digest, next), media_type(INDEX), bytes));
                }
                (None, Some(_)) => return Ok(Documents { digest, media_type: media_type(MANIFEST), bytes, indexes }),
                _ => return Err(content(&digest, "this is neither an index nor a manifest of an image")),
            }
        }
        Err(content(&digest, "this index leads to no manifest"))
    }

    fn ours(&self, manifests: Vec<Descriptor>) -> Result<String, PullError> {
        let index = Index { manifests };
        let ours = index.ours().filter(|ours| is_digest(&ours.digest)).map(|ours| ours.digest.clone());
        ours.ok_or_else(|| PullError::Platform { image: self.name.full(), architecture: architecture() })
    }

    /// A document by its digest, from the first server that has it.
    async fn document(&self, path: &str, digest: &str) -> Result<Vec<u8>, PullError> {
        let question = Question::new(Method::GET, path.to_owned()).accepting(TYPES);
        self.first(RequestKind::Document, |server| {
            let question = question.clone();
            Box::pin(async move {
                let answer = server.ask(&question).await?;
                let bytes = server.body(answer, LONGEST_JSON).await?;
                checked(server, path, digest, bytes)
            })
        })
        .await
    }
}

fn checked(server: &Server, path: &str, digest: &str, bytes: Vec<u8>) -> Result<Vec<u8>, PullError> {
    let found = sha256(&bytes);
    if found == digest {
        return Ok(bytes);
    }
    let url = format!("{}/{}/{path}", server.endpoint.origin, server.repository);
    Err(content(&url, &format!("it sent something else, whose digest is {found}")))
}

fn parse<T: DeserializeOwned>(digest: &str, bytes: &[u8]) -> Result<T, PullError> {
    serde_json::from_slice(bytes).map_err(|error| content(digest, &format!("this is no document of an image: {error}")))
}

/// Digests become parts of URLs.
fn check(manifest: &Manifest) -> Result<(), PullError> {
    let mut all = manifest.layers.iter().chain([&manifest.config]);
    match all.find(|blob| !is_digest(&blob.digest)) {
        Some(blob) => Err(content(&blob.digest, "the manifest names this as a digest")),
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
