//! Snapshots in a store that speaks S3: `s3://BUCKET/PREFIX/CLUSTER/NAME`.
//!
//! An object appears there when all of it has arrived. Requests that fail are tried again by the library; each has a deadline, and so has
//! the whole.

mod address;
mod connection;
mod credentials;
mod refusal;

use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::TryStreamExt;
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::{Error, MultipartUpload, ObjectMeta, ObjectStore, ObjectStoreExt};
use xebec_store::DiskFile;

use super::error::SnapshotError;
use super::name::SnapshotName;
use super::{SnapshotInfo, StorageLocation};
use connection::Connector;
use credentials::Credentials;

pub use address::{Address, AddressError, Endpoint, EndpointError};
pub use refusal::Refusal;

/// For what moves no snapshot.
const SHORT: Duration = Duration::from_secs(20);
/// For a whole snapshot.
const LONG: Duration = Duration::from_secs(60 * 60);
/// A request carries so much of one. S3 takes 10,000 parts, and none of less than 5 MiB but the last.
const PART: u64 = 8 << 20;

/// A store, and how it is reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketConfig {
    /// The folder of all clusters' snapshots.
    pub address: Address,
    /// The server; none: that of AWS.
    pub endpoint: Option<Endpoint>,
    /// None: `us-east-1`, which most other servers do not mind.
    pub region: Option<String>,
    /// Who has signed the server's certificate (PEM); none: whom the system trusts.
    pub ca_file: Option<PathBuf>,
    /// None: the environment has them.
    pub credentials_file: Option<PathBuf>,
}

/// A connection to a store.
pub struct Bucket {
    objects: AmazonS3,
    /// The same, whose uploads carry checksums. A bucket with Object Lock takes no others.
    checksummed: AmazonS3,
    address: Address,
}

impl Bucket {
    /// Reads credentials and certificates. Asks nobody yet.
    pub fn open(config: &BucketConfig) -> Result<Bucket, SnapshotError> {
        let credentials = Credentials::read(config.credentials_file.as_deref(), &config.address)?;
        let build = |builder: AmazonS3Builder| builder.build().map_err(refused("reach", &config.address));
        let mut builder = AmazonS3Builder::new().with_bucket_name(&config.address.bucket);
        if let Some(region) = &config.region {
            builder = builder.with_region(region);
        }
        // Credentials of a role come by a connection of their own, which may not use the store's proxy.
        let source = builder.clone().with_http_connector(Connector::build(config, credentials.is_local())?);
        let source = build(credentials.settings().fold(source, |source, (key, value)| source.with_config(key, value)))?;
        builder = builder
            .with_credentials(source.credentials().clone())
            // Not all servers can delete many at once.
            .with_disable_bulk_delete(true)
            .with_http_connector(Connector::new(config)?);
        if let Some(endpoint) = &config.endpoint {
            builder = match endpoint.host_of(&config.address.bucket) {
                Some(host) => builder.with_endpoint(host).with_virtual_hosted_style_request(true),
                None => builder.with_endpoint(endpoint.to_string()),
            };
        }
        let checksummed = build(builder.clone().with_checksum_algorithm(Checksum::SHA256))?;
        Ok(Bucket { objects: build(builder)?, checksummed, address: config.address.clone() })
    }

    /// All snapshots below its address, of whichever cluster, the oldest first.
    pub async fn all(&self) -> Result<Vec<Address>, SnapshotError> {
        let found = self.list_folder(&self.address).await?.into_iter();
        let mut named: Vec<(SnapshotName, Address)> = found
            .filter_map(|object| {
                let name: SnapshotName = object.location.filename()?.parse().ok()?;
                Some((name, Address { bucket: self.address.bucket.clone(), path: object.location }))
            })
            .collect();
        named.sort_by_cached_key(|(name, _)| name.clone());
        Ok(named.into_iter().map(|(_, address)| address).collect())
    }

    /// Writes an object of this store to a file.
    pub async fn fetch(&self, from: &Address, to: &mut (dyn Write + Send)) -> Result<(), SnapshotError> {
        let fetching = async {
            let mut pieces = self.objects.get(&from.path).await?.into_stream();
            while let Some(piece) = pieces.try_next().await? {
                to.write_all(&piece).map_err(of_disk)?;
            }
            Ok::<(), Error>(())
        };
        within(LONG, "fetch", from, fetching).await
    }

    /// Copies a snapshot there. It is there whole or not at all.
    pub(super) async fn upload(&self, kept: &SnapshotInfo, file: Arc<dyn DiskFile>) -> Result<(), SnapshotError> {
        let to = self.address_of(kept);
        let error = match upload(&self.checksummed, &to, file.clone(), kept.bytes).await {
            Ok(()) => return Ok(()),
            Err(error @ SnapshotError::TimedOut { seconds, .. }) if seconds == LONG.as_secs() => return Err(error),
            Err(error) => error,
        };
        // Servers that lack checksums refuse them in many different ways.
        tracing::info!(error = &error as &dyn std::error::Error, "an upload failed; trying it without checksums");
        upload(&self.objects, &to, file, kept.bytes).await.map_err(|_| error)
    }

