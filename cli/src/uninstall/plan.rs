//! Which files are Xebec's, decided from those that are there. What an operator may have written stays: drop-ins, `/etc/conf.d`, and
//! everything in `/etc/xebec` and `/var/lib/xebec` that no daemon made.

use std::path::{Path, PathBuf};

use serde_json::Value;
use xebec_node_agent::SAVED_FILES;
use xebec_node_agent::uninstall::Marks;

use crate::daemon::admin::COPIED;
use crate::install::{FOLDER, Init, PACKAGED, PROGRAM, Role, SHARED_TOKEN, Settings};

/// Where masters, agents and `xebec dev` keep their data unless they are told otherwise.
pub(super) const DATA: &str = "/var/lib/xebec";
/// Where `xebec dev` keeps its own.
const DEV_DATA: &str = "/var/lib/xebec/dev";
/// Where services of OpenRC that an older version has installed tell that they are ready.
const NOTIFY: &str = "/run/xebec.notify";
/// The setting that names where a master copies its administrator's kubeconfig to.
pub(super) const KUBECONFIG: &str = "write-kubeconfig";
/// What masters make in a data directory. One that they were told to use may hold other things too, also of names that agents use.
const OF_MASTERS: [&str; 9] =
    ["admin.kubeconfig", "audit", COPIED, "manifests", "masters.json", "pki", "snapshots", "store", "store.old"];
/// By which a master's is known.
const MASTER: [&str; 1] = ["master.json"];
/// What agents make there, beside the files that they save.
const OF_AGENTS: &[&str] = &["exec", "images", "kubelet", "logs", "pods", "runtime", "seccomp", "storage"];
/// By which an agent's is known: it has joined, or its containerd has run.
const AGENT: [&str; 2] = ["containerd", "pki"];

/// Why a file is Xebec's. The order is that of removal: what would start a daemon again goes first, and what tells where the rest is
/// goes last, so that a removal that was interrupted can be taken up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Service,
    Program,
    /// What `--keep-data` keeps, as all that follows.
    Data,
    /// By which a data directory is known.
    Mark,
    Settings,
}

/// A daemon that goes, and what it was told.
#[derive(Clone, Debug)]
pub(super) struct Daemon {
    pub(super) role: Role,
    /// The file of its settings.
    pub(super) config: &'static str,
    pub(super) settings: Settings,
}

/// What is taken away: everything, or one daemon of a machine where the other one stays.
#[derive(Clone, Debug)]
pub(super) struct Scope {
    pub(super) daemons: Vec<Daemon>,
    pub(super) stays: Option<Role>,
}

impl Scope {
    /// Whether pods go, and what they need of the machine.
    pub(super) fn has_node(&self) -> bool {
        self.stays != Some(Role::Agent)
    }

    /// What a setting of the daemons names, if it is a whole path.
    pub(super) fn named(&self, key: &'static str) -> impl Iterator<Item = &Path> {
        self.daemons.iter().filter_map(move |daemon| path(&daemon.settings, key))
    }
}

/// The directories in which files of Xebec's may lie.
pub(super) fn places(scope: &Scope) -> Vec<PathBuf> {
    let fixed = services(scope).into_iter().chain([PROGRAM, NOTIFY, DATA, FOLDER].map(PathBuf::from));
    let named = scope.named("audit-log-path").chain(scope.named(KUBECONFIG)).map(Path::to_owned);
    let around = fixed.chain(named).filter_map(|path| path.parent().map(Path::to_owned));
    let within =
        [DATA, FOLDER, "/etc/conf.d"].map(PathBuf::from).into_iter().chain(scope.named("data-dir").map(Path::to_owned));
    let mut places: Vec<PathBuf> = around.chain(within).collect();
    places.sort();
    places.dedup();
    places
}

/// Those of the files found that go, in order.
pub(super) fn removals(found: &[PathBuf], scope: &Scope, keep_data: bool) -> Vec<PathBuf> {
    let ours = found.iter().filter_map(|path| Some((kind(path, found, scope)?, path)));
    let mut ours: Vec<(Kind, &PathBuf)> = ours.filter(|(kind, _)| !keep_data || *kind < Kind::Data).collect();
    ours.sort();
    // What lies in a directory goes with it.
    let goes_with = |path: &Path| ours.iter().any(|(_, other)| *other != path && path.starts_with(other));
    ours.iter().filter(|(_, path)| !goes_with(path)).map(|(_, path)| (*path).clone()).collect()
}

