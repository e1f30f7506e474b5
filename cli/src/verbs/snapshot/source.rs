//! A snapshot to read: a file, one that this machine's master keeps, or one from the store.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use serde_json::Value;
use xebec_control_plane::cluster::snapshots::{Address, Bucket, BucketConfig, SnapshotName};

use crate::args::{ServerArguments, SourceArguments};
use crate::daemon::snapshots;
use crate::install::{self, Role, Root, Settings};
use crate::print;
use crate::settings::{self, SettingsError};

/// The settings that say where snapshots are.
const SETTINGS: [&str; 7] = [
    "s3-bucket-lookup",
    "s3-ca-file",
    "s3-credentials-file",
    "s3-endpoint",
    "s3-region",
    "snapshot-dir",
    "snapshot-store",
];
/// Of the names that are shown to choose from.
const SHOWN: usize = 5;

/// A file to read. What was fetched has no name and is gone when this is, since it holds all Secrets.
pub(super) struct Source {
    pub(super) path: PathBuf,
    _fetched: Option<File>,
}

impl Source {
    fn at(path: PathBuf) -> Source {
        Source { path, _fetched: None }
    }
}

/// Finds out which is meant.
pub(super) async fn open(arguments: &SourceArguments) -> Result<Source> {
    let text = arguments.snapshot.to_string_lossy();
    if Address::is_meant(&text) {
        return by_address(arguments, &text).await;
    }
    match text.parse::<SnapshotName>() {
        Ok(_) if !arguments.snapshot.exists() => by_name(arguments, &text).await,
        _ => Ok(Source::at(arguments.snapshot.clone())),
    }
}

async fn by_name(arguments: &SourceArguments, name: &str) -> Result<Source> {
    let settings = settings(arguments)?;
    let dir = snapshots::dir(&settings, &arguments.data_dir);
    if let Some(path) = kept(&dir, name) {
        return Ok(Source::at(path));
    }
    let Some(config) = snapshots::bucket(&settings)? else {
        bail!("there is no snapshot {name} in {}; a store that has it is named by --snapshot-store", dir.display());
    };
    let bucket = Bucket::open(&config)?;
    let all = bucket.all().await?;
    match all.iter().find(|address| address.name() == Some(name)) {
        Some(address) => fetch(arguments, &bucket, address).await,
        None => {
            bail!("there is no snapshot {name} in {}, and none in the store. {}", dir.display(), choice(&config, &all))
        }
    }
}

async fn by_address(arguments: &SourceArguments, text: &str) -> Result<Source> {
    let settings = ServerArguments { snapshot_store: Some(text.to_owned()), ..settings(arguments)? };
    let config = snapshots::bucket(&settings)?.context("--snapshot-store is needed")?;
    let bucket = Bucket::open(&config)?;
    if config.address.name().is_some_and(|name| name.ends_with(".snap")) {
        return fetch(arguments, &bucket, &config.address).await;
    }
    bail!("{text} is a folder. {}", choice(&config, &bucket.all().await?))
}

/// A snapshot of any cluster that this machine's master has been in.
fn kept(dir: &Path, name: &str) -> Option<PathBuf> {
    let clusters = std::fs::read_dir(dir).ok()?;
    clusters.flatten().map(|cluster| cluster.path().join(name)).find(|path| path.is_file())
}

fn choice(config: &BucketConfig, all: &[Address]) -> String {
    if all.is_empty() {
        return format!("There are no snapshots in {}", config.address);
    }
    let newest = all.iter().rev().take(SHOWN).map(|address| format!("\n  {address}"));
    format!("The newest snapshots there are{}", newest.collect::<String>())
}

async fn fetch(arguments: &SourceArguments, bucket: &Bucket, address: &Address) -> Result<Source> {
    // Where the state has room, a copy of it most likely has.
    let dir = if arguments.data_dir.is_dir() { arguments.data_dir.clone() } else { std::env::temp_dir() };
    let mut file = tempfile::tempfile_in(&dir).with_context(|| format!("create a file in {}", dir.display()))?;
    print::note(&print::escape(&format!("fetching {address}")));
    bucket.fetch(address, &mut file).await?;
    Ok(Source { path: format!("/proc/self/fd/{}", file.as_raw_fd()).into(), _fetched: Some(file) })
}

/// What was typed, and of the rest what this machine's daemon is told, be it no master any more.
fn settings(arguments: &SourceArguments) -> Result<ServerArguments, SettingsError> {
    let given = ServerArguments {
        snapshot_dir: arguments.snapshot_dir.clone(),
        snapshot_store: arguments.snapshot_store.clone(),
        s3_endpoint: arguments.s3_endpoint.clone(),
        s3_region: arguments.s3_region.clone(),
        s3_bucket_lookup: arguments.s3_bucket_lookup.clone(),
        s3_credentials_file: arguments.s3_credentials_file.clone(),
        s3_ca_file: arguments.s3_ca_file.clone(),
        ..ServerArguments::default()
    };
    // Only its owner may read it; others say all by flags.
    let root = Root::new(None);
    let installed = Some(root.at(install::settings_file(&root, Role::Server))).filter(|path| File::open(path).is_ok());
    let file = arguments.config.as_deref().or(installed.as_deref());
    let mut all = file.map_or(Ok(Settings::new()), settings::read)?;
    all.retain(|key, _| SETTINGS.contains(&key.as_str()));
    all.extend(settings::said(&given)?);
    serde_json::from_value(Value::Object(all)).map_err(SettingsError::Combine)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Debug, Parser)]
    struct Typed {
        #[command(flatten)]
        source: SourceArguments,
    }

    fn typed(words: &[&str]) -> SourceArguments {
        Typed::parse_from([&["restore"], words].concat()).source
    }

    #[tokio::test]
    async fn a_snapshot_is_found_by_its_name() {
        let data = tempfile::tempdir().expect("a folder");
        let (dir, name) = (data.path().join("snapshots/c1"), "20300131T120000Z-41-m1.snap");
        std::fs::create_dir_all(&dir).expect("made");
        std::fs::write(dir.join(name), "").expect("written");
        let config = data.path().join("config.yaml");
        std::fs::write(&config, "node-name: n1\nsnapshot-schedule: off\n").expect("written");
        let [data_dir, config] = [data.path(), &config].map(|path| path.display().to_string());
        let place = ["--data-dir", &*data_dir, "--config", &*config];
        let found = async |word: &str| open(&typed(&[&place[..], &[word]].concat())).await.map(|source| source.path);
        assert_eq!(found(name).await.expect("it is there"), dir.join(name));
        assert_eq!(found("backup.snap").await.expect("a file may have any name"), Path::new("backup.snap"));
        let missing = found("20300131T120000Z-42-m1.snap").await.expect_err("there is none").to_string();
        assert!(missing.starts_with("there is no snapshot 20300131T120000Z-42-m1.snap in "), "{missing}");
    }
}
