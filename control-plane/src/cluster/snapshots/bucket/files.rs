//! Plain files below the bucket's prefix, for volume backups. A missing one is an error of the kind `NotFound`.

use std::io;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{Error, GetOptions, ObjectStore, ObjectStoreExt};
use xebec_proto::causes::chain;

use super::{Bucket, REQUEST_TIMEOUT, S3Error};

const FILE_TIMEOUT: Duration = Duration::from_secs(600);

impl Bucket {
    pub(crate) async fn read_file(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Bytes> {
        let options = GetOptions { range: range.map(Into::into), ..GetOptions::default() };
        within(FILE_TIMEOUT, async { self.objects.get_opts(&self.path_of(name), options).await?.bytes().await }).await
    }

    pub(crate) async fn file_size(&self, name: &str) -> io::Result<u64> {
        Ok(within(REQUEST_TIMEOUT, self.objects.head(&self.path_of(name))).await?.size)
    }

    pub(crate) async fn write_file(&self, name: &str, content: Bytes) -> io::Result<()> {
        let path = self.path_of(name);
        let Err(error) = within(FILE_TIMEOUT, self.checksummed.put(&path, content.clone().into())).await else {
            return Ok(());
        };
        within(FILE_TIMEOUT, self.objects.put(&path, content.into())).await.map(drop).map_err(|_| error)
    }

    pub(crate) async fn remove_file(&self, name: &str) -> io::Result<()> {
        within(REQUEST_TIMEOUT, self.objects.delete(&self.path_of(name))).await
    }

    pub(crate) async fn list_files(&self, directory: &str) -> io::Result<Vec<(String, u64)>> {
        let prefix = self.address.path.as_ref();
        let name =
            |path: &Path| path.as_ref().strip_prefix(prefix).unwrap_or_default().trim_start_matches('/').to_owned();
        let files = self.objects.list(Some(&self.path_of(directory))).map_ok(|file| (name(&file.location), file.size));
        within(FILE_TIMEOUT, files.try_collect()).await
    }

    fn path_of(&self, name: &str) -> Path {
        name.split('/').fold(self.address.path.clone(), Path::join)
    }
}

async fn within<T>(limit: Duration, request: impl Future<Output = Result<T, Error>>) -> io::Result<T> {
    tokio::time::timeout(limit, request).await?.map_err(|error| {
        let kind = if matches!(error, Error::NotFound { .. }) { io::ErrorKind::NotFound } else { io::ErrorKind::Other };
        io::Error::new(kind, chain(&S3Error::from(error)))
    })
}
