//! Locates the config file of an installed service.
//!
//! Each role has its own file, so that one machine can be both master and worker. The single file of older
//! installations, [`LEGACY_CONFIG`], is still supported.

use std::path::{Path, PathBuf};

use super::root::InstallRoot;
use super::service::{InitSystem, Role};

/// Config file of older installations, which had only one role.
pub(crate) const LEGACY_CONFIG: &str = "/etc/xebec/config.yaml";
/// Join token file of older installations.
pub(crate) const LEGACY_TOKEN: &str = "/etc/xebec/token";

/// Returns the config file of this role, which may not exist yet.
pub(crate) fn settings_file(root: &InstallRoot, role: Role) -> &'static str {
    let has_own = |role: Role| root.has(role.config());
    let belongs_to_other_role = || !has_own(role.other()) && is_installed(root, role.other());
    if has_own(role) || !root.has(LEGACY_CONFIG) || belongs_to_other_role() { role.config() } else { LEGACY_CONFIG }
}

/// Returns the file that a service reads when its unit names `named`. Upgraded package units name the per-role files,
/// which an older installation lacks.
pub(crate) fn file_of_unit(root: &InstallRoot, named: &Path) -> PathBuf {
    let role = Role::ALL.into_iter().find(|role| named == Path::new(role.config()));
    let is_legacy = role.is_some_and(|role| !root.has(role.config())) && root.has(LEGACY_CONFIG);
    if is_legacy { root.at(LEGACY_CONFIG) } else { named.to_owned() }
}

/// Whether the service of this role is installed.
pub(crate) fn is_installed(root: &InstallRoot, role: Role) -> bool {
    let has =
        |init: InitSystem| root.has(&init.link(role)) || root.has(&init.service(role, super::INSTALLED_BINARY).path);
    InitSystem::detect(root).is_some_and(has)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Asserts the config files of master and worker on a systemd machine with these files.
    fn check(files: &[&str], expect: [&str; 2]) {
        let machine = tempfile::tempdir().expect("a temporary directory");
        let root = InstallRoot::new(Some(machine.path()));
        let all_files = files.iter().chain(&["/usr/lib/systemd/systemd"]);
        all_files.for_each(|path| root.write(path, "", 0o600).expect("the file is written"));
        assert_eq!(Role::ALL.map(|role| settings_file(&root, role)), expect, "{files:?}");
    }

    #[test]
    fn each_role_has_a_file_and_older_installations_keep_theirs() {
        let (server, agent) = ("/etc/xebec/server.yaml", "/etc/xebec/agent.yaml");
        let [master, worker] = Role::ALL.map(|role| InitSystem::Systemd.link(role));
        check(&[], [server, agent]);
        check(&[server, agent, &master, &worker], [server, agent]);
        check(&[LEGACY_CONFIG, &master], [LEGACY_CONFIG, agent]);
        check(&[LEGACY_CONFIG, &worker], [server, LEGACY_CONFIG]);
        check(&[LEGACY_CONFIG, agent, &master, &worker], [LEGACY_CONFIG, agent]);
        check(&[LEGACY_CONFIG, server, &master], [server, LEGACY_CONFIG]);
    }

    #[test]
    fn upgraded_unit_falls_back_to_legacy_config() {
        let machine = tempfile::tempdir().expect("a temporary directory");
        let root = InstallRoot::new(Some(machine.path()));
        let found = |named: &str| file_of_unit(&root, Path::new(named));
        assert_eq!(
            found("/etc/xebec/server.yaml"),
            Path::new("/etc/xebec/server.yaml"),
            "the error should name the missing file"
        );
        root.write(LEGACY_CONFIG, "", 0o600).expect("the file is written");
        assert_eq!(found("/etc/xebec/server.yaml"), root.at(LEGACY_CONFIG));
        assert_eq!(found("/srv/server.yaml"), Path::new("/srv/server.yaml"));
        root.write("/etc/xebec/server.yaml", "", 0o600).expect("the file is written");
        assert_eq!(found("/etc/xebec/server.yaml"), Path::new("/etc/xebec/server.yaml"));
    }
}
