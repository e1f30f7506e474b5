//! Compares `docs/compatibility/clients.tsv` with the client requests of the preceding scenarios, taken from the
//! masters' audit logs. This ensures that the compatibility page lists nothing as tested that no scenario used.
//!
//! `UPDATE_EXPECT=1` regenerates the entries of the clients that ran.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::clients::{self, KUBECTL, Requests};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::wait;

/// How long to wait for the last audit records to reach the disk.
const AUDIT_FLUSH_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    // Without kubectl, every client was skipped.
    clients::ensure(KUBECTL)?;
    let path = workspace().join("docs/compatibility/clients.tsv");
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    let listed = Requests::parse(&text);
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        return write(&path, &listed, &audited(cluster)?);
    }
    wait::until("the audit logs to be complete", AUDIT_FLUSH_TIMEOUT, || {
        let audited = audited(cluster)?;
        ensure!(!audited.is_empty(), "no client made a request in this run");
        let missing = listed.filter_by_clients(&audited.clients()).without(&audited);
        ensure!(missing.is_empty(), "clients.tsv lists requests that no client made in this run:\n{missing}");
        let unlisted = audited.without(&listed);
        if !unlisted.is_empty() {
            eprintln!(
                "  clients also made requests that clients.tsv does not list (UPDATE_EXPECT=1 adds them):\n\
                 {unlisted}"
            );
        }
        Ok(())
    })
}

fn audited(cluster: &Cluster) -> Result<Requests> {
    let mut audited = Requests::default();
    cluster.masters.iter().try_for_each(|master| audited.add_from_audit_logs(&master.directory().join("audit")))?;
    Ok(audited)
}

/// Rewrites the file, preserving the lines of clients that did not run.
fn write(path: &PathBuf, listed: &Requests, audited: &Requests) -> Result<()> {
    let others = listed.without(&listed.filter_by_clients(&audited.clients()));
    let dir = path.parent().context("the path has no parent directory")?;
    std::fs::create_dir_all(dir).with_context(|| format!("create {}", dir.display()))?;
    std::fs::write(path, others.with(audited).to_string()).with_context(|| format!("write {}", path.display()))
}
