//! Manages iSCSI sessions with `iscsiadm`. Credentials are written to its node records and never passed as arguments,
//! which all users of the node can see.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use xebec_model::storage::digest;
use xebec_node_plan::desired::redacted::RedactedMap;
use xebec_node_plan::storage::csi::builtin::iscsi::{IscsiTarget, has_session, record_name, with_settings};

use super::{CsiError, NodePaths};
use crate::linux::system::boot_id;
use crate::volumes::csi::directories::{create_dir, failed};

const ISCSIADM: &str = "iscsiadm";
/// Exit code: the session already exists.
const EXIT_EXISTS: i32 = 15;
/// Exit code: no session or record was found.
const EXIT_NOT_FOUND: i32 = 21;

/// Logs in to the target through every reachable portal and rescans its LUNs.
pub(super) async fn connect(paths: &NodePaths, target: &IscsiTarget) -> Result<(), CsiError> {
    let marker = marker(paths, &target.iqn);
    let is_external = has_any_session(paths, &target.iqn).await? && !is_current_boot(&marker);
    if is_external {
        // The agent did not start this session, so leave its settings alone.
        return run(paths, &["-m", "node", "-T", &target.iqn, "--rescan"], &[]).await;
    }
    create_dir(&paths.sessions)?;
    std::fs::write(&marker, boot_id()).map_err(failed("write", &marker))?;
    if let Some(initiator) = &target.initiator {
        let interface = ["-m", "iface", "-I", &target.interface];
        run(paths, &[&interface[..], &["-o", "new"]].concat(), &[EXIT_EXISTS]).await?;
        let name = ["-o", "update", "-n", "iface.initiatorname", "-v", initiator];
        run(paths, &[&interface[..], &name].concat(), &[]).await?;
    }
    let mut connected = Err(CsiError::Unfit("iscsi has no targetPortal".to_owned()));
    for portal in &target.portals {
        let result = log_in(paths, target, portal).await;
        // One working portal is enough.
        connected = if connected.is_ok() { connected } else { result };
    }
    connected?;
    run(paths, &["-m", "node", "-T", &target.iqn, "--rescan"], &[]).await
}

async fn log_in(paths: &NodePaths, target: &IscsiTarget, portal: &str) -> Result<(), CsiError> {
    run(paths, &target.node_args(portal, &["-o", "new"]), &[EXIT_EXISTS]).await?;
    write_settings(paths, &target.iqn, portal, &target.settings)?;
    run(paths, &target.node_args(portal, &["--login"]), &[EXIT_EXISTS]).await
}

/// Logs out of the agent's sessions with a target and deletes their node records.
pub(super) async fn logout(paths: &NodePaths, iqn: &str) -> Result<(), CsiError> {
    let marker = marker(paths, iqn);
    if !marker.exists() {
        return Ok(());
    }
    if is_current_boot(&marker) {
        run(paths, &["-m", "node", "-T", iqn, "--logout"], &[EXIT_NOT_FOUND]).await?;
    }
    run(paths, &["-m", "node", "-T", iqn, "-o", "delete"], &[EXIT_NOT_FOUND]).await?;
    std::fs::remove_file(&marker).map_err(failed("remove", &marker))
}

async fn has_any_session(paths: &NodePaths, iqn: &str) -> Result<bool, CsiError> {
    let finished = paths.run(ISCSIADM, &["-m", "session"]).await?;
    match finished.status.code() {
        Some(0) => Ok(has_session(&String::from_utf8_lossy(&finished.output), iqn)),
        Some(EXIT_NOT_FOUND) => Ok(false),
        _ => Err(CsiError::Program { program: ISCSIADM.to_owned(), why: finished.stderr_text() }),
    }
}

/// Returns the path of the marker file that exists while the agent is responsible for logging out of the target.
fn marker(paths: &NodePaths, iqn: &str) -> PathBuf {
    paths.sessions.join(digest(iqn))
}

/// Whether the marker is from the current boot. Sessions do not survive a reboot.
fn is_current_boot(marker: &Path) -> bool {
    std::fs::read_to_string(marker).is_ok_and(|boot| boot == boot_id())
}

/// Writes settings into the node records of a portal. A record is a file, or a directory with one file per interface.
fn write_settings(paths: &NodePaths, iqn: &str, portal: &str, settings: &RedactedMap) -> Result<(), CsiError> {
    let name = record_name(portal);
    let target_records = paths.records.iter().flat_map(|records_dir| entries(&records_dir.join(iqn)));
    let portal_records = target_records.filter(|path| {
        let rest = path.file_name().and_then(|found| found.to_str()?.strip_prefix(&name).map(str::to_owned));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(','))
    });
    let records = portal_records.flat_map(|path| if path.is_dir() { entries(&path) } else { vec![path] });
    let records: Vec<PathBuf> = records.collect();
    if records.is_empty() {
        let reason = format!("no node record was found for {iqn}");
        return Err(CsiError::Program { program: ISCSIADM.to_owned(), why: reason });
    }
    records.iter().try_for_each(|record| rewrite(record, settings))
}

fn rewrite(record: &Path, settings: &RedactedMap) -> Result<(), CsiError> {
    let text = std::fs::read_to_string(record).map_err(failed("read", record))?;
    std::fs::set_permissions(record, Permissions::from_mode(0o600)).map_err(failed("set permissions of", record))?;
    // Write in place: a temporary file next to it would be read as another record.
    std::fs::write(record, with_settings(&text, settings)).map_err(failed("write", record))
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// Runs `iscsiadm`. The exit codes in `allowed_codes` also count as success.
async fn run(paths: &NodePaths, arguments: &[&str], allowed_codes: &[i32]) -> Result<(), CsiError> {
    let finished = paths.run(ISCSIADM, arguments).await?;
    if finished.status.success() || finished.status.code().is_some_and(|code| allowed_codes.contains(&code)) {
        return Ok(());
    }
    Err(CsiError::Program {
        program: ISCSIADM.to_owned(),
        why: format!("{}: {}", finished.status, finished.stderr_text()),
    })
}
