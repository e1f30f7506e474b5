//! Images in containerd: content, image records and unpacked snapshots.
//!
//! Archives and registries are imported the same way: everything is streamed, under a lease that protects a partial
//! image from garbage collection. Layers are stored concurrently, and each is unpacked as soon as it and all layers
//! below it are stored. Afterwards, GC labels on the manifest and config retain the content and snapshots. Labels on
//! the image record store its registry origin.

use std::collections::HashMap;
use std::time::Duration;

use containerd_client::services::v1::snapshots::{
    CommitSnapshotRequest, PrepareSnapshotRequest, RemoveSnapshotRequest, StatSnapshotRequest,
};
use containerd_client::services::v1::{
    ApplyRequest, CreateImageRequest, CreateRequest, DeleteImageRequest, DeleteRequest, GetImageRequest,
    Image as ImageRecord, InfoRequest, ListImagesRequest, ReadContentRequest, UpdateImageRequest,
};
use containerd_client::types::{Descriptor, Mount};
use futures::StreamExt;
use jiff::Timestamp;
use prost_types::FieldMask;
use serde::Deserialize;
use sha2::{Digest, Sha256};
use xebec_node_plan::container::process::ImageConfig;
use xebec_node_plan::images::gc::StoredImage;
use xebec_node_plan::images::{ImageAccess, PullRecord};
use xebec_node_plan::unix_millis::UnixMillis;
use xebec_proto::token::hex;

use super::client::{
    CALL_TIMEOUT, Containerd, TRANSFER_TIMEOUT, call, ignore_not_found, leased, namespaced, status_error,
};
use super::content::transfer_timeout;
use super::layers::{LayerWrite, sync_layer, wait_for_write, write_concurrently};
use super::runtime::{Image, RuntimeError, StoredContent};
use crate::image_format::{ArchivedImage, Blob, ImageArchive};

/// How long the content of an incomplete pull is retained, so that the next attempt can resume.
const PARTIAL_PULL_TTL: Duration = Duration::from_secs(24 * 3600);
/// Image record labels: the digest in the registry, and who may use the image.
const DIGEST_LABEL: &str = "dev.xebec.digest";
const ACCESS_LABEL: &str = "dev.xebec.access";
/// Value of the access label for a public image.
const EVERYONE: &str = "*";
/// Maximum size of a manifest or image config.
const MAX_JSON_SIZE: i64 = 8 << 20;

#[derive(Deserialize)]
struct Manifest {
    config: ConfigDescriptor,
    #[serde(default)]
    layers: Vec<ConfigDescriptor>,
}

impl Manifest {
    /// Total layer size according to the manifest. Saturates, because the sizes are not validated.
    fn size(&self) -> u64 {
        self.layers.iter().fold(0, |sum, layer| sum.saturating_add(layer.size))
    }
}

#[derive(Deserialize)]
struct ConfigDescriptor {
    digest: String,
    #[serde(default)]
    size: u64,
}

#[derive(Deserialize)]
struct Configuration {
    #[serde(default)]
    config: Option<ImageConfig>,
    rootfs: RootFs,
}

#[derive(Deserialize)]
struct RootFs {
    #[serde(default)]
    diff_ids: Vec<String>,
}

/// A layer to be unpacked.
pub(super) struct Layer<'a> {
    pub(super) content: LayerContent<'a>,
    /// Name of the layer's snapshot.
    pub(super) chain_id: &'a str,
    /// Chain ID of the layer below; empty for the lowest layer.
    pub(super) parent: &'a str,
}

/// The source of a layer's files.
pub(super) enum LayerContent<'a> {
    /// A tar layer and its expected diff ID.
    Tar(&'a Blob, &'a str),
    /// The files of an artifact.
    Files(&'a ArchivedImage),
}

impl Containerd {
    /// Returns the image record with this name.
    pub(super) async fn image_record(&self, name: &str) -> Result<Option<ImageRecord>, RuntimeError> {
        let request = namespaced(GetImageRequest { name: name.to_owned() });
        let response = found(call("find image", name, CALL_TIMEOUT, self.image_store().get(request)).await)?;
        Ok(response.and_then(|response| response.image))
    }

