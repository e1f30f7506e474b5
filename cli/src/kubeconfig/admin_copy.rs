//! Maintains a copy of the master's admin kubeconfig where clients look for it (`--write-kubeconfig`).
//!
//! The master regenerates its kubeconfig at every start and before the certificate expires. Users edit the copy: they
//! set a namespace or a load balancer address, or add other clusters. So the last copied version is saved next to the
//! master's file, and a three-way merge updates only the fields that the user has not changed.

use std::convert::Infallible;
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;
use xebec_cli_input::{text, yaml};

use crate::args::FileMode;
use crate::kubeconfig::{self, EntryKind, KubeconfigError, KubeconfigFiles};

/// Bounds how long a renewed certificate takes to reach the copy.
const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// The master's kubeconfig, in its data directory.
const ADMIN_KUBECONFIG: &str = "admin.kubeconfig";
/// The last copied version, in the same directory.
pub(crate) const LAST_COPIED_KUBECONFIG: &str = "copied.kubeconfig";
/// Name of the cluster in the master's kubeconfig.
const CLUSTER_NAME: &str = "xebec";
/// The entries of the master's kubeconfig that are merged into the copy.
const ENTRIES: [(EntryKind, &str); 2] = [(EntryKind::Cluster, CLUSTER_NAME), (EntryKind::User, "xebec-admin")];

/// The copy of one master's admin kubeconfig.
pub(crate) struct AdminKubeconfigCopy {
    source: PathBuf,
    to: PathBuf,
    record: PathBuf,
    copied: Option<String>,
    mode: Option<FileMode>,
}

/// How to update the copy.
enum CopyAction {
    /// The copy is unmodified or unusable: overwrite it.
    Replace,
    /// The user has edited the copy: update only the unchanged fields.
    Merge,
    /// The file belongs to other clusters: do not touch it.
    Leave,
}

impl AdminKubeconfigCopy {
    /// Must be called before the master starts and regenerates its kubeconfig.
    pub(crate) fn new(data_dir: &Path, to: PathBuf) -> AdminKubeconfigCopy {
        let (source, record) = (data_dir.join(ADMIN_KUBECONFIG), data_dir.join(LAST_COPIED_KUBECONFIG));
        // Earlier releases saved no record and copied the file at every start.
        let copied = text::read(&record).or_else(|_| text::read(&source)).ok();
        AdminKubeconfigCopy { source, to, record, copied, mode: None }
    }

    /// Sets the file mode. With `None`, a new copy gets 0600 and an existing one keeps its mode.
    pub(crate) fn with_mode(self, mode: Option<FileMode>) -> AdminKubeconfigCopy {
        AdminKubeconfigCopy { mode, ..self }
    }

    /// Updates the copy from the master's kubeconfig.
    pub(crate) fn renew(&mut self) -> Result<()> {
        let source = text::read(&self.source).with_context(|| format!("read {}", self.source.display()))?;
        if update_copy(&source, self.copied.as_deref(), &self.to)? {
            write(&source, &self.record)?;
            self.copied = Some(source);
        }
        // Never change the mode of a file that holds credentials of other clusters.
        match self.mode.filter(|_| self.to.is_file() && !has_other_clusters(&self.to)) {
            Some(FileMode(mode)) => std::fs::set_permissions(&self.to, std::fs::Permissions::from_mode(mode))
                .with_context(|| format!("set the permissions of {}", self.to.display())),
            None => Ok(()),
        }
    }

    /// Updates the copy whenever the master's kubeconfig changes.
    pub(crate) async fn follow(&mut self) -> Infallible {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let is_new = text::read(&self.source).is_ok_and(|source| self.copied.as_ref() != Some(&source));
            if let Some(Err(error)) = is_new.then(|| self.renew()) {
                tracing::warn!(error = format!("{error:#}"), "failed to update the kubeconfig copy");
            }
        }
    }
}

/// Updates the copy at `to`. Returns `false` if the update must be retried later.
fn update_copy(source: &str, before: Option<&str>, to: &Path) -> Result<bool> {
    let read = |text: &str| yaml::parse_single::<Value>(text).unwrap_or_default();
    // Anything but a regular file counts as empty.
    let existing = if to.is_file() { read(&text::read(to).unwrap_or_default()) } else { Value::Null };
    let (before, now) = (before.map(read).unwrap_or_default(), read(source));
    match choose_action(&existing, &before) {
        CopyAction::Replace => write(source, to).map(|()| true),
        CopyAction::Leave => {
            tracing::warn!("not overwriting {}: it is a kubeconfig for other clusters", to.display());
            Ok(true)
        }
        CopyAction::Merge => match kubeconfig::change(Some(to), |copy| renew(copy, &before, &now)) {
            Ok(()) => Ok(true),
            // The file is being modified concurrently or is malformed. This must not stop the master or destroy the
            // user's edits.
            Err(error) => {
                let error = format!("{:#}", anyhow::Error::new(error));
                tracing::warn!(error, "failed to update the kubeconfig copy; will retry");
                Ok(false)
            }
        },
    }
}

/// Whether the user has added other clusters to the copy.
pub(crate) fn has_other_clusters(copy: &Path) -> bool {
    lists_other_clusters(&yaml::parse_single(&text::read(copy).unwrap_or_default()).unwrap_or_default())
}

fn lists_other_clusters(config: &Value) -> bool {
    config["clusters"].as_array().into_iter().flatten().any(|cluster| cluster["name"] != CLUSTER_NAME)
}

fn choose_action(existing: &Value, before: &Value) -> CopyAction {
    if has_copied_credentials(existing, before) {
        return if existing == before { CopyAction::Replace } else { CopyAction::Merge };
    }
    if lists_other_clusters(existing) { CopyAction::Leave } else { CopyAction::Replace }
}