/// Those of the files found that belong to Xebec's configuration, but were written by an operator.
pub(super) fn operator_files(found: &[PathBuf], scope: &Scope) -> Vec<PathBuf> {
    let names = scope.daemons.iter().map(|daemon| daemon.role.service());
    let overrides =
        names.flat_map(|name| [format!("/etc/systemd/system/{name}.service.d"), format!("/etc/conf.d/{name}")]);
    let overrides: Vec<PathBuf> = overrides.map(PathBuf::from).collect();
    let is_in_ours = |file: &Path| [DATA, FOLDER].iter().any(|folder| file.parent() == Some(Path::new(folder)));
    let is_given = |file: &Path| scope.named("data-dir").any(|directory| directory == file);
    let is_foreign = |file: &Path| {
        scope.stays.is_none() && is_in_ours(file) && !is_given(file) && kind(file, found, scope).is_none()
    };
    found.iter().filter(|file| overrides.contains(file) || is_foreign(file)).cloned().collect()
}

/// A kubeconfig that a master has copied for people, and the one that it has copied. What lies beside the settings goes with them.
pub(super) fn kubeconfigs(settings: &Settings) -> Option<(PathBuf, PathBuf)> {
    let copy = path(settings, KUBECONFIG).filter(|copy| !copy.starts_with(FOLDER))?;
    let data_dir = path(settings, "data-dir").unwrap_or(Path::new(Role::Server.data_dir()));
    Some((copy.to_owned(), data_dir.join("admin.kubeconfig")))
}

/// By which the processes, mounts and cgroups of agents and masters are known; `below` names what lies in [`DATA`].
pub(super) fn marks(scope: &Scope, below: &[PathBuf]) -> Marks {
    let root_cgroup = scope.daemons.iter().find_map(|daemon| daemon.settings.get("root-cgroup")?.as_str());
    let (programs, usual): (_, Vec<PathBuf>) = match scope.stays {
        // `xebec dev` has its agent's beside its master's.
        None => {
            let usual = below.iter().flat_map(|directory| [directory.clone(), directory.join("agent")]);
            ([PROGRAM, PACKAGED].map(PathBuf::from).to_vec(), usual.collect())
        }
        // What stays runs the same program. The other one has been stopped as a service.
        Some(_) => (Vec::new(), scope.daemons.iter().map(|daemon| daemon.role.data_dir().into()).collect()),
    };
    Marks {
        programs,
        data_dirs: usual.into_iter().chain(scope.named("data-dir").map(Path::to_owned)).collect(),
        root_cgroup: root_cgroup.unwrap_or("xebec").to_owned(),
    }
}

/// A setting that is a whole path.
pub(super) fn path<'a>(settings: &'a Settings, key: &str) -> Option<&'a Path> {
    settings.get(key).and_then(Value::as_str).map(Path::new).filter(|path| path.is_absolute())
}

fn kind(file: &Path, found: &[PathBuf], scope: &Scope) -> Option<Kind> {
    if services(scope).iter().any(|service| service == file) {
        return Some(Kind::Service);
    }
    let holds_only_ours =
        || found.iter().filter(|entry| entry.parent() == Some(file)).all(|entry| kind(entry, found, scope).is_some());
    let shared = match file.to_str().filter(|_| scope.stays.is_none()) {
        Some(PROGRAM | NOTIFY) => Some(Kind::Program),
        Some(DEV_DATA) if scope.daemons.len() == Role::ALL.len() => Some(Kind::Data),
        Some(DATA) if holds_only_ours() => Some(Kind::Data),
        Some(FOLDER) if holds_only_ours() => Some(Kind::Settings),
        _ => None,
    };
    let own = || scope.daemons.iter().find_map(|daemon| daemon.kind(file, found));
    shared.or_else(own)
}