    /// Resolves an image record. Returns `None` if any part of the image is missing, so that it is pulled again.
    pub(super) async fn describe_image(
        &self,
        name: &str,
        record: Option<ImageRecord>,
    ) -> Result<Option<Image>, RuntimeError> {
        let origin = record.as_ref().and_then(|record| origin(&record.labels));
        let Some(target) = record.and_then(|record| record.target) else { return Ok(None) };
        let Some(manifest) = found(self.read_json::<Manifest>(&target.digest).await)? else { return Ok(None) };
        let configuration = found(self.read_json::<Configuration>(&manifest.config.digest).await)?;
        let Some(configuration) = configuration else { return Ok(None) };
        let chain_id = chain_ids(&configuration.rootfs.diff_ids).pop().unwrap_or_default();
        if !chain_id.is_empty() && !self.is_unpacked(&chain_id).await? {
            return Ok(None);
        }
        Ok(Some(Image {
            size: manifest.size(),
            name: name.to_owned(),
            id: manifest.config.digest,
            config: configuration.config.unwrap_or_default(),
            chain_id,
            origin,
        }))
    }

    pub(super) async fn list_images(&self) -> Result<Vec<StoredImage>, RuntimeError> {
        let request = namespaced(ListImagesRequest { filters: Vec::new() });
        let records = call("list", "images", CALL_TIMEOUT, self.image_store().list(request)).await?.images;
        let mut images = Vec::new();
        for record in records {
            let (is_pulled, stored) = (origin(&record.labels).is_some(), stored_at(&record));
            let Some(target) = record.target else { continue };
            let size = self.image_size(&target.digest).await;
            images.push(StoredImage { name: record.name, digest: target.digest, size, is_pulled, came: stored });
        }
        Ok(images)
    }

    /// Returns the total layer size, or zero if the manifest is missing.
    async fn image_size(&self, manifest: &str) -> u64 {
        let manifest = self.read_json::<Manifest>(manifest).await;
        manifest.map(|manifest| manifest.size()).unwrap_or_default()
    }

    /// Deletes an image and waits until its unshared content is garbage collected.
    pub(super) async fn delete_image(&self, name: &str) -> Result<(), RuntimeError> {
        let request = namespaced(DeleteImageRequest { name: name.to_owned(), sync: true, target: None });
        call("delete image", name, TRANSFER_TIMEOUT, self.image_store().delete(request)).await
    }

    pub(super) async fn import_archive(&self, archive: &ImageArchive) -> Result<Vec<String>, RuntimeError> {
        let import = self.imports.start();
        let lease = import.lease.as_str();
        let expiry = Timestamp::now() + PARTIAL_PULL_TTL;
        let labels = HashMap::from([("containerd.io/gc.expire".to_owned(), expiry.to_string())]);
        let request = namespaced(CreateRequest { id: lease.to_owned(), labels });
        call("create lease", lease, CALL_TIMEOUT, self.leases().create(request)).await?;
        let mut names = Vec::new();
        let mut outcome = Ok(());
        for image in &archive.images {
            outcome = self.import_image(image, lease).await;
            if outcome.is_err() {
                break;
            }
            names.extend(image.names.iter().cloned());
        }
        if outcome.is_err() && archive.images.iter().any(|image| image.origin.is_some()) {
            return outcome.map(|()| names);
        }
        let request = namespaced(DeleteRequest { id: lease.to_owned(), sync: false });
        ignore_not_found(call("delete lease", lease, CALL_TIMEOUT, self.leases().delete(request)).await)?;
        outcome.map(|()| names)
    }

