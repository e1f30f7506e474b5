//! Disaster recovery on the data directory of a stopped master: recovers a cluster from the master's own state, or
//! restores a snapshot.
//!
//! Both create a single-member cluster with a new id and the old CAs, so kubeconfigs, node certificates and join tokens
//! stay valid. The old cluster id is recorded as superseded; the other masters detect that when they start, and join
//! the new cluster (`startup::membership_check`). `master.json` is written last, so after a crash the same command can
//! be run again.
//!
//! Neither command replaces a master while the old cluster can still reach a quorum. A snapshot restored at an address
//! that the old cluster does not use is an independent copy.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use xebec_apiserver::cache::keys;
use xebec_apiserver::encryption;
use xebec_apiserver::encryption::KeyId;
use xebec_proto::v1::ClusterStatusResponse;
pub use xebec_store::{KeyUsage, StateSummary};
use xebec_store::{Member, RebuildOptions, SavedState};

use super::config::{ServerConfig, StartOptions};
use super::error::ServerError;
use super::master_file::{Ipv6Cidrs, MasterFile, Phase};
use super::startup::{identity, membership_check, networks, saved_settings};
use crate::cluster::SKIPPED_REVISIONS;
use crate::cluster::peers::MasterClient;
use crate::cluster::recovery::{quorum_with_self, quorum_without_self};
pub use crate::compat::deprecated_server_disaster_aliases::*;
use crate::pki::{Pki, files, secrets_keys, tls};

/// 2026-01-01 in Unix microseconds.
const REVISION_EPOCH: i64 = 1_767_225_600_000_000;
/// Holds the revision at which the last cluster that was rebuilt here began.
const FIRST_REVISION_FILE: &str = "first-revision";

/// The result of a recovery or restore.
#[derive(Clone, Debug)]
pub struct RecoveredCluster {
    /// A summary of the recovered state.
    pub summary: StateSummary,
    /// The new cluster's id.
    pub cluster_id: String,
    /// The current revision of the new cluster.
    pub revision: u64,
    /// This master's name.
    pub name: String,
}

/// The contents of a snapshot file.
#[derive(Clone, Debug)]
pub struct SnapshotContents {
    /// A summary of the state, by resource.
    pub summary: StateSummary,
    /// The keys with which the snapshot's Secrets are encrypted. A restore needs them.
    pub secrets_keys: Vec<KeyId>,
}

/// Settings for a restore that neither the snapshot nor the data directory provides.
#[derive(Clone, Debug)]
pub struct RestoreOptions {
    /// This master's data directory. An existing store is retained next to the new one.
    pub data_dir: PathBuf,
    /// A directory with the CAs (`<data-dir>/pki` of any old master). Not needed if the data directory has them.
    pub pki: Option<PathBuf>,
    /// Used if the data directory has no `master.json`.
    pub config: ServerConfig,
}

/// Verifies all checksums of a snapshot file and summarizes its keys by resource.
pub fn inspect(file: &Path) -> Result<SnapshotContents, ServerError> {
    let snapshot = read(file)?;
    let needed = encryption::required_keys(snapshot.state(), keys::SECRETS)?;
    Ok(SnapshotContents { summary: snapshot.summary(resource_of), secrets_keys: needed.into_iter().collect() })
}

fn read(file: &Path) -> Result<SavedState, ServerError> {
    SavedState::read(file).map_err(|source| ServerError::Store { operation: "read the snapshot", source })
}

/// Turns the state of a stopped master into a single-member cluster that is writable as soon as it starts. Fails if
/// this master and the reachable ones still form a quorum.
pub async fn recover(data_dir: &Path) -> Result<RecoveredCluster, ServerError> {
    recover_with(&ServerConfig { data_dir: data_dir.to_owned(), ..ServerConfig::default() }, &StartOptions::default())
        .await
}

/// Like [`recover`], at the addresses that the explicit flags give.
pub async fn recover_with(config: &ServerConfig, flags: &StartOptions) -> Result<RecoveredCluster, ServerError> {
    let data_dir = &config.data_dir;
    let file = MasterFile::load(data_dir)?.ok_or_else(|| ServerError::NoCluster { path: data_dir.to_owned() })?;
    let masters = MasterClient::new(tls::api_client(&Pki::load(data_dir)?)?);
    let responses = masters.query_statuses(&membership_check::known_others(data_dir, &file.api_address())?).await;
    match quorum_with_self(&responses, &file.cluster_id) {
        Some(masters) => Err(ServerError::NotLost { masters }),
        None => force_recover(data_dir, moved(&file, config, flags)?).await,
    }
}

