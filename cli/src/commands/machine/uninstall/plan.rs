//! Decides which of the existing files belong to Xebec. Anything that an operator may have written is kept: drop-ins,
//! `/etc/conf.d`, and files in `/etc/xebec` and `/var/lib/xebec` that no daemon created.

use std::path::{Path, PathBuf};

use serde_json::Value;
use xebec_node_agent::SAVED_FILES;
use xebec_node_agent::uninstall::Installation;

use crate::install::{CONFIG_DIR, INSTALLED_BINARY, InitSystem, LEGACY_TOKEN, PACKAGED_BINARY, Role, Settings};
use crate::kubeconfig::admin_copy::LAST_COPIED_KUBECONFIG;

/// Parent of the default data directories of masters, agents and `xebec dev`.
pub(super) const DATA_ROOT: &str = "/var/lib/xebec";
/// Default data directory of `xebec dev`.
const DEV_DATA_DIR: &str = "/var/lib/xebec/dev";
/// Readiness socket of OpenRC services installed by older versions.
const LEGACY_NOTIFY_SOCKET: &str = "/run/xebec.notify";
/// The setting with the path of the admin kubeconfig copy.
pub(super) const KUBECONFIG_SETTING: &str = "write-kubeconfig";
/// The entries that a master creates in its data directory. A custom directory may hold other files too, including ones
/// with names that agents use.
const MASTER_ENTRIES: [&str; 11] = [
    "admin.kubeconfig",
    "api.json",
    "audit",
    "history",
    LAST_COPIED_KUBECONFIG,
    "manifests",
    "masters.json",
    "pki",
    "snapshots",
    "store",
    "store.old",
];
/// Marks a master's data directory.
const MASTER_MARKERS: [&str; 1] = ["master.json"];
/// The entries that an agent creates, in addition to its saved state files.
const AGENT_ENTRIES: &[&str] =
    &["copied", "exec", "images", "kubelet", "logs", "pods", "runtime", "seccomp", "storage", "storage.known"];
/// Marks an agent's data directory: it has joined, or its containerd has run.
const AGENT_MARKERS: [&str; 2] = ["containerd", "pki"];

/// The category of a Xebec file, in order of removal. Files that would restart a daemon are removed first, and those
/// that locate the rest last, so that an interrupted uninstall can be resumed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum FileCategory {
    Service,
    Binary,
    /// `--keep-data` keeps this and all later categories.
    Data,
    /// A file that identifies a data directory.
    Marker,
    Settings,
}

/// A daemon to remove, with its settings.
#[derive(Clone, Debug)]
pub(super) struct Daemon {
    pub(super) role: Role,
    /// Path of its config file.
    pub(super) config: &'static str,
    pub(super) settings: Settings,
}

/// What to uninstall: everything, or one daemon while the other stays.
#[derive(Clone, Debug)]
pub(super) struct UninstallScope {
    pub(super) daemons: Vec<Daemon>,
    pub(super) remaining_role: Option<Role>,
}

impl UninstallScope {
    /// Whether the node is removed, with its pods and their host resources.
    pub(super) fn has_node(&self) -> bool {
        self.remaining_role != Some(Role::Agent)
    }

    /// Returns the absolute paths that the daemons have for the setting `key`.
    pub(super) fn paths_of(&self, key: &'static str) -> impl Iterator<Item = &Path> {
        self.daemons.iter().filter_map(move |daemon| path(&daemon.settings, key))
    }
}

/// Returns the directories that may contain Xebec's files.
pub(super) fn search_dirs(scope: &UninstallScope) -> Vec<PathBuf> {
    let fixed = services(scope)
        .into_iter()
        .chain([INSTALLED_BINARY, LEGACY_NOTIFY_SOCKET, DATA_ROOT, CONFIG_DIR].map(PathBuf::from));
    let configured = scope.paths_of("audit-log-path").chain(scope.paths_of(KUBECONFIG_SETTING)).map(Path::to_owned);
    let parents = fixed.chain(configured).filter_map(|path| path.parent().map(Path::to_owned));
    let owned_dirs = [DATA_ROOT, CONFIG_DIR, "/etc/conf.d"]
        .map(PathBuf::from)
        .into_iter()
        .chain(scope.paths_of("data-dir").map(Path::to_owned));
    let mut search_dirs: Vec<PathBuf> = parents.chain(owned_dirs).collect();
    search_dirs.sort();
    search_dirs.dedup();
    search_dirs
}

