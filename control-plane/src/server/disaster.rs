//! After a disaster, on a stopped master's data directory: recovering a cluster from it, or restoring an exported state.
//!
//! Both begin a new cluster of one member, under a new id, with the old authorities: kubeconfigs, node certificates and join
//! tokens go on being good. The old cluster's id is remembered as superseded, so that its other masters, when they start,
//! find out and join (`membership_check.rs`). `master.json` is written last; if a crash comes before that, the same command does it
//! again.
//!
//! Neither command replaces a master while the others can go on as the old cluster. A snapshot that is restored at an address which that
//! cluster does not use is an independent copy.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use xebec_proto::v1::ClusterStatusResponse;
use xebec_store::{Member, Rebuild, SavedState};
pub use xebec_store::{Summary, Usage};

use super::config::ServerConfig;
use super::error::ServerError;
use super::master_file::{Ipv6Cidrs, MasterFile, Phase};
use super::{identity, membership_check, networks};
use crate::cache::keys;
use crate::cluster::peers::MasterClient;
use crate::cluster::recovery::{majority_with_us, majority_without_us};
use crate::encryption::{self, KeyId};
use crate::pki::{Pki, secrets_keys, tls};

/// More revisions than any cluster makes between an export and its loss. They still fit exactly into the numbers of every
/// JSON reader, after a million disasters.
const SKIPPED_REVISIONS: u64 = 1_000_000_000;

/// What came of it.
#[derive(Clone, Debug)]
pub struct RecoveredCluster {
    /// What the state held.
    pub summary: Summary,
    /// The new cluster's id.
    pub cluster_id: String,
    /// The newest revision now.
    pub revision: u64,
    /// This master's name.
    pub name: String,
}

/// What is in an exported file.
#[derive(Clone, Debug)]
pub struct Contents {
    /// The state, by resource.
    pub summary: Summary,
    /// The keys that its Secrets are encrypted with; a restore needs them.
    pub secrets_keys: Vec<KeyId>,
}

/// What a restore is told beyond the file, where the data directory does not say it.
#[derive(Clone, Debug)]
pub struct RestoreOptions {
    /// This master's data directory; its store, if it has one, is kept beside the new one.
    pub data_dir: PathBuf,
    /// A directory with the authorities (`<data-dir>/pki` of any old master); not needed if the data directory has them.
    pub pki: Option<PathBuf>,
    /// Used if the data directory has no `master.json`.
    pub config: ServerConfig,
}

/// What is in an exported file: each checksum is compared. Keys are grouped by resource.
pub fn inspect(file: &Path) -> Result<Contents, ServerError> {
    let saved = read(file)?;
    let needed = encryption::needed(saved.state(), keys::SECRETS)?;
    Ok(Contents { summary: saved.summary(resource_of), secrets_keys: needed.into_iter().collect() })
}

fn read(file: &Path) -> Result<SavedState, ServerError> {
    SavedState::read(file).map_err(|source| ServerError::Store { operation: "read the snapshot", source })
}

/// Makes a stopped master's own state a cluster of one, writable as soon as it starts. Refused while it could go on with those
/// that answer.
pub async fn recover(data_dir: &Path) -> Result<RecoveredCluster, ServerError> {
    let file = MasterFile::load(data_dir)?.ok_or_else(|| ServerError::NoCluster { path: data_dir.to_owned() })?;
    let masters = MasterClient::new(tls::api_client(&Pki::load(data_dir)?)?);
    let answers = masters.ask_all(&membership_check::known_others(data_dir, &file.api_address())?).await;
    match majority_with_us(&answers, &file.cluster_id) {
        Some(masters) => Err(ServerError::NotLost { masters }),
        None => recover_now(data_dir, file).await,
    }
}

/// The same, whoever answers.
pub(super) async fn recover_now(data_dir: &Path, file: MasterFile) -> Result<RecoveredCluster, ServerError> {
    let to = rebuild(data_dir, &file);
    let summary =
        xebec_store::recover(&to).await.map_err(|source| ServerError::Store { operation: "be recovered", source })?;
    begin(file, to, summary, data_dir)
}

/// Makes an exported state a cluster of one. Refused while this master's address belongs to a cluster whose majority runs.
pub async fn restore(from: &Path, options: &RestoreOptions) -> Result<RecoveredCluster, ServerError> {
    restore_and_report(from, options).await.map(|(restored, _)| restored)
}

/// The same, and the names of the old cluster's masters that go on running beside the copy.
pub async fn restore_and_report(
    from: &Path,
    options: &RestoreOptions,
) -> Result<(RecoveredCluster, Vec<String>), ServerError> {
    let data_dir = &options.data_dir;
    let saved = read(from)?;
    check_keys(&saved, options)?;
    let file = match MasterFile::load(data_dir)? {
        Some(file) => file,
        None => describe(&options.config)?,
    };
    if let Some(source) = &options.pki {
        let config = ServerConfig {
            name: file.name.clone(),
            advertise_address: file.advertise_address.clone(),
            ..options.config.clone()
        };
        Pki::take_over(data_dir, source, &identity::names(&config, &file), Timestamp::now())?;
    }
    let answers = ask_old_masters(data_dir, &file, &saved).await?;
    let (ours, unrelated): (Vec<_>, Vec<_>) = answers.into_iter().partition(|answer| lists(answer, &file));
    if let Some(masters) = ours.iter().find_map(|answer| majority_without_us(&ours, &answer.cluster_id)) {
        return Err(ServerError::StillRunning { masters });
    }
    let to = rebuild(data_dir, &file);
    let summary = saved.restore(&to).await.map_err(|source| ServerError::Store { operation: "be restored", source })?;
    Ok((begin(file, to, summary, data_dir)?, unrelated.into_iter().map(|answer| answer.answered_by).collect()))
}

