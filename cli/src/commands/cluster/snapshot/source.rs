//! Locates a snapshot to read: a file, a snapshot of the local master, or one in the S3 store.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use xebec_control_plane::cluster::snapshots::{Address, Bucket, BucketConfig, SnapshotName};

use crate::args::{ServerArguments, SourceArguments};
use crate::commands::cluster::master_settings;
use crate::daemon::snapshots;
use crate::print;
use crate::settings::SettingsError;

/// The settings that locate snapshots.
const LOCATION_SETTINGS: [&str; 8] = [
    "data-dir",
    "s3-bucket-lookup",
    "s3-ca-file",
    "s3-credentials-file",
    "s3-endpoint",
    "s3-region",
    "snapshot-dir",
    "snapshot-store",
];
/// Number of snapshot names to suggest.
const MAX_SUGGESTIONS: usize = 5;

/// A snapshot file to read. A download is an anonymous file that disappears on drop, because it contains all Secrets.
pub(super) struct SnapshotFile {
    pub(super) path: PathBuf,
    _fetched: Option<File>,
}

impl SnapshotFile {
    fn at(path: PathBuf) -> SnapshotFile {
        SnapshotFile { path, _fetched: None }
    }
}

/// Resolves the argument as an S3 address, a snapshot name or a file path.
pub(super) async fn open(arguments: &SourceArguments) -> Result<SnapshotFile> {
    let text = arguments.snapshot.to_string_lossy();
    if Address::has_s3_scheme(&text) {
        return by_address(arguments, &text).await;
    }
    match text.parse::<SnapshotName>() {
        Ok(_) if !arguments.snapshot.exists() => by_name(arguments, &text).await,
        _ => Ok(SnapshotFile::at(arguments.snapshot.clone())),
    }
}

async fn by_name(arguments: &SourceArguments, name: &str) -> Result<SnapshotFile> {
    let settings = settings(arguments)?;
    let dir = snapshots::dir(&settings, &master_settings::data_dir(&settings));
    if let Some(path) = find_local(&dir, name) {
        return Ok(SnapshotFile::at(path));
    }
    let Some(config) = snapshots::bucket(&settings)? else {
        bail!("there is no snapshot {name} in {}; use --snapshot-store to look in an S3 store", dir.display());
    };
    let bucket = Bucket::open(&config)?;
    let snapshots = bucket.list_all().await?;
    match snapshots.iter().find(|address| address.name() == Some(name)) {
        Some(address) => fetch(&settings, &bucket, address).await,
        None => {
            bail!(
                "there is no snapshot {name} in {}, and none in the store. {}",
                dir.display(),
                suggestions(&config, &snapshots)
            )
        }
    }
}

async fn by_address(arguments: &SourceArguments, text: &str) -> Result<SnapshotFile> {
    let settings = ServerArguments { snapshot_store: Some(text.to_owned()), ..settings(arguments)? };
    let config = snapshots::bucket(&settings)?.context("--snapshot-store is needed")?;
    let bucket = Bucket::open(&config)?;
    if config.address.name().is_some_and(|name| name.ends_with(".snap")) {
        return fetch(&settings, &bucket, &config.address).await;
    }
    bail!("{text} is a prefix, not a snapshot. {}", suggestions(&config, &bucket.list_all().await?))
}

/// Finds a local snapshot by name, from any cluster that this master has been part of.
fn find_local(dir: &Path, name: &str) -> Option<PathBuf> {
    let clusters = std::fs::read_dir(dir).ok()?;
    clusters.flatten().map(|cluster| cluster.path().join(name)).find(|path| path.is_file())
}

fn suggestions(config: &BucketConfig, snapshots: &[Address]) -> String {
    if snapshots.is_empty() {
        return format!("There are no snapshots in {}", config.address);
    }
    let newest = snapshots.iter().rev().take(MAX_SUGGESTIONS).map(|address| format!("\n  {address}"));
    format!("The newest snapshots are:{}", newest.collect::<String>())
}

async fn fetch(settings: &ServerArguments, bucket: &Bucket, address: &Address) -> Result<SnapshotFile> {
    // The file system that holds the state most likely has space for a copy of it.
    let dir = Some(master_settings::data_dir(settings)).filter(|dir| dir.is_dir()).unwrap_or_else(std::env::temp_dir);
    let mut file = tempfile::tempfile_in(&dir).with_context(|| format!("create a file in {}", dir.display()))?;
    print::note(&print::escape(&format!("fetching {address}")));
    bucket.fetch(address, &mut file).await?;
    Ok(SnapshotFile { path: format!("/proc/self/fd/{}", file.as_raw_fd()).into(), _fetched: Some(file) })
}

/// Merges the flags over the settings of the installed master, even if it is no longer a member.
fn settings(arguments: &SourceArguments) -> Result<ServerArguments, SettingsError> {
    let flags = ServerArguments {
        config: arguments.config.clone(),
        data_dir: arguments.data_dir.clone(),
        snapshot_dir: arguments.snapshot_dir.clone(),
        snapshot_store: arguments.snapshot_store.clone(),
        s3_endpoint: arguments.s3_endpoint.clone(),
        s3_region: arguments.s3_region.clone(),
        s3_bucket_lookup: arguments.s3_bucket_lookup.clone(),
        s3_credentials_file: arguments.s3_credentials_file.clone(),
        s3_ca_file: arguments.s3_ca_file.clone(),
        ..ServerArguments::default()
    };
    master_settings::merged(&flags, &LOCATION_SETTINGS)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct TestArguments {
        #[command(flatten)]
        source: SourceArguments,
    }

    fn parse(words: &[&str]) -> SourceArguments {
        TestArguments::parse_from([&["restore"], words].concat()).source
    }

    #[tokio::test]
    async fn snapshot_is_found_by_its_name() {
        let data = tempfile::tempdir().expect("a temporary directory");
        let (dir, name) = (data.path().join("snapshots/c1"), "20300131T120000Z-41-m1.snap");
        std::fs::create_dir_all(&dir).unwrap();
        std::fs::write(dir.join(name), "").unwrap();
        let config = data.path().join("config.yaml");
        std::fs::write(&config, "node-name: n1\nsnapshot-schedule: off\n").unwrap();
        let [data_dir, config] = [data.path(), &config].map(|path| path.display().to_string());
        let location_flags = ["--data-dir", &*data_dir, "--config", &*config];
        let found =
            async |word: &str| open(&parse(&[&location_flags[..], &[word]].concat())).await.map(|source| source.path);
        assert_eq!(found(name).await.expect("the snapshot exists"), dir.join(name));
        assert_eq!(found("backup.snap").await.expect("a file may have any name"), Path::new("backup.snap"));
        let missing = found("20300131T120000Z-42-m1.snap").await.expect_err("the snapshot does not exist").to_string();
        assert!(missing.starts_with("there is no snapshot 20300131T120000Z-42-m1.snap in "), "{missing}");
    }
}