/// Whether the file contains a certificate or key that was copied earlier. Addresses and names prove nothing, because
/// other clusters may use the same.
fn has_copied_credentials(existing: &Value, before: &Value) -> bool {
    ENTRIES.iter().any(|(part, name)| {
        let (existing, before) = (entry(existing, *part, name), entry(before, *part, name));
        let mut copied = before.as_object().into_iter().flatten().filter(|(field, _)| field.ends_with("-data"));
        copied.any(|(field, value)| existing[field.as_str()] == *value)
    })
}

fn renew(copy: &mut KubeconfigFiles, before: &Value, now: &Value) -> Result<(), KubeconfigError> {
    for (part, name) in ENTRIES {
        let Some(existing) = copy.entry(part, name).cloned() else { continue };
        let (before, now) = (entry(before, part, name), entry(now, part, name));
        let is_unmodified = |field: &str| existing[field] == before[field];
        let fields = now.as_object().into_iter().flatten().filter(|(field, _)| is_unmodified(field));
        let fields: Vec<(&str, Value)> = fields.map(|(field, value)| (field.as_str(), value.clone())).collect();
        copy.put(part, name, &fields);
    }
    Ok(())
}

/// Returns the named cluster or user of a kubeconfig, or null if there is none.
fn entry<'a>(config: &'a Value, part: EntryKind, name: &str) -> &'a Value {
    let all_containers = config[format!("{}s", part.content())].as_array();
    let found = all_containers.into_iter().flatten().find(|entry| entry["name"] == name);
    found.map_or(&Value::Null, |entry| &entry[part.content()])
}

fn write(text: &str, to: &Path) -> Result<()> {
    if let Some(dir) = to.parent() {
        std::fs::create_dir_all(dir).with_context(|| format!("create {}", dir.display()))?;
    }
    let mut options = std::fs::OpenOptions::new();
    let file = options.write(true).create(true).truncate(true).mode(0o600).open(to);
    let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
    written.with_context(|| format!("write {}", to.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a master's kubeconfig for this address. The key changes at every start.
    fn source(server: &str, key: &str) -> String {
        format!(
            "clusters:\n- name: xebec\n  cluster:\n    server: {server}\n    certificate-authority-data: Y2E=\n\
             users:\n- name: xebec-admin\n  user:\n    client-key-data: {key}\n\
             contexts:\n- name: xebec\n  context:\n    cluster: xebec\n    user: xebec-admin\n\
             current-context: xebec\n"
        )
    }

    /// Asserts the content of a copy that held `existing`, after the master's kubeconfig changed from `before` to
    /// `now`.
    fn check(existing: &str, before: Option<&str>, now: &str, expect: &str) {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let copy = dir.path().join("copy");
        std::fs::write(&copy, existing).unwrap();
        assert!(update_copy(now, before, &copy).expect("the update succeeds"));
        let parse = |text: &str| yaml::parse_single::<Value>(text).unwrap();
        assert_eq!(parse(&std::fs::read_to_string(&copy).expect("the copy exists")), parse(expect));
    }

    #[test]
    fn user_edits_in_the_copy_are_preserved() {
        let (first, second) = (source("https://m1:6443", "b25l"), source("https://m1:443", "dHdv"));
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
    fn kubeconfig_of_other_clusters_is_not_overwritten() {
        let now = source("https://m1:6443", "b25l");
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
    fn malformed_copy_is_left_alone_without_an_error() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (copy, before) = (dir.path().join("copy"), source("https://m1:6443", "b25l"));
        let malformed = before.replace("contexts:", "contexts: none\nothers:");
        std::fs::write(&copy, &malformed).unwrap();
        let is_renewed =
            update_copy(&source("https://m1:6443", "dHdv"), Some(&before), &copy).expect("the update does not fail");
        assert!(!is_renewed);
        assert_eq!(std::fs::read_to_string(&copy).expect("the copy exists"), malformed);
    }

    #[test]
    fn last_copied_version_survives_a_restart() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (data_dir, to) = (dir.path(), dir.path().join("clients/config"));
        let start = |key: &str| {
            let copy = AdminKubeconfigCopy::new(data_dir, to.clone());
            std::fs::write(data_dir.join(ADMIN_KUBECONFIG), source("https://m1:6443", key)).unwrap();
            copy
        };
        start("b25l").renew().unwrap();
        let changed = std::fs::read_to_string(&to)
            .expect("the copy exists")
            .replace("current-context: xebec", "current-context: mine");
        std::fs::write(&to, changed).unwrap();
        drop(start("dHdv")); // This master exited before it was ready.
        start("dHJp").renew().unwrap();
        let text = std::fs::read_to_string(&to).expect("the copy exists");
        assert!(text.contains("current-context: mine") && text.contains("dHJp"), "{text}");
    }

    #[test]
    fn only_the_copy_gets_the_mode_and_only_while_it_has_no_other_clusters() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (data_dir, to) = (dir.path(), dir.path().join("copy"));
        std::fs::write(data_dir.join(ADMIN_KUBECONFIG), source("https://m1:6443", "b25l")).unwrap();
        let renew =
            |mode| AdminKubeconfigCopy::new(data_dir, to.clone()).with_mode(Some(FileMode(mode))).renew().unwrap();
        let mode = |path: &Path| path.metadata().expect("the file exists").permissions().mode() & 0o777;
        renew(0o640);
        assert_eq!((mode(&to), mode(&data_dir.join(LAST_COPIED_KUBECONFIG))), (0o640, 0o600));
        std::fs::write(&to, "clusters: [{name: work, cluster: {}}]").unwrap();
        renew(0o644);
        assert_eq!(mode(&to), 0o640);
    }
}
