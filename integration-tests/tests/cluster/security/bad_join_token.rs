//! A process with an invalid join token is rejected with a clear error and obtains no secrets.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::hosts::process::Process;
use xebec_integration_tests::{cleanup, wait};

const REJECTION_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let server_token = cluster.token("server")?;
    expect_master_rejected(cluster, "wrong-secret", &with_wrong_secret(&server_token), "token")?;
    expect_worker_rejected(cluster, &with_wrong_secret(&cluster.token("agent")?))?;
    expect_master_rejected(cluster, "wrong-ca", &with_wrong_ca(&server_token)?, "CA")?;
    let agent_token = cluster.token("agent")?;
    expect_master_rejected(cluster, "wrong-role", &agent_token, "role")?;
    let expired_token = expired_token(cluster)?;
    expect_master_rejected(cluster, "expired", &expired_token, "expired")?;
    check_revocation(cluster)
}

/// A bootstrap token can be revoked exactly once.
fn check_revocation(cluster: &Cluster) -> Result<()> {
    let client = cluster.client();
    let secret = r#"{"apiVersion": "v1", "kind": "Secret", "type": "bootstrap.kubernetes.io/token",
        "metadata": {"name": "bootstrap-token-abc012", "namespace": "kube-system"},
        "stringData": {"token-id": "abc012", "token-secret": "0123456789abcdef"}}"#;
    let file = cluster.plan.directory().join("bootstrap-token.json");
    std::fs::write(&file, secret).with_context(|| format!("write {}", file.display()))?;
    client.run(&["apply", "-f", &file.display().to_string()])?;
    let output = client.run(&["token", "revoke", "abc012.0123456789abcdef"])?;
    ensure!(output.trim() == "bootstrap token abc012 revoked", "{output}");
    ensure!(client.run(&["token", "revoke", "abc012"]).is_err(), "revoking a token a second time must fail");
    Ok(())
}

/// Returns the token with a well-formed but wrong secret.
fn with_wrong_secret(token: &str) -> String {
    let (start, last) = token.split_at(token.len() - 1);
    format!("{start}{}", if last == "0" { "1" } else { "0" })
}

/// Returns the token as if a different cluster had issued it.
fn with_wrong_ca(token: &str) -> Result<String> {
    let (_, rest) = token.split_once("::").context("the token has no `::` separator")?;
    Ok(format!("XB1{}::{rest}", "0".repeat(64)))
}

fn expired_token(cluster: &Cluster) -> Result<String> {
    let client = cluster.client();
    let token = client.run(&["token", "create", "--role", "server", "--ttl", "1s"])?.trim().to_owned();
    let id =
        token.split("::").nth(1).and_then(|rest| rest.split('.').next()).context("the token has no ID")?.to_owned();
    wait::until("a token to expire", REJECTION_TIMEOUT, || {
        let listed = client.run(&["token", "list"])?;
        let row = listed.lines().find(|line| line.starts_with(&id));
        ensure!(row.is_none_or(|row| row.contains("expired")), "the token is still valid");
        Ok(())
    })?;
    Ok(token)
}

/// A fourth master tries to join with `token`. It must exit with an error that contains `expected`.
fn expect_master_rejected(cluster: &Cluster, name: &str, token: &str, expected: &str) -> Result<()> {
    let directory = cluster.plan.directory().join(name);
    let flags = [
        ("--name", name.to_owned()),
        ("--data-dir", directory.display().to_string()),
        ("--listen", "0.0.0.0:7443".to_owned()),
        ("--peer-listen", "0.0.0.0:7444".to_owned()),
        ("--advertise-address", "127.0.0.1".to_owned()),
        ("--token", token.to_owned()),
    ];
    expect_daemon_fails(cluster, name, "server", &flags, expected)?;
    expect_no_cluster_keys(cluster, &directory).with_context(|| name.to_owned())
}

/// A worker tries to join with `token`. Its containerd must exit too, because nothing would supervise it afterwards.
fn expect_worker_rejected(cluster: &Cluster, token: &str) -> Result<()> {
    let name = "wrong-worker";
    let directory = cluster.plan.directory().join(name);
    let flags = [
        ("--node-name", name.to_owned()),
        ("--data-dir", directory.display().to_string()),
        ("--node-address", cluster.masters[0].host.address.to_string()),
        ("--root-cgroup", format!("{}-{name}", cluster.plan.prefix)),
        ("--token", token.to_owned()),
    ];
    expect_daemon_fails(cluster, name, "agent", &flags, "token")?;
    let leftovers = cleanup::running_for(&directory)?;
    ensure!(leftovers.is_empty(), "the rejected worker left processes running: {leftovers:?}");
    Ok(())
}

/// Runs a daemon on the first master's host and checks that it exits with an error that contains `expected`.
fn expect_daemon_fails(
    cluster: &Cluster,
    name: &str,
    daemon: &str,
    flags: &[(&str, String)],
    expected: &str,
) -> Result<()> {
    let first = &cluster.masters[0];
    let log = cluster.plan.directory().join(name).with_extension("log");
    let flags = flags.iter().flat_map(|(flag, value)| [(*flag).to_owned(), value.clone()]);
    let arguments: Vec<_> = [daemon.to_owned(), "--server".to_owned(), first.api()].into_iter().chain(flags).collect();
    let mut process = Process::start(&first.host, cluster.binary(), &arguments, &[], &log)?;
    let status = process.wait(REJECTION_TIMEOUT).with_context(|| format!("{name}:\n{}", process.log_tail()));
    if status.is_err() {
        process.kill()?;
    }
    let output = process.log_tail();
    ensure!(!status?.success(), "{name} was allowed to join");
    ensure!(
        output.to_lowercase().contains(&expected.to_lowercase()),
        "{name}: the error does not mention {expected}:\n{output}"
    );
    Ok(())
}

/// Checks that no file of the rejected process contains a private key of the cluster.
fn expect_no_cluster_keys(cluster: &Cluster, directory: &Path) -> Result<()> {
    let secrets = private_keys(cluster.masters[0].directory())?;
    ensure!(!secrets.is_empty(), "found no private keys on the first master");
    for file in files(directory) {
        let text = std::fs::read(&file).with_context(|| format!("read {}", file.display()))?;
        ensure!(!secrets.contains(&text), "{} is a key of the cluster", file.display());
    }
    Ok(())
}

fn private_keys(directory: &Path) -> Result<Vec<Vec<u8>>> {
    let read = |file: PathBuf| std::fs::read(&file).with_context(|| format!("read {}", file.display()));
    let texts = files(directory).into_iter().map(read).collect::<Result<Vec<_>>>()?;
    Ok(texts.into_iter().filter(|text| text.starts_with(b"-----BEGIN") && contains(text, b"PRIVATE KEY")).collect())
}

fn contains(text: &[u8], expected: &[u8]) -> bool {
    text.windows(expected.len()).any(|window| window == expected)
}

/// Lists all files recursively. Returns none if the directory does not exist.
fn files(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(directory) else { return Vec::new() };
    let paths = entries.filter_map(|entry| Some(entry.ok()?.path()));
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}