/// Returns the files to remove, in order.
pub(super) fn removals(found: &[PathBuf], scope: &UninstallScope, keep_data: bool) -> Vec<PathBuf> {
    let owned_files = found.iter().filter_map(|path| Some((kind(path, found, scope)?, path)));
    let mut owned_files: Vec<(FileCategory, &PathBuf)> =
        owned_files.filter(|(kind, _)| !keep_data || *kind < FileCategory::Data).collect();
    owned_files.sort();
    // Files inside a removed directory are removed with it.
    let is_inside_removed_dir =
        |path: &Path| owned_files.iter().any(|(_, other)| *other != path && path.starts_with(other));
    owned_files.iter().filter(|(_, path)| !is_inside_removed_dir(path)).map(|(_, path)| (*path).clone()).collect()
}

/// Returns the files that belong to Xebec's configuration but were written by an operator.
pub(super) fn operator_files(found: &[PathBuf], scope: &UninstallScope) -> Vec<PathBuf> {
    let names = scope.daemons.iter().map(|daemon| daemon.role.service());
    let overrides =
        names.flat_map(|name| [format!("/etc/systemd/system/{name}.service.d"), format!("/etc/conf.d/{name}")]);
    let overrides: Vec<PathBuf> = overrides.map(PathBuf::from).collect();
    let is_in_xebec_dir = |file: &Path| [DATA_ROOT, CONFIG_DIR].iter().any(|dir| file.parent() == Some(Path::new(dir)));
    let is_given = |file: &Path| scope.paths_of("data-dir").any(|directory| directory == file);
    let is_foreign = |file: &Path| {
        scope.remaining_role.is_none() && is_in_xebec_dir(file) && !is_given(file) && kind(file, found, scope).is_none()
    };
    found.iter().filter(|file| overrides.contains(file) || is_foreign(file)).cloned().collect()
}

/// Returns the paths of a master's kubeconfig copy and of its original. `None` for a copy in the config directory,
/// which is removed with the settings.
pub(super) fn kubeconfigs(settings: &Settings) -> Option<(PathBuf, PathBuf)> {
    let copy = path(settings, KUBECONFIG_SETTING).filter(|copy| !copy.starts_with(CONFIG_DIR))?;
    let data_dir = path(settings, "data-dir").unwrap_or(Path::new(Role::Server.data_dir()));
    Some((copy.to_owned(), data_dir.join("admin.kubeconfig")))
}

/// Returns what identifies the processes, mounts and cgroups of the daemons. `data_root_entries` lists the entries of
/// [`DATA_ROOT`].
pub(super) fn marks(scope: &UninstallScope, data_root_entries: &[PathBuf]) -> Installation {
    let root_cgroup = scope.daemons.iter().find_map(|daemon| daemon.settings.get("root-cgroup")?.as_str());
    let (binaries, default_dirs): (_, Vec<PathBuf>) = match scope.remaining_role {
        // `xebec dev` has its agent's directory next to its master's.
        None => {
            let default_dirs =
                data_root_entries.iter().flat_map(|directory| [directory.clone(), directory.join("agent")]);
            ([INSTALLED_BINARY, PACKAGED_BINARY].map(PathBuf::from).to_vec(), default_dirs.collect())
        }
        // The remaining daemon runs the same binary, and the removed one has been stopped as a service.
        Some(_) => (Vec::new(), scope.daemons.iter().map(|daemon| daemon.role.data_dir().into()).collect()),
    };
    Installation {
        programs: binaries,
        data_dirs: default_dirs.into_iter().chain(scope.paths_of("data-dir").map(Path::to_owned)).collect(),
        root_cgroup: root_cgroup.unwrap_or("xebec").to_owned(),
    }
}

/// Returns a setting if it is an absolute path.
pub(super) fn path<'a>(settings: &'a Settings, key: &str) -> Option<&'a Path> {
    settings.get(key).and_then(Value::as_str).map(Path::new).filter(|path| path.is_absolute())
}

