//! Implements `xebec snapshot`: saves the cluster state to a file and restores it, and manages the snapshots stored by
//! the masters (`stored.rs`).
//!
//! A snapshot is written to a temporary file, verified against the checksum that the master sends last, and read back
//! before it is renamed, so a file with the final name is always valid. It contains every Secret of the cluster, so
//! only its owner may read it.

mod source;
mod stored;

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tonic::Streaming;
use xebec_control_plane::server::RestoreOptions;
use xebec_control_plane::server::disaster::{self, SnapshotContents};
use xebec_proto::token::hex;
use xebec_proto::v1::{SnapshotEnd, SnapshotPart, SnapshotRequest};

use super::master_settings;
use super::membership::next_steps_text;
use crate::args::{Connection, Output, RestoreArguments, ServerArguments, SnapshotCommand};
use crate::client::Session;
use crate::commands::wants_document;
use crate::print::{self, Table};

pub(crate) async fn run(connection: &Connection, command: SnapshotCommand) -> Result<()> {
    match command {
        SnapshotCommand::Save { file: Some(file) } => save(connection, &file).await,
        SnapshotCommand::Save { file: None } => stored::save(connection).await,
        SnapshotCommand::List(arguments) => stored::list(connection, &arguments).await,
        SnapshotCommand::Delete { name } => stored::delete(connection, name).await,
        SnapshotCommand::Prune { retention } => stored::prune(connection, retention).await,
        SnapshotCommand::Inspect(arguments) => inspect(&source::open(&arguments.source).await?.path, arguments.output),
        SnapshotCommand::Restore(arguments) => restore(*arguments).await,
    }
}

async fn save(connection: &Connection, path: &Path) -> Result<()> {
    ensure!(!path.exists(), "{} already exists", path.display());
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    ensure!(dir.is_dir(), "cannot create {}: there is no directory {}", path.display(), dir.display());
    let session = Session::open(connection).await?;
    // The whole transfer may take long, so the timeout applies to each part.
    let parts = session.cluster().snapshot(SnapshotRequest {}).await?.into_inner();
    let partial = path.with_added_extension("part");
    let saved = write(&partial, parts, connection.request_timeout.0).await;
    let checked = saved.and_then(|end| Ok((end, disaster::inspect(&partial)?)));
    let (end, contents) = match checked {
        Ok(checked) => checked,
        Err(error) => {
            let removed = std::fs::remove_file(&partial);
            let is_left_behind = removed.is_err() && partial.exists();
            return Err(if is_left_behind {
                error.context(format!("{} is incomplete", partial.display()))
            } else {
                error
            });
        }
    };
    std::fs::rename(&partial, path).with_context(|| format!("rename the snapshot to {}", path.display()))?;
    sync_directory(path)?;
    let sum = hex(&end.sha256);
    print::line(&print::escape(&format!(
        "{} saved: revision {}, {} keys, {}\nsha256 {sum}\nSecrets are {}",
        path.display(),
        contents.summary.revision,
        contents.summary.total.keys,
        size(end.bytes),
        secrets(&contents)
    )))
}

/// Describes the encryption of the Secrets in a snapshot.
fn secrets(contents: &SnapshotContents) -> String {
    let keys: Vec<String> = contents.secrets_keys.iter().map(|id| format!("key {id}")).collect();
    match keys.join(" and ") {
        keys if keys.is_empty() => "in clear text".to_owned(),
        keys => format!("encrypted: a restore needs pki/ with {keys}"),
    }
}

async fn write(path: &Path, mut parts: Streaming<SnapshotPart>, part_timeout: Duration) -> Result<SnapshotEnd> {
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path)
        .with_context(|| format!("create {}", path.display()))?;
    let (mut bytes, mut sum) = (0, Sha256::new());
    loop {
        let part = tokio::time::timeout(part_timeout, parts.message())
            .await
            .context("the master stopped sending the snapshot")??;
        let part = part.context("the master closed the stream without a checksum")?;
        if let Some(end) = part.end {
            ensure!(
                end.bytes == bytes && end.sha256[..] == sum.finalize()[..],
                "checksum mismatch: save the snapshot again"
            );
            file.sync_all().context("sync the file")?;
            return Ok(end);
        }
        bytes += part.data.len() as u64;
        sum.update(&part.data);
        file.write_all(&part.data).with_context(|| format!("write {}", path.display()))?;
    }
}

fn sync_directory(path: &Path) -> Result<()> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let synced = File::open(directory).and_then(|directory| directory.sync_all());
    synced.with_context(|| format!("sync {}", directory.display()))
}

fn inspect(path: &Path, output: Output) -> Result<()> {
    let contents = disaster::inspect(path)?;
    if wants_document(output) {
        return print::out(&print::document(&document(&contents), output)?);
    }
    print::out(&overview(&contents))
}