/// Asks the masters that the snapshot or this data directory knows, and those that have joined them since.
async fn ask_old_masters(
    data_dir: &Path,
    file: &MasterFile,
    saved: &SavedState,
) -> Result<Vec<ClusterStatusResponse>, ServerError> {
    let (masters, own) = (MasterClient::new(tls::api_client(&Pki::load(data_dir)?)?), file.api_address());
    // A damaged list must not prevent the restore that repairs this master.
    let mut known = membership_check::known_others(data_dir, &own).unwrap_or_default();
    known.extend(saved.summary(|_| String::new()).members.into_iter().map(|member| member.api_address));
    let known: BTreeSet<String> = known.into_iter().filter(|address| *address != own).collect();
    let mut answers = masters.ask_all(&known.iter().cloned().collect::<Vec<_>>()).await;
    let newer = answers.iter().flat_map(membership_check::api_addresses);
    let newer: BTreeSet<String> = newer.filter(|address| *address != own && !known.contains(address)).collect();
    answers.extend(masters.ask_all(&newer.into_iter().collect::<Vec<_>>()).await);
    Ok(answers)
}

/// Whether the master that answers has a member at this one's address.
fn lists(answer: &ClusterStatusResponse, file: &MasterFile) -> bool {
    membership_check::api_addresses(answer).contains(&file.api_address())
}

/// Refuses, before anything is changed, a state whose Secrets could not be read.
fn check_keys(saved: &SavedState, options: &RestoreOptions) -> Result<(), ServerError> {
    let directory = options.pki.clone().unwrap_or_else(|| options.data_dir.join("pki"));
    // Without any authorities, more is missing than keys.
    if !directory.exists() {
        return Ok(());
    }
    let missing = &encryption::needed(saved.state(), keys::SECRETS)? - &secrets_keys::load(&directory)?.ids();
    if missing.is_empty() {
        return Ok(());
    }
    Err(ServerError::SecretsKeys { keys: missing.into_iter().collect(), directory })
}

fn rebuild(data_dir: &Path, file: &MasterFile) -> Rebuild {
    Rebuild {
        data_dir: data_dir.join("store"),
        cluster_id: uuid::Uuid::new_v4().to_string(),
        member: Member {
            id: identity::fresh_id(),
            name: file.name.clone(),
            peer_address: file.peer_address(),
            api_address: file.api_address(),
        },
        skip_revisions: SKIPPED_REVISIONS,
    }
}

fn begin(
    mut file: MasterFile,
    to: Rebuild,
    summary: Summary,
    data_dir: &Path,
) -> Result<RecoveredCluster, ServerError> {
    for old in [file.cluster_id.clone(), summary.cluster_id.clone()] {
        if !old.is_empty() && !file.supersedes.contains(&old) {
            file.supersedes.push(old);
        }
    }
    file.cluster_id.clone_from(&to.cluster_id);
    file.node_id = to.member.id;
    file.phase = Phase::Member;
    file.save(data_dir)?;
    let revision = summary.revision + to.skip_revisions;
    Ok(RecoveredCluster { summary, cluster_id: to.cluster_id, revision, name: file.name })
}

/// A master that has never been.
fn describe(config: &ServerConfig) -> Result<MasterFile, ServerError> {
    identity::check(config)?;
    networks::check(&config.cluster_cidr, &config.service_cidr)?;
    let [listen, peer_listen] = identity::listens(config);
    Ok(MasterFile {
        cluster_id: String::new(),
        node_id: identity::fresh_id(),
        name: config.name.clone(),
        phase: Phase::Member,
        listen,
        peer_listen,
        advertise_address: config.advertise_address.clone(),
        cluster_cidr: config.cluster_cidr.v4,
        service_cidr: config.service_cidr.v4,
        ipv6: Ipv6Cidrs::of(&config.cluster_cidr, &config.service_cidr),
        supersedes: Vec::new(),
    })
}

/// `/registry/<group>/<resource>/…` is of `<resource>.<group>`, as kubectl names it.
fn resource_of(key: &[u8]) -> String {
    let text = String::from_utf8_lossy(key);
    let parts: Vec<&str> = text.split('/').collect();
    match parts.as_slice() {
        ["", "registry", "core", resource, ..] => (*resource).to_owned(),
        ["", "registry", group, resource, ..] => format!("{resource}.{group}"),
        ["", first, ..] => format!("/{first}"),
        _ => "other".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_grouped_by_resource() {
        for (key, expect) in [
            ("/registry/core/pods/shop/till-0", "pods"),
            ("/registry/apps/deployments/shop/till", "deployments.apps"),
            ("/bootstrap/tokens/abc", "/bootstrap"),
            ("x", "other"),
        ] {
            assert_eq!(resource_of(key.as_bytes()), expect, "{key}");
        }
    }
}