    fn address_of(&self, kept: &SnapshotInfo) -> Address {
        self.address.join(&kept.cluster).join(&kept.name.to_string())
    }

    async fn list_folder(&self, folder: &Address) -> Result<Vec<ObjectMeta>, SnapshotError> {
        within(SHORT, "list", folder, self.objects.list(Some(&folder.path)).try_collect()).await
    }
}

#[async_trait]
impl StorageLocation for Bucket {
    async fn list(&self, cluster: &str) -> Result<Vec<SnapshotInfo>, SnapshotError> {
        let folder = self.address.join(cluster);
        let found = self.list_folder(&folder).await?.into_iter();
        let kept = found.filter_map(|object| {
            let name: SnapshotName = object.location.filename()?.parse().ok()?;
            let kept = SnapshotInfo { cluster: cluster.to_owned(), name, bytes: object.size };
            // What lies deeper is not of our making.
            (self.address_of(&kept).path == object.location).then_some(kept)
        });
        Ok(kept.collect())
    }

    async fn remove(&self, kept: &SnapshotInfo) -> Result<(), SnapshotError> {
        let address = self.address_of(kept);
        let deleting = async {
            match self.objects.delete(&address.path).await {
                // S3 itself does not say so, others do.
                Err(Error::NotFound { .. }) => Ok(()),
                deleted => deleted,
            }
        };
        within(SHORT, "delete", &address, deleting).await
    }
}

async fn upload(objects: &AmazonS3, to: &Address, file: Arc<dyn DiskFile>, length: u64) -> Result<(), SnapshotError> {
    let mut upload = within(SHORT, "upload", to, objects.put_multipart(&to.path)).await?;
    let sent = within(LONG, "upload", to, send(&mut *upload, file, length)).await;
    if sent.is_err()
        && let Err(error) = within(SHORT, "abandon the upload of", to, upload.abort()).await
    {
        tracing::debug!(error = &error as &dyn std::error::Error, "parts of an upload may be left in the store");
    }
    sent
}

async fn send(upload: &mut dyn MultipartUpload, file: Arc<dyn DiskFile>, length: u64) -> Result<(), Error> {
    let mut sent = 0;
    while sent < length {
        let (file, size) = (file.clone(), PART.min(length - sent));
        let read = move || {
            let mut part = vec![0; usize::try_from(size).unwrap_or_default()];
            file.read_at(sent, &mut part).map(|()| part)
        };
        let part = tokio::task::spawn_blocking(read).await?.map_err(of_disk)?;
        upload.put_part(part.into()).await?;
        sent += size;
    }
    upload.complete().await.map(drop)
}

async fn within<T>(
    limit: Duration,
    operation: &'static str,
    address: &Address,
    asked: impl Future<Output = Result<T, Error>>,
) -> Result<T, SnapshotError> {
    let late = |_| SnapshotError::TimedOut { operation, place: address.to_string(), seconds: limit.as_secs() };
    tokio::time::timeout(limit, asked).await.map_err(late)?.map_err(refused(operation, address))
}

fn refused(operation: &'static str, address: &Address) -> impl Fn(Error) -> SnapshotError {
    move |error| SnapshotError::Bucket { operation, address: address.to_string(), source: error.into() }
}

fn of_disk(error: std::io::Error) -> Error {
    Error::Generic { store: "disk", source: error.into() }
}

#[cfg(test)]
mod tests {
    use object_store::signer::Signer;

    use super::*;

    /// Where requests for an object go. Signing a URL sends nothing.
    async fn url_of_an_object(endpoint: Endpoint) -> String {
        let mut credentials = tempfile::NamedTempFile::new().unwrap();
        credentials.write_all(b"aws_access_key_id = key\naws_secret_access_key = secret\n").unwrap();
        let mut authority = tempfile::NamedTempFile::new().unwrap();
        let certified = rcgen::generate_simple_self_signed(vec!["s3.example".to_owned()]).unwrap();
        authority.write_all(certified.cert.pem().as_bytes()).unwrap();
        let config = BucketConfig {
            address: "s3://backups/xebec".parse().unwrap(),
            endpoint: Some(endpoint),
            region: None,
            ca_file: Some(authority.path().to_owned()),
            credentials_file: Some(credentials.path().to_owned()),
        };
        let bucket = Bucket::open(&config).unwrap();
        let mut url = bucket.objects.signed_url(reqwest::Method::GET, &config.address.path, SHORT).await.unwrap();
        url.set_query(None);
        url.into()
    }

    #[tokio::test]
    async fn a_bucket_is_addressed_by_path_or_by_host_name() {
        let endpoint: Endpoint = "s3.example:9000".parse().unwrap();
        assert_eq!(url_of_an_object(endpoint.clone()).await, "https://s3.example:9000/backups/xebec");
        assert_eq!(url_of_an_object(endpoint.virtual_hosted().unwrap()).await, "https://backups.s3.example:9000/xebec");
        assert_eq!("127.0.0.1:9000".parse::<Endpoint>().unwrap().virtual_hosted(), None);
    }
}
