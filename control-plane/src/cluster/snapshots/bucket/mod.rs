//! Stores snapshots in an S3-compatible object store, at `s3://BUCKET/PREFIX/CLUSTER/NAME`.
//!
//! An object becomes visible only once it is fully uploaded. The `object_store` library retries failed requests. Each
//! request has a timeout, and so does the whole operation.

mod address;
mod connection;
mod credentials;
mod files;
mod s3_error;

use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::{FutureExt, StreamExt, TryStreamExt};
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::{Error, MultipartUpload, ObjectMeta, ObjectStore, ObjectStoreExt};
use xebec_proto::task;
use xebec_store::DiskFile;

use super::error::SnapshotError;
use super::name::SnapshotName;
use super::{SnapshotInfo, StorageLocation};
use connection::Connector;
use credentials::Credentials;

pub use address::{Address, AddressError, Endpoint, EndpointError};
pub use s3_error::S3Error;

/// Timeout for operations that transfer no snapshot data.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for transferring a whole snapshot.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(60 * 60);
const CONCURRENT_LISTINGS: usize = 16;
/// Bytes per part of a multipart upload. S3 allows 10,000 parts, each at least 5 MiB except the last.
const PART_BYTES: u64 = 8 << 20;

/// Location and connection settings of an object store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketConfig {
    /// The prefix under which the snapshots of all clusters are stored.
    pub address: Address,
    /// Defaults to AWS S3.
    pub endpoint: Option<Endpoint>,
    /// Defaults to `us-east-1`, which most other servers accept.
    pub region: Option<String>,
    /// PEM bundle of CAs for verifying the server. Defaults to the system's trusted CAs.
    pub ca_file: Option<PathBuf>,
    /// If unset, credentials come from the environment.
    pub credentials_file: Option<PathBuf>,
}

/// A client for an S3 bucket.
pub struct Bucket {
    objects: AmazonS3,
    /// A second client whose uploads carry checksums, which buckets with Object Lock require.
    checksummed: AmazonS3,
    address: Address,
}

impl Bucket {
    /// Reads credentials and certificates. Sends no request.
    pub fn open(config: &BucketConfig) -> Result<Bucket, SnapshotError> {
        let credentials = Credentials::read(config.credentials_file.as_deref(), &config.address)?;
        let build = |builder: AmazonS3Builder| builder.build().map_err(bucket_error("reach", &config.address));
        let mut builder = AmazonS3Builder::new().with_bucket_name(&config.address.bucket);
        if let Some(region) = &config.region {
            builder = builder.with_region(region);
        }
        // Role credentials are fetched over a separate connection, which may have to bypass the proxy used for the
        // store.
        let source = builder.clone().with_http_connector(Connector::build(config, credentials.bypasses_proxy())?);
        let source = build(credentials.settings().fold(source, |source, (key, value)| source.with_config(key, value)))?;
        builder = builder
            .with_credentials(source.credentials().clone())
            // Not all servers support bulk deletes.
            .with_disable_bulk_delete(true)
            .with_http_connector(Connector::new(config)?);
        if let Some(endpoint) = &config.endpoint {
            builder = match endpoint.virtual_host_url(&config.address.bucket) {
                Some(host) => builder.with_endpoint(host).with_virtual_hosted_style_request(true),
                None => builder.with_endpoint(endpoint.to_string()),
            };
        }
        let checksummed = build(builder.clone().with_checksum_algorithm(Checksum::SHA256))?;
        Ok(Bucket { objects: build(builder)?, checksummed, address: config.address.clone() })
    }

