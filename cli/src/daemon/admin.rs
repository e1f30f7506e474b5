//! The administrator's kubeconfig where clients look for it: a copy of the master's own.
//!
//! The master makes its own anew at each start, and before the certificate in it ends. People set namespaces in the copy, or the address of
//! a load balancer, or add other clusters. So what was copied last is kept beside the master's own, and only what still says the same in the
//! copy follows the master.

use std::convert::Infallible;
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::args::{FileMode, ServerArguments};
use crate::kubeconfig::{self, EntryKind, KubeconfigError, Sources};
use crate::settings::SettingsError;
use crate::{text, yaml};

/// So soon the copy has the certificate that somebody has had renewed.
const LOOK: Duration = Duration::from_secs(60);
/// The master's own, in its data directory.
const OWN: &str = "admin.kubeconfig";
/// What was copied last, beside it.
pub(crate) const COPIED: &str = "copied.kubeconfig";
/// As a master calls its cluster there.
const CLUSTER: &str = "xebec";
/// What its kubeconfig holds.
const ENTRIES: [(EntryKind, &str); 2] = [(EntryKind::Cluster, CLUSTER), (EntryKind::User, "xebec-admin")];

/// The copy of one master.
pub(super) struct AdminCopy {
    own: PathBuf,
    to: PathBuf,
    record: PathBuf,
    copied: Option<String>,
    mode: Option<FileMode>,
}

/// Refuses a mode for a copy that is not made.
pub(super) fn check_mode(settings: &ServerArguments) -> Result<(), SettingsError> {
    if settings.write_kubeconfig_mode.is_some() && settings.write_kubeconfig.is_none() {
        return Err(SettingsError::Missing {
            flag: "write-kubeconfig",
            why: "--write-kubeconfig-mode is for that file",
        });
    }
    Ok(())
}

/// What becomes of a copy.
enum CopyAction {
    /// Nobody has changed it, or it is of no use: all of it is written.
    Replace,
    /// People have changed it: what they left as it was is renewed.
    Renew,
    /// It is of other clusters.
    Leave,
}

impl AdminCopy {
    /// To be called before the master starts, which makes its own file anew.
    pub(super) fn new(data_dir: &Path, to: PathBuf) -> AdminCopy {
        let (own, record) = (data_dir.join(OWN), data_dir.join(COPIED));
        // Earlier releases kept no record, and copied it at every start.
        let copied = text::read(&record).or_else(|_| text::read(&own)).ok();
        AdminCopy { own, to, record, copied, mode: None }
    }

    /// The same with these permissions. Without any, a new copy has 0600 and an old one keeps its own.
    pub(super) fn with_mode(self, mode: Option<FileMode>) -> AdminCopy {
        AdminCopy { mode, ..self }
    }

    /// Brings over what has changed.
    pub(super) fn renew(&mut self) -> Result<()> {
        let own = text::read(&self.own).with_context(|| format!("read {}", self.own.display()))?;
        if bring(&own, self.copied.as_deref(), &self.to)? {
            write(&own, &self.record)?;
            self.copied = Some(own);
        }
        // The credentials of other clusters are not ours to share.
        match self.mode.filter(|_| self.to.is_file() && !has_other_clusters(&self.to)) {
            Some(FileMode(mode)) => std::fs::set_permissions(&self.to, std::fs::Permissions::from_mode(mode))
                .with_context(|| format!("set the permissions of {}", self.to.display())),
            None => Ok(()),
        }
    }

    /// Does so whenever the master's own is another.
    pub(super) async fn follow(&mut self) -> Infallible {
        loop {
            tokio::time::sleep(LOOK).await;
            let is_new = text::read(&self.own).is_ok_and(|own| self.copied.as_ref() != Some(&own));
            if let Some(Err(error)) = is_new.then(|| self.renew()) {
                tracing::warn!(error = format!("{error:#}"), "the copy of the kubeconfig is out of date");
            }
        }
    }
}