fn kind(file: &Path, found: &[PathBuf], scope: &UninstallScope) -> Option<FileCategory> {
    if services(scope).iter().any(|service| service == file) {
        return Some(FileCategory::Service);
    }
    let holds_only_ours =
        || found.iter().filter(|entry| entry.parent() == Some(file)).all(|entry| kind(entry, found, scope).is_some());
    let shared = match file.to_str().filter(|_| scope.remaining_role.is_none()) {
        Some(INSTALLED_BINARY | LEGACY_NOTIFY_SOCKET) => Some(FileCategory::Binary),
        Some(DEV_DATA_DIR) if scope.daemons.len() == Role::ALL.len() => Some(FileCategory::Data),
        Some(DATA_ROOT) if holds_only_ours() => Some(FileCategory::Data),
        Some(CONFIG_DIR) if holds_only_ours() => Some(FileCategory::Settings),
        _ => None,
    };
    let daemon_category = || scope.daemons.iter().find_map(|daemon| daemon.kind(file, found));
    shared.or_else(daemon_category)
}

impl Daemon {
    /// Classifies a file that belongs to this daemon alone.
    fn kind(&self, file: &Path, found: &[PathBuf]) -> Option<FileCategory> {
        let is_path = |path: &str| file == Path::new(path);
        let names = |key: &str| path(&self.settings, key) == Some(file);
        let is_token = is_path(self.role.token()) || (names("token-file") && is_path(LEGACY_TOKEN));
        if is_path(self.config) || is_token {
            return Some(FileCategory::Settings);
        }
        let is_audit_log = path(&self.settings, "audit-log-path").is_some_and(|log| is_audit_log(file, log));
        if is_path(self.role.data_dir()) || names(KUBECONFIG_SETTING) || is_audit_log {
            return Some(FileCategory::Data);
        }
        let directory = path(&self.settings, "data-dir").filter(|directory| file.parent() == Some(*directory))?;
        entry(file.strip_prefix(directory).ok()?, |name| found.contains(&directory.join(name)))
    }
}

/// Classifies an entry of a custom data directory; `contains` tests for other entries.
fn entry(file: &Path, contains: impl Fn(&str) -> bool) -> Option<FileCategory> {
    let is_among = |names: &[&str]| names.iter().any(|name| file == Path::new(name));
    let has_any = |names: &[&str]| names.iter().any(|name| contains(name));
    let (marks, others) = match (has_any(&MASTER_MARKERS), has_any(&AGENT_MARKERS)) {
        (true, _) => (is_among(&MASTER_MARKERS), is_among(&MASTER_ENTRIES)),
        (false, true) => (is_among(&AGENT_MARKERS), is_among(AGENT_ENTRIES) || is_among(&SAVED_FILES)),
        (false, false) => return None,
    };
    if marks { Some(FileCategory::Marker) } else { others.then_some(FileCategory::Data) }
}

/// Returns the service files for both service managers.
fn services(scope: &UninstallScope) -> Vec<PathBuf> {
    let files_of = |role: Role| {
        let name = role.service();
        let files = [InitSystem::Systemd, InitSystem::OpenRc]
            .map(|init| [init.link(role), init.service(role, INSTALLED_BINARY).path]);
        let auxiliary =
            [format!("/etc/logrotate.d/{name}"), format!("/var/log/{name}.log"), role.notify_socket().to_owned()];
        let rotated = (1..=4).map(move |number| format!("/var/log/{name}.log.{number}"));
        files.into_iter().flatten().chain(auxiliary).chain(rotated)
    };
    scope.daemons.iter().flat_map(|daemon| files_of(daemon.role)).map(PathBuf::from).collect()
}

