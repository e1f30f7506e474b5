//! Which file holds the settings of a daemon that is a service.
//!
//! Each role has its own, so that one machine can be master and worker. Where there is one from before that, [`SHARED`], it stays good.

use std::path::{Path, PathBuf};

use super::root::Root;
use super::service::{Init, Role};

/// The settings of a machine that had one role, whichever it was.
pub(super) const SHARED: &str = "/etc/xebec/config.yaml";
/// The token that such a machine joined with.
pub(crate) const SHARED_TOKEN: &str = "/etc/xebec/token";

/// The file of this role, be it still to be written.
pub(crate) fn settings_file(root: &Root, role: Role) -> &'static str {
    let has_own = |role: Role| root.has(role.config());
    let is_of_the_other = || !has_own(role.other()) && is_installed(root, role.other());
    if has_own(role) || !root.has(SHARED) || is_of_the_other() { role.config() } else { SHARED }
}

/// What a service reads whose unit names this file: units that a package renews name those of today.
pub(crate) fn file_of_unit(root: &Root, named: &Path) -> PathBuf {
    let role = Role::ALL.into_iter().find(|role| named == Path::new(role.config()));
    let is_older = role.is_some_and(|role| !root.has(role.config())) && root.has(SHARED);
    if is_older { root.at(SHARED) } else { named.to_owned() }
}

/// Whether the machine has the service of this role.
pub(crate) fn is_installed(root: &Root, role: Role) -> bool {
    let has = |init: Init| root.has(&init.link(role)) || root.has(&init.service(role, super::PROGRAM).path);
    Init::of(root).is_some_and(has)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A machine with systemd and these files, and where the settings of a master and of a worker are there.
    fn check(files: &[&str], expect: [&str; 2]) {
        let machine = tempfile::tempdir().expect("a temporary directory");
        let root = Root::new(Some(machine.path()));
        let all = files.iter().chain(&["/usr/lib/systemd/systemd"]);
        all.for_each(|path| root.write(path, "", 0o600).expect("there is room"));
        assert_eq!(Role::ALL.map(|role| settings_file(&root, role)), expect, "{files:?}");
    }

    #[test]
    fn each_role_has_a_file_and_older_installations_keep_theirs() {
        let (server, agent) = ("/etc/xebec/server.yaml", "/etc/xebec/agent.yaml");
        let [master, worker] = Role::ALL.map(|role| Init::Systemd.link(role));
        check(&[], [server, agent]);
        check(&[server, agent, &master, &worker], [server, agent]);
        check(&[SHARED, &master], [SHARED, agent]);
        check(&[SHARED, &worker], [server, SHARED]);
        check(&[SHARED, agent, &master, &worker], [SHARED, agent]);
        check(&[SHARED, server, &master], [server, SHARED]);
    }

    #[test]
    fn a_renewed_unit_finds_older_settings() {
        let machine = tempfile::tempdir().expect("a temporary directory");
        let root = Root::new(Some(machine.path()));
        let found = |named: &str| file_of_unit(&root, Path::new(named));
        assert_eq!(found("/etc/xebec/server.yaml"), Path::new("/etc/xebec/server.yaml"), "its error names that");
        root.write(SHARED, "", 0o600).expect("there is room");
        assert_eq!(found("/etc/xebec/server.yaml"), root.at(SHARED));
        assert_eq!(found("/srv/server.yaml"), Path::new("/srv/server.yaml"));
        root.write("/etc/xebec/server.yaml", "", 0o600).expect("there is room");
        assert_eq!(found("/etc/xebec/server.yaml"), Path::new("/etc/xebec/server.yaml"));
    }
}