    async fn import_image(&self, image: &ArchivedImage, lease: &str) -> Result<(), RuntimeError> {
        let top = if image.files.is_empty() {
            self.unpack_layers(image, lease).await?
        } else {
            self.unpack_artifact(image, lease).await?
        };
        let snapshotter = &self.settings.snapshotter;
        let snapshot_gc_ref = HashMap::from([(format!("containerd.io/gc.ref.snapshot.{snapshotter}"), top)]);
        self.write_blob(&image.config, snapshot_gc_ref, lease).await?;
        for index in &image.indexes {
            self.write_blob(index, HashMap::new(), lease).await?;
        }
        let referenced = std::iter::once(&image.config).chain(&image.layers).chain(&image.indexes).enumerate();
        let gc_refs =
            referenced.map(|(number, blob)| (format!("containerd.io/gc.ref.content.{number}"), blob.digest.clone()));
        self.write_blob(&image.manifest, gc_refs.collect(), lease).await?;
        for name in &image.names {
            self.name_image(name, image, lease).await?;
        }
        Ok(())
    }

    /// Stores and unpacks an image's layers, and returns the name of the topmost snapshot.
    async fn unpack_layers(&self, image: &ArchivedImage, lease: &str) -> Result<String, RuntimeError> {
        if image.layers.len() != image.diff_ids.len() {
            let (layers, named) = (image.layers.len(), image.diff_ids.len());
            return Err(RuntimeError::Invalid(format!("the image has {layers} layers, but its config lists {named}")));
        }
        let chain_ids = chain_ids(&image.diff_ids);
        let layers = image.layers.iter().zip(&image.diff_ids).zip(&chain_ids);
        let mut parent = "";
        for (((layer, diff_id), chain_id), written) in layers.zip(self.write_layers(image, lease)) {
            if let Some(written) = written {
                wait_for_write(written).await?;
            }
            self.unpack(&Layer { content: LayerContent::Tar(layer, diff_id), chain_id, parent }, lease).await?;
            parent = chain_id;
        }
        Ok(parent.to_owned())
    }

    /// Starts storing all layers.
    pub(super) fn write_layers(&self, image: &ArchivedImage, lease: &str) -> Vec<Option<LayerWrite>> {
        write_concurrently(&image.layers, |layer| {
            let (this, lease) = (self.clone(), lease.to_owned());
            async move { this.write_blob(&layer, HashMap::new(), &lease).await }
        })
    }

    /// Creates or updates the image record. The name is locked so that concurrent pulls do not lose each other's access
    /// entries.
    async fn name_image(&self, name: &str, image: &ArchivedImage, lease: &str) -> Result<(), RuntimeError> {
        let _lock = self.locks.lock(name).await;
        let existing = self.image_record(name).await?;
        let target = Some(descriptor(&image.manifest));
        let labels = merged_origin(image, existing.as_ref()).as_ref().map(labels).unwrap_or_default();
        let record = ImageRecord { name: name.to_owned(), target, labels, ..ImageRecord::default() };
        let update = UpdateImageRequest {
            image: Some(record.clone()),
            update_mask: Some(FieldMask { paths: vec!["target".to_owned(), "labels".to_owned()] }),
            source_date_epoch: None,
        };
        match call("update image", name, CALL_TIMEOUT, self.image_store().update(leased(update, lease))).await {
            Err(error) if error.is_not_found() => {}
            other => return other.map(|_| ()),
        }
        let create = CreateImageRequest { image: Some(record), source_date_epoch: None };
        call("create image", name, CALL_TIMEOUT, self.image_store().create(leased(create, lease))).await.map(|_| ())
    }