/// Whether the copy is as it is to be; if not, that is tried again.
fn bring(own: &str, before: Option<&str>, to: &Path) -> Result<bool> {
    let read = |text: &str| yaml::one::<Value>(text).unwrap_or_default();
    // What is no file has nothing to say.
    let there = if to.is_file() { read(&text::read(to).unwrap_or_default()) } else { Value::Null };
    let (before, now) = (before.map(read).unwrap_or_default(), read(own));
    match way(&there, &before) {
        CopyAction::Replace => write(own, to).map(|()| true),
        CopyAction::Leave => {
            tracing::warn!("{} is of other clusters, and stays as it is", to.display());
            Ok(true)
        }
        CopyAction::Renew => match kubeconfig::change(Some(to), |copy| renew(copy, &before, &now)) {
            Ok(()) => Ok(true),
            // Somebody else is changing it, or has made a mistake in it. No master ends for that, and what people have there stays.
            Err(error) => {
                let error = format!("{:#}", anyhow::Error::new(error));
                tracing::warn!(error, "the copy of the kubeconfig is renewed later");
                Ok(false)
            }
        },
    }
}

/// Whether somebody has added other clusters to a copy.
pub(crate) fn has_other_clusters(copy: &Path) -> bool {
    names_others(&yaml::one(&text::read(copy).unwrap_or_default()).unwrap_or_default())
}

fn names_others(config: &Value) -> bool {
    config["clusters"].as_array().into_iter().flatten().any(|cluster| cluster["name"] != CLUSTER)
}

fn way(there: &Value, before: &Value) -> CopyAction {
    if holds(there, before) {
        return if there == before { CopyAction::Replace } else { CopyAction::Renew };
    }
    if names_others(there) { CopyAction::Leave } else { CopyAction::Replace }
}

/// Whether a certificate or a key is there that was copied. Addresses and names are the same in other clusters.
fn holds(there: &Value, before: &Value) -> bool {
    ENTRIES.iter().any(|(part, name)| {
        let (there, before) = (entry(there, *part, name), entry(before, *part, name));
        let mut copied = before.as_object().into_iter().flatten().filter(|(field, _)| field.ends_with("-data"));
        copied.any(|(field, value)| there[field.as_str()] == *value)
    })
}

fn renew(copy: &mut Sources, before: &Value, now: &Value) -> Result<(), KubeconfigError> {
    for (part, name) in ENTRIES {
        let Some(there) = copy.entry(part, name).cloned() else { continue };
        let (before, now) = (entry(before, part, name), entry(now, part, name));
        let is_ours = |field: &str| there[field] == before[field];
        let fields = now.as_object().into_iter().flatten().filter(|(field, _)| is_ours(field));
        let fields: Vec<(&str, Value)> = fields.map(|(field, value)| (field.as_str(), value.clone())).collect();
        copy.put(part, name, &fields);
    }
    Ok(())
}

/// What a kubeconfig says of a cluster or user; null if it has none of that name.
fn entry<'a>(config: &'a Value, part: EntryKind, name: &str) -> &'a Value {
    let all = config[format!("{}s", part.content())].as_array();
    let found = all.into_iter().flatten().find(|entry| entry["name"] == name);
    found.map_or(&Value::Null, |entry| &entry[part.content()])
}