fn moved(saved: &MasterFile, config: &ServerConfig, flags: &StartOptions) -> Result<MasterFile, ServerError> {
    let file = saved_settings::with_addresses(saved, config, flags);
    identity::check(&ServerConfig { advertise_address: file.advertise_address.clone(), ..ServerConfig::default() })?;
    Ok(file)
}

/// After a recovery or restore, returns warnings about ignored flags and about an address that is not this machine's.
pub async fn warnings(config: &ServerConfig, flags: &StartOptions) -> Vec<String> {
    let Ok(Some(file)) = MasterFile::load(&config.data_dir) else { return Vec::new() };
    let mut warnings = saved_settings::ignored_flags(&file, config, flags);
    warnings.extend(saved_settings::foreign_address_warning(&file.advertise_address).await);
    warnings
}

/// Like [`recover`], but without checking the other masters.
pub(super) async fn force_recover(data_dir: &Path, file: MasterFile) -> Result<RecoveredCluster, ServerError> {
    let target = rebuild_options(data_dir, &file);
    let floor = revision_floor(previous_start(data_dir), Timestamp::now());
    let summary = xebec_store::recover_with_floor(&target, floor)
        .await
        .map_err(|source| ServerError::Store { operation: "be recovered", source })?;
    commit_new_cluster(file, target.with_floor(floor, summary.revision), summary, data_dir)
}

/// Restores a snapshot as a single-member cluster. Fails if this master's address belongs to a cluster that still has a
/// quorum.
pub async fn restore(from: &Path, options: &RestoreOptions) -> Result<RecoveredCluster, ServerError> {
    restore_and_report(from, options).await.map(|(restored, _)| restored)
}

/// Like [`restore`], but also returns the names of the old cluster's masters that keep running alongside the copy.
pub async fn restore_and_report(
    from: &Path,
    options: &RestoreOptions,
) -> Result<(RecoveredCluster, Vec<String>), ServerError> {
    restore_with(from, options, &StartOptions::default()).await
}

/// Like [`restore_and_report`], at the addresses that the explicit flags give, even in an existing data directory.
pub async fn restore_with(
    from: &Path,
    options: &RestoreOptions,
    flags: &StartOptions,
) -> Result<(RecoveredCluster, Vec<String>), ServerError> {
    let data_dir = &options.data_dir;
    let snapshot = read(from)?;
    check_keys(&snapshot, options)?;
    let saved = match MasterFile::load(data_dir)? {
        Some(file) => file,
        None => new_master_file(&options.config)?,
    };
    let file = moved(&saved, &options.config, flags)?;
    if let Some(source) = &options.pki {
        let config = ServerConfig {
            name: file.name.clone(),
            advertise_address: file.advertise_address.clone(),
            ..options.config.clone()
        };
        Pki::restore_from(data_dir, source, &identity::names(&config, &file), Timestamp::now())?;
    }
    let responses = query_old_masters(data_dir, &file, &snapshot).await?;
    let (same_cluster, unrelated): (Vec<_>, Vec<_>) = responses
        .into_iter()
        .partition(|response| [&saved, &file].iter().any(|file| has_member_at_our_address(response, file)));
    if let Some(masters) =
        same_cluster.iter().find_map(|response| quorum_without_self(&same_cluster, &response.cluster_id))
    {
        return Err(ServerError::StillRunning { masters });
    }
    let floor = revision_floor(previous_start(data_dir), Timestamp::now());
    let target = rebuild_options(data_dir, &file).with_floor(floor, snapshot.state().revision());
    let summary =
        snapshot.restore(&target).await.map_err(|source| ServerError::Store { operation: "be restored", source })?;
    Ok((
        commit_new_cluster(file, target, summary, data_dir)?,
        unrelated.into_iter().map(|response| response.answered_by).collect(),
    ))
}

/// Queries the status of the masters listed in the snapshot or the data directory, and of any that have joined them
/// since.
async fn query_old_masters(
    data_dir: &Path,
    file: &MasterFile,
    snapshot: &SavedState,
) -> Result<Vec<ClusterStatusResponse>, ServerError> {
    let (masters, own) = (MasterClient::new(tls::api_client(&Pki::load(data_dir)?)?), file.api_address());
    // A damaged list must not prevent the restore that repairs this master.
    let mut known = membership_check::known_others(data_dir, &own).unwrap_or_default();
    known.extend(snapshot.summary(|_| String::new()).members.into_iter().map(|member| member.api_address));
    let known: BTreeSet<String> = known.into_iter().filter(|address| *address != own).collect();
    let mut responses = masters.query_statuses(&known.iter().cloned().collect::<Vec<_>>()).await;
    let newer = responses.iter().flat_map(membership_check::api_addresses);
    let newer: BTreeSet<String> = newer.filter(|address| *address != own && !known.contains(address)).collect();
    responses.extend(masters.query_statuses(&newer.into_iter().collect::<Vec<_>>()).await);
    Ok(responses)
}