/// Whether `file` is the audit log or a rotated one: `audit-2030-….log` next to `audit.log`.
fn is_audit_log(file: &Path, log: &Path) -> bool {
    let stem = |path: &Path| path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let time = stem(file).strip_prefix(&format!("{}-", stem(log))).map(str::to_owned);
    let is_time = time.is_some_and(|time| time.starts_with(|letter: char| letter.is_ascii_digit()));
    let is_old = is_time && file.parent() == log.parent() && file.extension().is_some_and(|end| end == "log");
    is_old || file == log
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const SERVICE: &str = "/etc/systemd/system/xebec-agent.service";
    const LINK: &str = "/etc/systemd/system/multi-user.target.wants/xebec-agent.service";

    /// Returns the scope for a machine with these settings: everything, or all but the role that stays.
    fn scope(settings: &Value, remaining_role: Option<Role>) -> UninstallScope {
        let settings = settings.as_object().unwrap();
        let removed_roles = Role::ALL.into_iter().filter(|role| Some(*role) != remaining_role);
        let daemon = |role: Role| Daemon { role, config: role.config(), settings: settings.clone() };
        UninstallScope { daemons: removed_roles.map(daemon).collect(), remaining_role }
    }

    fn check(settings: &Value, found: &[&str], keep_data: bool, expect: &[&str]) {
        check_scope(&scope(settings, None), found, keep_data, expect);
    }

    fn check_scope(scope: &UninstallScope, found: &[&str], keep_data: bool, expect: &[&str]) {
        let found: Vec<PathBuf> = found.iter().map(PathBuf::from).collect();
        let searched = search_dirs(scope);
        for path in &found {
            assert!(path.parent().is_some_and(|parent| searched.iter().any(|place| place == parent)), "{path:?}");
        }
        let expect: Vec<PathBuf> = expect.iter().map(PathBuf::from).collect();
        assert_eq!(removals(&found, scope, keep_data), expect);
    }

    #[test]
    fn one_of_two_roles_is_removed_alone() {
        let server = "/etc/systemd/system/xebec-server.service";
        let found = [
            "/etc/xebec",
            "/etc/xebec/admin.kubeconfig",
            "/etc/xebec/agent.yaml",
            "/etc/xebec/registries.yaml",
            "/etc/xebec/server.yaml",
            SERVICE,
            server,
            LINK,
            INSTALLED_BINARY,
            "/var/lib/xebec",
            "/var/lib/xebec/agent",
            "/var/lib/xebec/dev",
            "/var/lib/xebec/server",
        ];
        let worker = scope(&json!({}), Some(Role::Server));
        check_scope(&worker, &found, false, &[LINK, SERVICE, "/var/lib/xebec/agent", "/etc/xebec/agent.yaml"]);
        check_scope(&worker, &found, true, &[LINK, SERVICE]);
        let master = scope(&json!({"write-kubeconfig": "/etc/xebec/admin.kubeconfig"}), Some(Role::Agent));
        let expect = [server, "/etc/xebec/admin.kubeconfig", "/var/lib/xebec/server", "/etc/xebec/server.yaml"];
        check_scope(&master, &found, false, &expect);
        assert!(worker.has_node() && !master.has_node());
        let marks = marks(&worker, &["/var/lib/xebec/agent".into(), "/var/lib/xebec/server".into()]);
        assert_eq!(marks.data_dirs, [PathBuf::from("/var/lib/xebec/agent")]);
        assert!(marks.programs.is_empty(), "the master runs the same binary");
    }

    #[test]
    fn notify_sockets_are_removed() {
        let found = ["/run/xebec-agent.notify", "/run/xebec-server.notify", LEGACY_NOTIFY_SOCKET];
        check(&json!({}), &found, true, &found);
        check_scope(&scope(&json!({}), Some(Role::Server)), &found, true, &found[..1]);
    }

    #[test]
    fn only_xebec_files_are_removed() {
        let found = [
            "/etc/hosts",
            "/etc/xebec",
            SERVICE,
            "/etc/systemd/system/sshd.service",
            LINK,
            "/usr/local/bin/kubectl",
            INSTALLED_BINARY,
            "/var/lib/dpkg",
            "/var/lib/xebec",
            "/var/lib/xebec-up",
        ];
        let expect = [LINK, SERVICE, INSTALLED_BINARY, "/var/lib/xebec", "/etc/xebec"];
        check(&json!({}), &found, false, &expect);
        check(&json!({}), &found, true, &expect[..3]);
    }

    #[test]
    fn only_xebec_files_are_removed_from_a_custom_data_dir() {
        let settings = json!({
            "data-dir": "/srv",
            "audit-log-path": "/var/log/api.log",
            "write-kubeconfig": "/etc/xebec/admin.kubeconfig",
        });
        let found = [
            "/etc/xebec",
            "/etc/xebec/admin.kubeconfig",
            "/srv/images",
            "/srv/master.json",
            "/srv/store",
            "/var/log/api-gateway.log",
            "/var/log/api-2030-01-01.log",
            "/var/log/api.log",
            "/var/log/syslog",
        ];
        let expect =
            ["/srv/store", "/var/log/api-2030-01-01.log", "/var/log/api.log", "/srv/master.json", "/etc/xebec"];
        check(&settings, &found, false, &expect);
        check(&settings, &found, true, &[]);
    }

    #[test]
    fn kubeconfig_in_the_config_dir_is_not_a_user_copy() {
        let check = |settings: Value, expect: Option<(&str, &str)>| {
            let found = kubeconfigs(settings.as_object().unwrap());
            assert_eq!(found, expect.map(|(copy, original)| (PathBuf::from(copy), PathBuf::from(original))));
        };
        check(json!({}), None);
        check(json!({"write-kubeconfig": "/etc/xebec/admin.kubeconfig"}), None);
        let copy = "/srv/clients/kubeconfig";
        check(json!({"write-kubeconfig": copy}), Some((copy, "/var/lib/xebec/server/admin.kubeconfig")));
        check(json!({"write-kubeconfig": copy, "data-dir": "/srv"}), Some((copy, "/srv/admin.kubeconfig")));
    }

    #[test]
    fn data_dir_entries_are_removed_only_with_a_marker() {
        let settings = json!({"data-dir": "/srv"});
        let check = |found: &[&str], expect: &[&str]| check(&settings, found, false, expect);
        check(&["/srv/images", "/srv/logs", "/srv/storage"], &[]);
        check(&["/srv/audit", "/srv/images", "/srv/pki"], &["/srv/images", "/srv/pki"]);
        check(&["/srv/containerd", "/srv/photos", "/srv/pods"], &["/srv/pods", "/srv/containerd"]);
        let saved = ["/srv/containerd", "/srv/kubelet", "/srv/notes.json", "/srv/wireguard.json"];
        check(&saved, &["/srv/kubelet", "/srv/wireguard.json", "/srv/containerd"]);
    }

    #[test]
    fn marks_include_all_data_directories() {
        let mut scope = scope(&json!({"data-dir": "/srv", "root-cgroup": "pods"}), None);
        scope.daemons.truncate(1);
        let marks = marks(&scope, &["/var/lib/xebec/dev".into()]);
        let expect = ["/var/lib/xebec/dev", "/var/lib/xebec/dev/agent", "/srv"].map(PathBuf::from);
        assert_eq!((marks.data_dirs, marks.root_cgroup.as_str()), (expect.to_vec(), "pods"));
    }

    #[test]
    fn operator_files_are_kept_and_listed() {
        let operator_owned = [
            "/etc/conf.d/xebec-agent",
            "/etc/systemd/system/xebec-server.service.d",
            "/etc/xebec/my-token",
            "/etc/xebec/registries.yaml",
            "/var/lib/xebec/backups",
        ];
        let owned_files = [SERVICE, "/var/lib/xebec/dev", "/var/lib/xebec/server", "/etc/xebec/server.yaml"];
        let found = [&[CONFIG_DIR, DATA_ROOT][..], &operator_owned, &owned_files].concat();
        let settings = json!({"token-file": "/etc/xebec/my-token"});
        check(&settings, &found, false, &owned_files);
        check(&settings, &found, true, &owned_files[..1]);
        let found: Vec<PathBuf> = found.iter().map(PathBuf::from).collect();
        assert_eq!(operator_files(&found, &scope(&settings, None)), operator_owned.map(PathBuf::from));
    }

    #[test]
    fn uninstalling_one_role_keeps_the_data_of_the_other() {
        let mut master = scope(&json!({}), None);
        master.daemons.truncate(1);
        let found = [DATA_ROOT, "/var/lib/xebec/agent", "/var/lib/xebec/dev", "/var/lib/xebec/server"];
        check_scope(&master, &found, false, &found[3..]);
    }
}