    /// Creates a layer's snapshot unless it exists.
    pub(super) async fn unpack(&self, layer: &Layer<'_>, lease: &str) -> Result<(), RuntimeError> {
        let (snapshotter, chain_id) = (self.settings.snapshotter.clone(), layer.chain_id);
        let _lock = self.locks.lock(chain_id).await;
        if self.is_unpacked(chain_id).await? {
            self.add_to_lease(&format!("snapshots/{snapshotter}"), chain_id, lease).await?;
            // Check again: it could have been garbage collected before it was added to the lease.
            if self.is_unpacked(chain_id).await? {
                return Ok(());
            }
        }
        let key = format!("unpack-{}", uuid::Uuid::new_v4().simple());
        let prepare = PrepareSnapshotRequest {
            snapshotter: snapshotter.clone(),
            key: key.clone(),
            parent: layer.parent.to_owned(),
            labels: HashMap::new(),
        };
        let response =
            call("prepare layer", chain_id, CALL_TIMEOUT, self.snapshots().prepare(leased(prepare, lease))).await?;
        let mut result = match &layer.content {
            LayerContent::Tar(blob, diff_id) => self.apply(blob, diff_id, response.mounts.clone(), lease).await,
            LayerContent::Files(artifact) => self.write_files(artifact, &response.mounts).await,
        };
        if result.is_ok() {
            result = sync_layer(chain_id, &response.mounts).await;
        }
        if result.is_ok() {
            let (snapshotter, name, key) = (snapshotter.clone(), chain_id.to_owned(), key.clone());
            let commit = CommitSnapshotRequest { snapshotter, name, key, labels: HashMap::new() };
            // A commit first counts all files of the layer, which takes minutes on a slow disk.
            result =
                call("commit layer", chain_id, TRANSFER_TIMEOUT, self.snapshots().commit(leased(commit, lease))).await;
        }
        if result.is_err() {
            let remove = RemoveSnapshotRequest { snapshotter: snapshotter.clone(), key };
            ignore_not_found(
                call("remove layer", chain_id, CALL_TIMEOUT, self.snapshots().remove(namespaced(remove))).await,
            )?;
            // A CLI command on this node may have unpacked it concurrently.
            if self.is_unpacked(chain_id).await? {
                return self.add_to_lease(&format!("snapshots/{snapshotter}"), chain_id, lease).await;
            }
        }
        result
    }

    /// Whether a layer's snapshot exists.
    async fn is_unpacked(&self, chain_id: &str) -> Result<bool, RuntimeError> {
        let stat = StatSnapshotRequest { snapshotter: self.settings.snapshotter.clone(), key: chain_id.to_owned() };
        let stat = call("find layer", chain_id, CALL_TIMEOUT, self.snapshots().stat(namespaced(stat))).await;
        Ok(found(stat)?.is_some())
    }

    /// Unpacks a layer and verifies its diff ID, because other images will reuse the snapshot.
    async fn apply(&self, blob: &Blob, diff_id: &str, mounts: Vec<Mount>, lease: &str) -> Result<(), RuntimeError> {
        let (diff, digest) = (Some(descriptor(blob)), &blob.digest);
        let request = ApplyRequest { diff, mounts, payloads: HashMap::new(), sync_fs: false };
        let apply_timeout = transfer_timeout(blob.size);
        let response = call("unpack layer", digest, apply_timeout, self.diff().apply(leased(request, lease))).await?;
        let found = response.applied.map(|applied| applied.digest).unwrap_or_default();
        if found == diff_id {
            return Ok(());
        }
        Err(RuntimeError::Invalid(format!("layer {digest} unpacks to {found}, but the image config expects {diff_id}")))
    }

    /// Reads a blob of an image that was pulled from a registry: the document that its name resolves to, or its
    /// manifest, config or layers.
    pub(super) async fn read_pulled(
        &self,
        image: &str,
        digest: &str,
        offset: u64,
    ) -> Result<Option<StoredContent>, RuntimeError> {
        let Some(record) = self.image_record(image).await? else { return Ok(None) };
        let (Some(origin), Some(target)) = (origin(&record.labels), record.target) else { return Ok(None) };
        let Some(manifest) = found(self.read_json::<Manifest>(&target.digest).await)? else { return Ok(None) };
        let blobs = manifest.layers.iter().chain([&manifest.config]).map(|blob| &blob.digest);
        if !blobs.chain([&origin.digest, &target.digest]).any(|existing| existing == digest) {
            return Ok(None);
        }
        let request = namespaced(InfoRequest { digest: digest.to_owned() });
        let info = found(call("find content", digest, CALL_TIMEOUT, self.content().info(request)).await)?;
        let size = info.and_then(|response| response.info).and_then(|info| u64::try_from(info.size).ok());
        let Some(size) = size.filter(|size| offset <= *size) else { return Ok(None) };
        let offset = i64::try_from(offset).unwrap_or(i64::MAX);
        let request = namespaced(ReadContentRequest { digest: digest.to_owned(), offset, size: 0 });
        let stream = call("read content", digest, CALL_TIMEOUT, self.content().read(request)).await?;
        let pieces = stream.map(|part| part.map(|part| part.data).map_err(Into::into)).boxed();
        Ok(Some(StoredContent { size, pieces }))
    }