impl Daemon {
    /// Of what belongs to it alone.
    fn kind(&self, file: &Path, found: &[PathBuf]) -> Option<Kind> {
        let is = |path: &str| file == Path::new(path);
        let names = |key: &str| path(&self.settings, key) == Some(file);
        let is_token = is(self.role.token()) || (names("token-file") && is(SHARED_TOKEN));
        if is(self.config) || is_token {
            return Some(Kind::Settings);
        }
        let is_record = path(&self.settings, "audit-log-path").is_some_and(|log| is_record(file, log));
        if is(self.role.data_dir()) || names(KUBECONFIG) || is_record {
            return Some(Kind::Data);
        }
        let directory = path(&self.settings, "data-dir").filter(|directory| file.parent() == Some(*directory))?;
        entry(file.strip_prefix(directory).ok()?, |name| found.contains(&directory.join(name)))
    }
}

/// Of what lies in a data directory that was given; `has` says what else does.
fn entry(file: &Path, has: impl Fn(&str) -> bool) -> Option<Kind> {
    let is_among = |names: &[&str]| names.iter().any(|name| file == Path::new(name));
    let is_there = |names: &[&str]| names.iter().any(|name| has(name));
    let (marks, others) = match (is_there(&MASTER), is_there(&AGENT)) {
        (true, _) => (is_among(&MASTER), is_among(&OF_MASTERS)),
        (false, true) => (is_among(&AGENT), is_among(OF_AGENTS) || is_among(&SAVED_FILES)),
        (false, false) => return None,
    };
    if marks { Some(Kind::Mark) } else { others.then_some(Kind::Data) }
}

/// What belongs to the services, of either system that starts them.
fn services(scope: &Scope) -> Vec<PathBuf> {
    let of = |role: Role| {
        let name = role.service();
        let files = [Init::Systemd, Init::OpenRc].map(|init| [init.link(role), init.service(role, PROGRAM).path]);
        let beside = [format!("/etc/logrotate.d/{name}"), format!("/var/log/{name}.log"), role.notify().to_owned()];
        let rotated = (1..=4).map(move |number| format!("/var/log/{name}.log.{number}"));
        files.into_iter().flatten().chain(beside).chain(rotated)
    };
    scope.daemons.iter().flat_map(|daemon| of(daemon.role)).map(PathBuf::from).collect()
}