fn write(text: &str, to: &Path) -> Result<()> {
    if let Some(folder) = to.parent() {
        std::fs::create_dir_all(folder).with_context(|| format!("make {}", folder.display()))?;
    }
    let mut options = std::fs::OpenOptions::new();
    let file = options.write(true).create(true).truncate(true).mode(0o600).open(to);
    let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
    written.with_context(|| format!("write {}", to.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As a master writes it for this address, with a key that is new at each start.
    fn own(server: &str, key: &str) -> String {
        format!(
            "clusters:\n- name: xebec\n  cluster:\n    server: {server}\n    certificate-authority-data: Y2E=\n\
             users:\n- name: xebec-admin\n  user:\n    client-key-data: {key}\n\
             contexts:\n- name: xebec\n  context:\n    cluster: xebec\n    user: xebec-admin\n\
             current-context: xebec\n"
        )
    }

    /// What is in a copy that said `there`, after a master with `before` has started again with `now`.
    fn check(there: &str, before: Option<&str>, now: &str, expect: &str) {
        let folder = tempfile::tempdir().expect("a folder");
        let copy = folder.path().join("copy");
        std::fs::write(&copy, there).expect("written");
        assert!(bring(now, before, &copy).expect("it is no error"));
        let said = |text: &str| yaml::one::<Value>(text).expect("YAML");
        assert_eq!(said(&std::fs::read_to_string(&copy).expect("it is there")), said(expect));
    }

    #[test]
    fn what_people_change_in_the_copy_stays() {
        let (first, second) = (own("https://m1:6443", "b25l"), own("https://m1:443", "dHdv"));
        check(&first, Some(&first), &second, &second);
        let with_namespace =
            |text: &str| text.replace("    cluster: xebec\n", "    cluster: xebec\n    namespace: shop\n");
        check(&with_namespace(&first), Some(&first), &second, &with_namespace(&second));
        let balanced = first.replace("https://m1:6443", "https://masters");
        check(&balanced, Some(&first), &second, &second.replace("https://m1:443", "https://masters"));
        let more = |text: &str| text.replace("users:", "- name: work\n  cluster:\n    server: https://work\nusers:");
        check(&more(&first), Some(&first), &second, &more(&second));
    }

    #[test]
    fn a_kubeconfig_of_other_clusters_is_not_written_over() {
        let now = own("https://m1:6443", "b25l");
        let others = "clusters: [{name: xebec, cluster: {}}, {name: work, cluster: {}}]";
        check(others, None, &now, others);
        check(others, Some(&now), &now, others);
        let older = "clusters: [{name: xebec, cluster: {server: 'https://gone'}}]";
        for useless in ["", older, "clusters: [{na"] {
            check(useless, None, &now, &now);
            check(useless, Some(&now), &now, &now);
        }
    }

    #[test]
    fn a_mistake_in_the_copy_stops_no_master() {
        let folder = tempfile::tempdir().expect("a folder");
        let (copy, before) = (folder.path().join("copy"), own("https://m1:6443", "b25l"));
        let mistaken = before.replace("contexts:", "contexts: none\nothers:");
        std::fs::write(&copy, &mistaken).expect("written");
        let is_renewed = bring(&own("https://m1:6443", "dHdv"), Some(&before), &copy).expect("it is no error");
        assert!(!is_renewed);
        assert_eq!(std::fs::read_to_string(&copy).expect("it is there"), mistaken);
    }

    #[test]
    fn what_was_copied_is_known_after_a_restart() {
        let folder = tempfile::tempdir().expect("a folder");
        let (data_dir, to) = (folder.path(), folder.path().join("clients/config"));
        let start = |key: &str| {
            let copy = AdminCopy::new(data_dir, to.clone());
            std::fs::write(data_dir.join(OWN), own("https://m1:6443", key)).expect("written");
            copy
        };
        start("b25l").renew().expect("copied");
        let changed = std::fs::read_to_string(&to)
            .expect("it is there")
            .replace("current-context: xebec", "current-context: mine");
        std::fs::write(&to, changed).expect("written");
        drop(start("dHdv")); // It ended before it was ready.
        start("dHJp").renew().expect("copied");
        let text = std::fs::read_to_string(&to).expect("it is there");
        assert!(text.contains("current-context: mine") && text.contains("dHJp"), "{text}");
    }

    #[test]
    fn only_the_copy_gets_the_mode_and_only_while_it_has_no_other_clusters() {
        let folder = tempfile::tempdir().expect("a folder");
        let (data_dir, to) = (folder.path(), folder.path().join("copy"));
        std::fs::write(data_dir.join(OWN), own("https://m1:6443", "b25l")).expect("written");
        let renew =
            |mode| AdminCopy::new(data_dir, to.clone()).with_mode(Some(FileMode(mode))).renew().expect("copied");
        let mode = |path: &Path| path.metadata().expect("it is there").permissions().mode() & 0o777;
        renew(0o640);
        assert_eq!((mode(&to), mode(&data_dir.join(COPIED))), (0o640, 0o600));
        std::fs::write(&to, "clusters: [{name: work, cluster: {}}]").expect("written");
        renew(0o644);
        assert_eq!(mode(&to), 0o640);
    }
}