fn overview(contents: &SnapshotContents) -> String {
    let summary = &contents.summary;
    let members: Vec<&str> = summary.members.iter().map(|member| member.name.as_str()).collect();
    let head = format!(
        "Cluster:   {}\nMasters:   {}\nTaken:     {}\nRevision:  {} (history from {})\nHash:      {:016x}\nSize:      {}\nSecrets:   {}\n\n",
        summary.cluster_id,
        members.join(", "),
        taken(summary.time_ms),
        summary.revision,
        summary.compact_revision,
        summary.hash,
        size(summary.file_bytes),
        secrets(contents)
    );
    let mut table = Table::new(&["RESOURCE", "KEYS", "SIZE"]);
    for (resource, usage) in &summary.groups {
        table.push(vec![resource.clone(), usage.keys.to_string(), size(usage.bytes)]);
    }
    table.push(vec!["TOTAL".to_owned(), summary.total.keys.to_string(), size(summary.total.bytes)]);
    format!("{}{}", print::escape(&head), table.render_with_header())
}

fn document(contents: &SnapshotContents) -> Value {
    let summary = &contents.summary;
    let resource = |(name, usage): (&String, &disaster::KeyUsage)| json!({ "resource": name, "keys": usage.keys, "bytes": usage.bytes });
    json!({
        "clusterId": summary.cluster_id,
        "masters": summary.members.iter().map(|member| member.name.clone()).collect::<Vec<_>>(),
        "taken": taken(summary.time_ms),
        "revision": summary.revision,
        "compactRevision": summary.compact_revision,
        "hash": format!("{:016x}", summary.hash),
        "bytes": summary.file_bytes,
        "keys": summary.total.keys,
        "secretsKeys": contents.secrets_keys.iter().map(ToString::to_string).collect::<Vec<_>>(),
        "resources": summary.groups.iter().map(resource).collect::<Vec<_>>(),
    })
}

/// Formats the time of the latest write.
fn taken(time_ms: u64) -> String {
    let time = i64::try_from(time_ms).ok().and_then(|time| jiff::Timestamp::from_millisecond(time).ok());
    time.map_or_else(|| "unknown".to_owned(), |time| time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string())
}

/// Formats a size in the smallest unit that needs at most about four digits.
pub(in crate::commands) fn size(bytes: u64) -> String {
    let units = ["B", "KiB", "MiB", "GiB"];
    let steps = (0..units.len() - 1).take_while(|step| bytes >> (10 * step) >= 10_240).count();
    format!("{} {}", bytes >> (10 * steps), units[steps])
}

async fn restore(arguments: RestoreArguments) -> Result<()> {
    let source = source::open(&arguments.source).await?;
    let (config, flags) = master_settings::identity(&ServerArguments {
        config: arguments.source.config,
        data_dir: arguments.source.data_dir,
        name: arguments.name,
        advertise_address: arguments.advertise_address,
        listen: arguments.listen,
        peer_listen: arguments.peer_listen,
        cluster_cidr: arguments.cluster_cidr,
        service_cidr: arguments.service_cidr,
        ..ServerArguments::default()
    })?;
    let options = RestoreOptions { data_dir: config.data_dir.clone(), pki: arguments.pki, config };
    let (recovered, running) = disaster::restore_with(&source.path, &options, &flags).await?;
    master_settings::print_warnings(&options.config, &flags).await;
    if !running.is_empty() {
        print::note(&print::escape(&format!(
            "Warning: the old cluster still runs on {}. This is an independent copy: neither sees the other's writes, and \
             the nodes stay where they are. If it is to replace the old cluster, stop that cluster's masters first",
            running.join(" and ")
        )));
    }
    print::note(
        "Warning: users, join tokens, nodes and role bindings that were revoked or deleted after this snapshot have their \
         access again. Check `xebec user list`, `xebec token list` and `xebec history -A`, and revoke them again",
    );
    print::out(&print::escape(&next_steps_text(&recovered)))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn overview_lists_usage_by_resource() {
        let usage = |keys, bytes| disaster::KeyUsage { keys, bytes };
        let summary = disaster::StateSummary {
            cluster_id: "c".to_owned(),
            revision: 41,
            compact_revision: 7,
            applied_index: 50,
            hash: 0xabc,
            time_ms: 1_700_000_000_000,
            members: Vec::new(),
            total: usage(12, 20_000),
            groups: [("pods".to_owned(), usage(10, 19_000)), ("deployments.apps".to_owned(), usage(2, 1_000))].into(),
            file_bytes: 30_000_000,
        };
        expect![[r#"
            Cluster:   c
            Masters:   
            Taken:     2023-11-14T22:13:20Z
            Revision:  41 (history from 7)
            Hash:      0000000000000abc
            Size:      28 MiB
            Secrets:   encrypted: a restore needs pki/ with key 00000000000000ab

            RESOURCE           KEYS   SIZE
            deployments.apps   2      1000 B
            pods               10     18 KiB
            TOTAL              12     19 KiB
        "#]]
        .assert_eq(&overview(&SnapshotContents { summary, secrets_keys: vec!["00000000000000ab".parse().unwrap()] }));
    }
}
