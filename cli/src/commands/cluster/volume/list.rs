//! Prints volumes and backups.

use anyhow::Result;
use serde_json::{Value, json};
use xebec_proto::v1::{LocalVolume, VolumeBackup};

use crate::args::Output;
use crate::commands::cluster::snapshot::size;
use crate::commands::wants_document;
use crate::print::{self, Table};

pub(super) fn volumes(volumes: &[LocalVolume], with_namespaces: bool, output: Output) -> Result<()> {
    if wants_document(output) {
        return print::out(&print::document(
            &json!({"volumes": Value::from_iter(volumes.iter().map(document))}),
            output,
        )?);
    }
    let rows = volumes.iter().map(|volume| {
        let kept = optional(&volume.kept_until).map(|time| format!(", kept until {time}")).unwrap_or_default();
        vec![
            volume.namespace.clone(),
            volume.claim.clone(),
            volume.node.clone(),
            volume.used_bytes.map_or("<unknown>".to_owned(), size),
            size(volume.size_bytes),
            optional(&volume.last_backup).unwrap_or(if kept.is_empty() { "<none>" } else { "<unknown>" }).to_owned(),
            format!("{}{kept}", volume.state),
            volume.name.clone(),
        ]
    });
    let columns = ["NAMESPACE", "CLAIM", "NODE", "USED", "SIZE", "LAST BACKUP", "STATE", "VOLUME"];
    table(&columns, rows.collect(), with_namespaces, output)?;
    for LocalVolume { namespace, claim, problems, .. } in volumes {
        for problem in problems {
            print::note(&print::escape(&format!("Warning: claim {namespace}/{claim}: {problem}")));
        }
    }
    Ok(())
}

pub(super) fn backups(backups: &[VolumeBackup], with_namespaces: bool, output: Output) -> Result<()> {
    if wants_document(output) {
        let documents = backups.iter().map(|backup| {
            json!({"namespace": backup.namespace, "claim": backup.claim, "name": backup.name, "taken": backup.taken,
                "bytes": backup.bytes, "scheduled": backup.is_scheduled, "repository": backup.repository, "volume": backup.volume})
        });
        return print::out(&print::document(&json!({"backups": Value::from_iter(documents)}), output)?);
    }
    let rows = backups.iter().cloned().map(|backup| {
        let trigger = if backup.is_scheduled { "schedule" } else { "manual" }.to_owned();
        vec![
            backup.namespace,
            backup.name,
            backup.claim,
            backup.taken,
            size(backup.bytes),
            trigger,
            backup.volume,
            backup.repository,
        ]
    });
    table(
        &["NAMESPACE", "NAME", "CLAIM", "TAKEN", "SIZE", "TRIGGER", "VOLUME", "REPOSITORY"],
        rows.collect(),
        with_namespaces,
        output,
    )
}

pub(in crate::commands) fn document(volume: &LocalVolume) -> Value {
    json!({"namespace": volume.namespace, "claim": volume.claim, "volume": volume.name, "node": volume.node,
        "state": volume.state, "sizeBytes": volume.size_bytes, "usedBytes": volume.used_bytes,
        "lastBackup": optional(&volume.last_backup), "keptUntil": optional(&volume.kept_until), "problems": volume.problems})
}

/// The first column is the namespace, the second the name, and the last is for `-o wide`.
fn table(columns: &[&str], rows: Vec<Vec<String>>, with_namespaces: bool, output: Output) -> Result<()> {
    if matches!(output, Output::Name) {
        return rows.iter().try_for_each(|row| print::line(&print::escape(&row[1])));
    }
    if rows.is_empty() {
        print::note("None found.");
        return Ok(());
    }
    let shown = usize::from(!with_namespaces)..columns.len() - usize::from(!matches!(output, Output::Wide));
    let mut table = Table::new(&columns[shown.clone()]);
    for row in rows {
        table.push(row[shown.clone()].to_vec());
    }
    print::out(&table.render_with_header())
}

fn optional(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}