    /// Lists the snapshots of all clusters under the prefix, oldest first.
    pub async fn list_all(&self) -> Result<Vec<Address>, SnapshotError> {
        let found =
            with_timeout(REQUEST_TIMEOUT, "list", &self.address, self.list_without_volumes()).await?.into_iter();
        let mut named: Vec<(SnapshotName, Address)> = found
            .filter_map(|object| {
                let name: SnapshotName = object.location.filename()?.parse().ok()?;
                Some((name, Address { bucket: self.address.bucket.clone(), path: object.location }))
            })
            .collect();
        named.sort_by_cached_key(|(name, _)| name.clone());
        Ok(named.into_iter().map(|(_, address)| address).collect())
    }

    /// Downloads an object into `to`.
    pub async fn fetch(&self, from: &Address, to: &mut (dyn Write + Send)) -> Result<(), SnapshotError> {
        let fetching = async {
            let mut chunks = self.objects.get(&from.path).await?.into_stream();
            while let Some(chunk) = chunks.try_next().await? {
                to.write_all(&chunk).map_err(disk_error)?;
            }
            Ok::<(), Error>(())
        };
        with_timeout(TRANSFER_TIMEOUT, "fetch", from, fetching).await
    }

    /// Uploads a snapshot atomically.
    pub(super) async fn upload(&self, snapshot: &SnapshotInfo, file: Arc<dyn DiskFile>) -> Result<(), SnapshotError> {
        let to = self.address_of(snapshot);
        let error = match upload(&self.checksummed, &to, file.clone(), snapshot.bytes).await {
            Ok(()) => return Ok(()),
            Err(error @ SnapshotError::TimedOut { seconds, .. }) if seconds == TRANSFER_TIMEOUT.as_secs() => {
                return Err(error);
            }
            Err(error) => error,
        };
        // Servers without checksum support reject them in many different ways.
        tracing::info!(error = &error as &dyn std::error::Error, "snapshot upload failed; retrying without checksums");
        upload(&self.objects, &to, file, snapshot.bytes).await.map_err(|_| error)
    }

    fn address_of(&self, snapshot: &SnapshotInfo) -> Address {
        self.address.join(&snapshot.cluster).join(&snapshot.name.to_string())
    }

    /// Volume backups, in `volumes/ID`, can have millions of objects.
    async fn list_without_volumes(&self) -> Result<Vec<ObjectMeta>, Error> {
        let top = self.objects.list_with_delimiter(Some(&self.address.path)).await?;
        let prefixes = top.common_prefixes.into_iter().filter(|prefix| prefix.filename() != Some("volumes"));
        let listings: Vec<_> = prefixes.map(|prefix| self.objects.list(Some(&prefix))).collect();
        let nested: Vec<_> =
            futures::stream::iter(listings).flatten_unordered(CONCURRENT_LISTINGS).try_collect().boxed().await?;
        Ok([top.objects, nested].concat())
    }

    async fn list_prefix(&self, prefix: &Address) -> Result<Vec<ObjectMeta>, SnapshotError> {
        with_timeout(REQUEST_TIMEOUT, "list", prefix, self.objects.list(Some(&prefix.path)).try_collect()).await
    }
}

#[async_trait]
impl StorageLocation for Bucket {
    async fn list(&self, cluster: &str) -> Result<Vec<SnapshotInfo>, SnapshotError> {
        let prefix = self.address.join(cluster);
        let found = self.list_prefix(&prefix).await?.into_iter();
        let snapshot = found.filter_map(|object| {
            let name: SnapshotName = object.location.filename()?.parse().ok()?;
            let snapshot = SnapshotInfo { cluster: cluster.to_owned(), name, bytes: object.size };
            // Objects nested more deeply were not written by Xebec.
            (self.address_of(&snapshot).path == object.location).then_some(snapshot)
        });
        Ok(snapshot.collect())
    }

    async fn remove(&self, snapshot: &SnapshotInfo) -> Result<(), SnapshotError> {
        let address = self.address_of(snapshot);
        let deleting = async {
            match self.objects.delete(&address.path).await {
                // AWS S3 does not report a missing object, but other servers do.
                Err(Error::NotFound { .. }) => Ok(()),
                deleted => deleted,
            }
        };
        with_timeout(REQUEST_TIMEOUT, "delete", &address, deleting).await
    }
}

