//! Implements `xebec volume`, and the part of `xebec drain` that moves volumes.

mod list;

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use xebec_proto::v1::volume_operation::{Action, Backup, Forget, Purge, Relocate, Restore};
use xebec_proto::v1::{LocalVolume, VolumeProgress};

pub(in crate::commands) use self::list::document;
use crate::args::{Connection, VolumeCommand, VolumeRestoreArguments};
use crate::client::{Kinds, Session};
use crate::print::{self, Screen};

/// How often a long step is reported if there is no terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) async fn run(connection: &Connection, command: VolumeCommand) -> Result<()> {
    let session = &Session::open(connection).await?;
    match command {
        VolumeCommand::List { claim, backups, all_namespaces, output } => {
            let namespace = scope(session, all_namespaces);
            let claim = claim.unwrap_or_default();
            if backups {
                list::backups(&session.list_backups(namespace, &claim).await?, all_namespaces, output)
            } else {
                list::volumes(&session.list_volumes(namespace, &claim).await?, all_namespaces, output)
            }
        }
        VolumeCommand::Backup { claims, all, all_namespaces } => {
            let named =
                |claim| LocalVolume { namespace: session.namespace().to_owned(), claim, ..LocalVolume::default() };
            let mut volumes: Vec<_> = claims.into_iter().map(named).collect();
            if all {
                volumes = session.list_volumes(scope(session, all_namespaces), "").await?;
                volumes.retain(has_claim);
                ensure!(!volumes.is_empty(), "there is no local-path claim to back up");
            }
            operate_on_each(session, &volumes, &Action::Backup(Backup {})).await
        }
        VolumeCommand::Restore(arguments) => restore(session, arguments).await,
        VolumeCommand::Move { claim, to, force, adopt } => {
            operate(session, &claim, Action::Relocate(Relocate { node: to, force, adopt })).await
        }
        VolumeCommand::Forget { claim, backup, all } => {
            operate(session, &claim, Action::Forget(Forget { backup: backup.unwrap_or_default(), all })).await
        }
        VolumeCommand::Purge { claim } => operate(session, &claim, Action::Purge(Purge {})).await,
    }
}

/// Returns the volumes that a drain of the node moves. Ephemeral ones end with their pod.
pub(super) async fn movable_from(session: &Session, kinds: &Kinds, node: &str) -> Result<Vec<LocalVolume>> {
    let mut movable = Vec::new();
    for volume in session.list_volumes("", "").await?.into_iter().filter(|volume| volume.node == node) {
        if !has_claim(&volume) {
            print::note(&print::escape(&format!(
                "Warning: volume {} has no claim, and stays on the node",
                volume.name
            )));
            continue;
        }
        let claim = session
            .find(session.target(kinds.find("persistentvolumeclaims")?, Some(&volume.namespace), &volume.claim))
            .await?;
        if claim.is_some_and(|claim| claim["metadata"]["ownerReferences"][0]["kind"] != "Pod") {
            movable.push(volume);
        }
    }
    Ok(movable)
}

pub(super) async fn move_away(session: &Session, volume: &LocalVolume, force: bool) -> Result<()> {
    // It may have left together with another claim of its pod.
    let current = session.list_volumes(&volume.namespace, &volume.claim).await?;
    if !current.iter().any(|current| current.name == volume.name && current.node == volume.node) {
        return Ok(());
    }
    let action = Action::Relocate(Relocate { node: String::new(), force, adopt: false });
    operate(&session.in_namespace(&volume.namespace), &volume.claim, action).await
}

async fn restore(session: &Session, arguments: VolumeRestoreArguments) -> Result<()> {
    let action = Action::Restore(Restore {
        backup: arguments.backup.unwrap_or_default(),
        source_claim: arguments.from.unwrap_or_default(),
        node: arguments.to.unwrap_or_default(),
        overwrite: arguments.overwrite,
        force: arguments.force,
    });
    if let Some(claim) = &arguments.claim {
        return operate(session, claim, action).await;
    }
    let mut volumes = session.list_volumes(scope(session, arguments.all_namespaces), "").await?;
    let silent = volumes.iter().filter(|volume| volume.state == "Unknown").map(|volume| volume.node.clone());
    let silent = Vec::from_iter(silent.collect::<std::collections::BTreeSet<_>>()).join(" ");
    volumes.retain(|volume| volume.state == "Lost");
    if volumes.is_empty() && silent.is_empty() {
        print::note("No volume is lost.");
    }
    operate_on_each(session, &volumes, &action).await?;
    ensure!(
        silent.is_empty(),
        "some nodes do not report on their volumes; if they are gone for good, run `xebec delete node {silent}` and repeat this"
    );
    Ok(())
}

/// A failure does not stop the others.
async fn operate_on_each(session: &Session, volumes: &[LocalVolume], action: &Action) -> Result<()> {
    let mut failed = Vec::new();
    for LocalVolume { namespace, claim, .. } in volumes {
        if volumes.len() > 1 {
            print::note(&print::escape(&format!("{namespace}/{claim}:")));
        }
        match operate(&session.in_namespace(namespace), claim, action.clone()).await {
            Err(error) if volumes.len() > 1 => {
                print::note(&crate::error_hints::explain(&error));
                failed.push(format!("{namespace}/{claim}"));
            }
            result => result?,
        }
    }
    ensure!(failed.is_empty(), "{} of {} claims failed: {}", failed.len(), volumes.len(), failed.join(", "));
    Ok(())
}

async fn operate(session: &Session, claim: &str, action: Action) -> Result<()> {
    let screen = Screen::default();
    let mut step = String::new();
    let mut logged = Instant::now();
    let started = Instant::now();
    let mut show = |progress: VolumeProgress| {
        let line = format!("[{:>4}s] {}... {}", started.elapsed().as_secs(), progress.step, progress.detail);
        let line = print::escape(line.trim_end()).to_string();
        if std::io::stderr().is_terminal() && !progress.step.is_empty() {
            screen.set_status(&[line]);
        } else if progress.step != step || logged.elapsed() > LOG_INTERVAL {
            print::note(&line);
            logged = Instant::now();
        }
        step = progress.step;
    };
    let result = session.operate_on_volume(claim, action, &mut show).await;
    screen.set_status(&[]);
    print::line(&print::escape(&result?))
}

fn scope(session: &Session, all_namespaces: bool) -> &str {
    if all_namespaces { "" } else { session.namespace() }
}

fn has_claim(volume: &LocalVolume) -> bool {
    ["Bound", "Lost", "Unknown", "Transferring"].contains(&volume.state.as_str())
}