    async fn read_json<T: serde::de::DeserializeOwned>(&self, digest: &str) -> Result<T, RuntimeError> {
        let request = ReadContentRequest { digest: digest.to_owned(), offset: 0, size: 0 };
        let mut stream = call("read content", digest, CALL_TIMEOUT, self.content().read(namespaced(request))).await?;
        let mut bytes = Vec::new();
        let limit = usize::try_from(MAX_JSON_SIZE).expect("a small constant");
        while bytes.len() <= limit {
            match stream.message().await {
                Ok(Some(part)) => bytes.extend_from_slice(&part.data),
                Ok(None) => break,
                Err(status) => return Err(status_error("read content", digest, status)),
            }
        }
        serde_json::from_slice(&bytes).map_err(|error| RuntimeError::Invalid(format!("content {digest}: {error}")))
    }
}

/// Converts NotFound into `None`.
fn found<T>(result: Result<T, RuntimeError>) -> Result<Option<T>, RuntimeError> {
    match result {
        Err(error) if error.is_not_found() => Ok(None),
        other => other.map(Some),
    }
}

fn descriptor(blob: &Blob) -> Descriptor {
    Descriptor {
        media_type: blob.media_type.clone(),
        digest: blob.digest.clone(),
        size: i64::try_from(blob.size).unwrap_or(i64::MAX),
        annotations: HashMap::new(),
    }
}

/// Returns the chain IDs (snapshot names) of the layers, lowest first, as defined by the OCI image specification.
fn chain_ids(diff_ids: &[String]) -> Vec<String> {
    let mut chain: Vec<String> = Vec::with_capacity(diff_ids.len());
    for diff_id in diff_ids {
        let id = match chain.last() {
            None => diff_id.clone(),
            Some(parent_id) => format!("sha256:{}", hex(&Sha256::digest(format!("{parent_id} {diff_id}")))),
        };
        chain.push(id);
    }
    chain
}

/// Returns when an image was stored. A record is created with the first image of its name, and updated when another
/// image replaces it.
fn stored_at(record: &ImageRecord) -> UnixMillis {
    let times = [&record.created_at, &record.updated_at].into_iter().flatten();
    let latest = times.filter_map(|time| Timestamp::new(time.seconds, time.nanos).ok()).max();
    latest.map(UnixMillis::from).unwrap_or_default()
}

/// Reads the registry origin from an image record's labels.
fn origin(labels: &HashMap<String, String>) -> Option<PullRecord> {
    let access = match labels.get(ACCESS_LABEL)?.as_str() {
        EVERYONE => ImageAccess::Everyone,
        holder_ids => ImageAccess::Holders(holder_ids.split(',').map(str::to_owned).collect()),
    };
    Some(PullRecord { digest: labels.get(DIGEST_LABEL)?.clone(), access })
}

/// Returns the origin to store for a name. If the name already referred to this image, existing access is preserved and
/// an imported image stays imported.
fn merged_origin(image: &ArchivedImage, existing: Option<&ImageRecord>) -> Option<PullRecord> {
    let new = image.origin.clone()?;
    let is_same = |target: &Descriptor| target.digest == image.manifest.digest;
    match existing.filter(|existing| existing.target.as_ref().is_some_and(is_same)) {
        Some(existing) => origin(&existing.labels).map(|existing| new.merged_with(existing)),
        None => Some(new),
    }
}