/// The audit log, and those that were put aside under their time: `audit-2030-….log` beside `audit.log`.
fn is_record(file: &Path, log: &Path) -> bool {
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

    /// All of a machine whose master was told this, or what is left of it beside the role that stays.
    fn scope(settings: &Value, stays: Option<Role>) -> Scope {
        let settings = settings.as_object().expect("an object");
        let going = Role::ALL.into_iter().filter(|role| Some(*role) != stays);
        let daemon = |role: Role| Daemon { role, config: role.config(), settings: settings.clone() };
        Scope { daemons: going.map(daemon).collect(), stays }
    }

    fn check(settings: &Value, found: &[&str], keep_data: bool, expect: &[&str]) {
        check_scope(&scope(settings, None), found, keep_data, expect);
    }

    fn check_scope(scope: &Scope, found: &[&str], keep_data: bool, expect: &[&str]) {
        let found: Vec<PathBuf> = found.iter().map(PathBuf::from).collect();
        let looked_at = places(scope);
        for path in &found {
            assert!(path.parent().is_some_and(|parent| looked_at.iter().any(|place| place == parent)), "{path:?}");
        }
        let expect: Vec<PathBuf> = expect.iter().map(PathBuf::from).collect();
        assert_eq!(removals(&found, scope, keep_data), expect);
    }

    #[test]
    fn of_two_roles_one_goes_alone() {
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
            PROGRAM,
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
        assert!(marks.programs.is_empty(), "the master runs the same one");
    }

    #[test]
    fn where_services_tell_that_they_are_ready_nothing_is_left() {
        let found = ["/run/xebec-agent.notify", "/run/xebec-server.notify", NOTIFY];
        check(&json!({}), &found, true, &found);
        check_scope(&scope(&json!({}), Some(Role::Server)), &found, true, &found[..1]);
    }

    #[test]
    fn what_is_xebecs_goes_and_its_neighbours_stay() {
        let found = [
            "/etc/hosts",
            "/etc/xebec",
            SERVICE,
            "/etc/systemd/system/sshd.service",
            LINK,
            "/usr/local/bin/kubectl",
            PROGRAM,
            "/var/lib/dpkg",
            "/var/lib/xebec",
            "/var/lib/xebec-up",
        ];
        let expect = [LINK, SERVICE, PROGRAM, "/var/lib/xebec", "/etc/xebec"];
        check(&json!({}), &found, false, &expect);
        check(&json!({}), &found, true, &expect[..3]);
    }

    #[test]
    fn of_a_directory_that_was_given_only_what_xebec_made_goes() {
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
    fn a_kubeconfig_beside_the_settings_is_nobody_elses() {
        let check = |settings: Value, expect: Option<(&str, &str)>| {
            let found = kubeconfigs(settings.as_object().expect("an object"));
            assert_eq!(found, expect.map(|(copy, own)| (PathBuf::from(copy), PathBuf::from(own))));
        };
        check(json!({}), None);
        check(json!({"write-kubeconfig": "/etc/xebec/admin.kubeconfig"}), None);
        let copy = "/srv/clients/kubeconfig";
        check(json!({"write-kubeconfig": copy}), Some((copy, "/var/lib/xebec/server/admin.kubeconfig")));
        check(json!({"write-kubeconfig": copy, "data-dir": "/srv"}), Some((copy, "/srv/admin.kubeconfig")));
    }

    #[test]
    fn who_has_made_nothing_there_has_nothing_there() {
        let settings = json!({"data-dir": "/srv"});
        let check = |found: &[&str], expect: &[&str]| check(&settings, found, false, expect);
        check(&["/srv/images", "/srv/logs", "/srv/storage"], &[]);
        check(&["/srv/audit", "/srv/images", "/srv/pki"], &["/srv/images", "/srv/pki"]);
        check(&["/srv/containerd", "/srv/photos", "/srv/pods"], &["/srv/pods", "/srv/containerd"]);
        let saved = ["/srv/containerd", "/srv/kubelet", "/srv/notes.json", "/srv/wireguard.json"];
        check(&saved, &["/srv/kubelet", "/srv/wireguard.json", "/srv/containerd"]);
    }

    #[test]
    fn agents_are_known_by_all_data_directories() {
        let mut scope = scope(&json!({"data-dir": "/srv", "root-cgroup": "pods"}), None);
        scope.daemons.truncate(1);
        let marks = marks(&scope, &["/var/lib/xebec/dev".into()]);
        let expect = ["/var/lib/xebec/dev", "/var/lib/xebec/dev/agent", "/srv"].map(PathBuf::from);
        assert_eq!((marks.data_dirs, marks.root_cgroup.as_str()), (expect.to_vec(), "pods"));
    }

    #[test]
    fn what_an_operator_wrote_stays_and_is_named() {
        let theirs = [
            "/etc/conf.d/xebec-agent",
            "/etc/systemd/system/xebec-server.service.d",
            "/etc/xebec/my-token",
            "/etc/xebec/registries.yaml",
            "/var/lib/xebec/backups",
        ];
        let ours = [SERVICE, "/var/lib/xebec/dev", "/var/lib/xebec/server", "/etc/xebec/server.yaml"];
        let found = [&[FOLDER, DATA][..], &theirs, &ours].concat();
        let settings = json!({"token-file": "/etc/xebec/my-token"});
        check(&settings, &found, false, &ours);
        check(&settings, &found, true, &ours[..1]);
        let found: Vec<PathBuf> = found.iter().map(PathBuf::from).collect();
        assert_eq!(operator_files(&found, &scope(&settings, None)), theirs.map(PathBuf::from));
    }

    #[test]
    fn naming_one_role_spares_the_data_that_the_other_has_kept() {
        let mut master = scope(&json!({}), None);
        master.daemons.truncate(1);
        let found = [DATA, "/var/lib/xebec/agent", "/var/lib/xebec/dev", "/var/lib/xebec/server"];
        check_scope(&master, &found, false, &found[3..]);
    }
}