/// Whether the responding master's cluster has a member at this master's address.
fn has_member_at_our_address(response: &ClusterStatusResponse, file: &MasterFile) -> bool {
    membership_check::api_addresses(response).contains(&file.api_address())
}

/// Fails, before anything is changed, if keys for the snapshot's Secrets are missing.
fn check_keys(snapshot: &SavedState, options: &RestoreOptions) -> Result<(), ServerError> {
    let directory = options.pki.clone().unwrap_or_else(|| options.data_dir.join("pki"));
    // Without the directory the CAs are missing too, which is a different error.
    if !directory.exists() {
        return Ok(());
    }
    let missing = &encryption::required_keys(snapshot.state(), keys::SECRETS)? - &secrets_keys::load(&directory)?.ids();
    if missing.is_empty() {
        return Ok(());
    }
    Err(ServerError::SecretsKeys { keys: missing.into_iter().collect(), directory })
}

fn previous_start(data_dir: &Path) -> u64 {
    files::read(&data_dir.join(FIRST_REVISION_FILE)).ok().and_then(|text| text.trim().parse().ok()).unwrap_or(0)
}

/// Returns a revision that no earlier cluster has reached. A snapshot cannot tell how often or where it was restored, but
/// no cluster makes a revision each microsecond. A clock that is evidently behind is not used.
fn revision_floor(previous_start: u64, now: Timestamp) -> u64 {
    let by_clock = u64::try_from(now.as_microsecond() - REVISION_EPOCH).unwrap_or(0).min(1 << 52);
    if by_clock > previous_start || previous_start == 0 {
        by_clock
    } else {
        previous_start.saturating_add(SKIPPED_REVISIONS)
    }
}

fn rebuild_options(data_dir: &Path, file: &MasterFile) -> RebuildOptions {
    RebuildOptions {
        data_dir: data_dir.join("store"),
        cluster_id: uuid::Uuid::new_v4().to_string(),
        member: Member { id: identity::random_member_id(), ..file.member() },
        skip_revisions: SKIPPED_REVISIONS,
    }
}

fn commit_new_cluster(
    mut file: MasterFile,
    target: RebuildOptions,
    summary: StateSummary,
    data_dir: &Path,
) -> Result<RecoveredCluster, ServerError> {
    for old in [file.cluster_id.clone(), summary.cluster_id.clone()] {
        if !old.is_empty() && !file.supersedes.contains(&old) {
            file.supersedes.push(old);
        }
    }
    file.cluster_id.clone_from(&target.cluster_id);
    file.node_id = target.member.id;
    file.phase = Phase::Member;
    let revision = summary.revision + target.skip_revisions;
    files::write(&data_dir.join(FIRST_REVISION_FILE), revision.to_string().as_bytes())?;
    file.save(data_dir)?;
    Ok(RecoveredCluster { summary, cluster_id: target.cluster_id, revision, name: file.name })
}

/// Builds the `master.json` for a data directory that has none.
fn new_master_file(config: &ServerConfig) -> Result<MasterFile, ServerError> {
    identity::check(config)?;
    networks::check(&config.cluster_cidr, &config.service_cidr)?;
    let [listen, peer_listen] = identity::listen_addresses(config);
    Ok(MasterFile {
        cluster_id: String::new(),
        node_id: identity::random_member_id(),
        name: config.name.clone(),
        phase: Phase::Member,
        listen,
        peer_listen,
        advertise_address: config.advertise_address.clone(),
        cluster_cidr: config.cluster_cidr.v4,
        service_cidr: config.service_cidr.v4,
        ipv6: Ipv6Cidrs::from_cidrs(&config.cluster_cidr, &config.service_cidr),
        supersedes: Vec::new(),
    })
}

/// Maps the key `/registry/<group>/<resource>/…` to `<resource>.<group>`, as kubectl names it.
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
    fn each_restore_starts_above_the_last_even_with_a_wrong_clock() {
        let floor = |previous, time: &str| revision_floor(previous, time.parse().unwrap());
        let first = floor(0, "2027-01-01T00:00:00Z");
        for previous in [0, first] {
            assert_eq!(floor(previous, "2027-01-01T00:00:05Z"), first + 5_000_000);
        }
        assert_eq!(floor(first, "1970-01-01T00:00:00Z"), first + SKIPPED_REVISIONS);
        assert!(floor(0, "9000-01-01T00:00:00Z") < 1 << 53);
    }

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