fn labels(origin: &PullRecord) -> HashMap<String, String> {
    let access = match &origin.access {
        ImageAccess::Everyone => EVERYONE.to_owned(),
        ImageAccess::Holders(holder_ids) => holder_ids.iter().cloned().collect::<Vec<_>>().join(","),
    };
    HashMap::from([(DIGEST_LABEL.to_owned(), origin.digest.clone()), (ACCESS_LABEL.to_owned(), access)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::image_format::BlobLocation;

    /// Returns an image that was pulled with the credentials `holder`, or imported if that is `None`.
    fn image(digest: &str, holder: Option<&str>) -> ArchivedImage {
        let (digest, location) = (digest.to_owned(), BlobLocation::Bytes(Vec::new()));
        let access = holder.map(|mark| ImageAccess::Holders([mark.to_owned()].into()));
        let origin = access.map(|access| PullRecord { digest: digest.clone(), access });
        let blob = Blob { digest, size: 0, media_type: String::new(), location };
        let (names, layers, diff_ids, files, indexes) = Default::default();
        ArchivedImage { names, manifest: blob.clone(), config: blob, layers, diff_ids, files, indexes, origin }
    }

    #[test]
    fn access_is_preserved_when_same_image_is_pulled_again() {
        let check = |existing: (&str, Option<&str>), new: (&str, Option<&str>), expect: Option<&str>| {
            let existing = image(existing.0, existing.1);
            let labels = existing.origin.as_ref().map(labels).unwrap_or_default();
            let record = ImageRecord { target: Some(descriptor(&existing.manifest)), labels, ..ImageRecord::default() };
            let merged_origin = merged_origin(&image(new.0, new.1), Some(&record));
            let holder_ids =
                expect.map(|holder_ids| ImageAccess::Holders(holder_ids.split(' ').map(str::to_owned).collect()));
            assert_eq!(merged_origin.map(|origin| origin.access), holder_ids, "{existing:?}");
        };
        check(("same", Some("a")), ("same", Some("b")), Some("a b"));
        check(("old", Some("a")), ("new", Some("b")), Some("b"));
        check(("same", None), ("same", Some("b")), None);
        check(("old", None), ("new", Some("b")), Some("b"));
        check(("same", Some("a")), ("same", None), None);
    }

    #[test]
    fn origin_round_trips_through_labels() {
        let holders = ImageAccess::Holders(["a".to_owned(), "b".to_owned()].into());
        for access in [ImageAccess::Everyone, holders] {
            let merged_origin = PullRecord { digest: "sha256:00".to_owned(), access };
            assert_eq!(origin(&labels(&merged_origin)), Some(merged_origin));
        }
        assert_eq!(origin(&HashMap::new()), None, "an imported image has no origin");
    }

    #[test]
    fn image_age_uses_latest_record_update() {
        let timestamp = |seconds| Some(prost_types::Timestamp { seconds, nanos: 0 });
        let added_at = |created, updated| {
            stored_at(&ImageRecord {
                created_at: timestamp(created),
                updated_at: timestamp(updated),
                ..ImageRecord::default()
            })
        };
        assert_eq!(added_at(5, 5), UnixMillis(5000));
        assert_eq!(added_at(5, 90), UnixMillis(90_000), "the name now refers to another image");
        assert_eq!(stored_at(&ImageRecord::default()), UnixMillis::default());
    }

    #[test]
    fn not_found_is_distinguished_from_other_errors() {
        let not_found = RuntimeError::NotFound { operation: "find layer", object: "a".to_owned() };
        assert_eq!(found::<u8>(Err(not_found)).unwrap(), None);
        assert_eq!(found(Ok(7)).unwrap(), Some(7));
        let timed_out = RuntimeError::Timeout { operation: "find layer", object: "a".to_owned() };
        assert!(found::<u8>(Err(timed_out)).is_err());
    }
}