async fn upload(objects: &AmazonS3, to: &Address, file: Arc<dyn DiskFile>, length: u64) -> Result<(), SnapshotError> {
    let mut upload = with_timeout(REQUEST_TIMEOUT, "upload", to, objects.put_multipart(&to.path)).await?;
    let sent = with_timeout(TRANSFER_TIMEOUT, "upload", to, send(&mut *upload, file, length)).await;
    if sent.is_err()
        && let Err(error) = with_timeout(REQUEST_TIMEOUT, "abort the upload of", to, upload.abort()).await
    {
        tracing::debug!(
            error = &error as &dyn std::error::Error,
            "failed to abort upload; parts may remain in the bucket"
        );
    }
    sent
}

async fn send(upload: &mut dyn MultipartUpload, file: Arc<dyn DiskFile>, length: u64) -> Result<(), Error> {
    let mut sent = 0;
    while sent < length {
        let (file, size) = (file.clone(), PART_BYTES.min(length - sent));
        let read = move || {
            let mut part = vec![0; usize::try_from(size).unwrap_or_default()];
            file.read_at(sent, &mut part).map(|()| part)
        };
        let part = task::spawn_blocking(read).await?.map_err(disk_error)?;
        upload.put_part(part.into()).await?;
        sent += size;
    }
    upload.complete().await.map(drop)
}

async fn with_timeout<T>(
    limit: Duration,
    operation: &'static str,
    address: &Address,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, SnapshotError> {
    let timed_out = |_| SnapshotError::TimedOut { operation, place: address.to_string(), seconds: limit.as_secs() };
    tokio::time::timeout(limit, request).await.map_err(timed_out)?.map_err(bucket_error(operation, address))
}

fn bucket_error(operation: &'static str, address: &Address) -> impl Fn(Error) -> SnapshotError {
    move |error| SnapshotError::Bucket { operation, address: address.to_string(), source: error.into() }
}

fn disk_error(error: std::io::Error) -> Error {
    Error::Generic { store: "disk", source: error.into() }
}

#[cfg(test)]
mod tests {
    use object_store::signer::Signer;

    use super::*;

    /// Returns the URL that requests for an object are sent to. Signing a URL sends no request.
    async fn object_url(endpoint: Endpoint) -> String {
        let mut credentials = tempfile::NamedTempFile::new().unwrap();
        credentials.write_all(b"aws_access_key_id = key\naws_secret_access_key = secret\n").unwrap();
        let mut ca_file = tempfile::NamedTempFile::new().unwrap();
        let certified = rcgen::generate_simple_self_signed(vec!["s3.example".to_owned()]).unwrap();
        ca_file.write_all(certified.cert.pem().as_bytes()).unwrap();
        let config = BucketConfig {
            address: "s3://backups/xebec".parse().unwrap(),
            endpoint: Some(endpoint),
            region: None,
            ca_file: Some(ca_file.path().to_owned()),
            credentials_file: Some(credentials.path().to_owned()),
        };
        let bucket = Bucket::open(&config).unwrap();
        let mut url =
            bucket.objects.signed_url(reqwest::Method::GET, &config.address.path, REQUEST_TIMEOUT).await.unwrap();
        url.set_query(None);
        url.into()
    }

    #[tokio::test]
    async fn a_bucket_is_addressed_by_path_or_by_host_name() {
        let endpoint: Endpoint = "s3.example:9000".parse().unwrap();
        assert_eq!(object_url(endpoint.clone()).await, "https://s3.example:9000/backups/xebec");
        assert_eq!(object_url(endpoint.virtual_hosted().unwrap()).await, "https://backups.s3.example:9000/xebec");
        assert_eq!("127.0.0.1:9000".parse::<Endpoint>().unwrap().virtual_hosted(), None);
    }
}
