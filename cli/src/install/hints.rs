//! Hints for errors caused by the local installation: a master that has never started, or a user who is not root.

use std::io::ErrorKind;
use std::path::Path;

use xebec_control_plane::server::ServerError;

use super::config::{is_installed, settings_file};
use super::root::InstallRoot;
use super::service::Role;
use super::settings::{Settings, data_dir, kubeconfig_copy};
use crate::kubeconfig::admin_copy::LAST_COPIED_KUBECONFIG;
use crate::kubeconfig::{ADMIN_KUBECONFIG_PATH, KubeconfigError};
use crate::settings::{SettingsError, read};

pub(crate) const NEVER_STARTED: &str = "the master installed on this machine has never started; check its log (`journalctl -u xebec-server`), \
     then run `xebec install server` to try again";

/// Returns a hint if the state of the installation explains this error.
pub(crate) fn hint(error: &anyhow::Error) -> Option<String> {
    hint_on(&InstallRoot::new(None), nix::unistd::geteuid().is_root(), error)
}

fn hint_on(root: &InstallRoot, is_root: bool, error: &anyhow::Error) -> Option<String> {
    let io =
        |cause: &(dyn std::error::Error + 'static)| cause.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
    let is_denied = !is_root && error.chain().any(|cause| io(cause) == Some(ErrorKind::PermissionDenied));
    match error.chain().find_map(|cause| cause.downcast_ref::<KubeconfigError>()) {
        Some(KubeconfigError::Read { path, .. }) if is_denied && path == Path::new(ADMIN_KUBECONFIG_PATH) => {
            Some(format!(
                "the file contains the administrator's key, so only root can read it. Use sudo, or make your own \
             copy:\n  mkdir -p ~/.kube && sudo install -b -m 600 -o \"$USER\" {ADMIN_KUBECONFIG_PATH} \
             ~/.kube/config\n\
             `sudo xebec install server --write-kubeconfig-mode 0644` lets every user of this machine read it"
            ))
        }
        Some(KubeconfigError::NotFound { .. }) if is_installed(root, Role::Server) => {
            let settings: Settings = read(&root.at(settings_file(root, Role::Server))).ok()?;
            (!has_started(root, &settings)).then(|| NEVER_STARTED.to_owned())
        }
        Some(_) => None,
        None => {
            let is_daemon_error = error.chain().any(|cause| cause.is::<ServerError>() || cause.is::<SettingsError>());
            (is_denied && is_daemon_error)
                .then(|| "the daemons' settings and data directories belong to root; use sudo".to_owned())
        }
    }
}

/// Whether the master with these settings has ever been ready. It copies its kubeconfig only then.
pub(crate) fn has_started(root: &InstallRoot, settings: &Settings) -> bool {
    let record = format!("{}/{LAST_COPIED_KUBECONFIG}", data_dir(settings, Role::Server));
    root.has(&record) || kubeconfig_copy(settings).is_none_or(|copy| root.has(copy))
}

#[cfg(test)]
mod tests {
    use super::super::InitSystem;
    use super::*;

    #[test]
    fn master_that_never_started_is_named_as_the_cause() {
        let machine = tempfile::tempdir().unwrap();
        let root = InstallRoot::new(Some(machine.path()));
        let hint = || hint_on(&root, true, &KubeconfigError::NotFound { looked_for: Vec::new() }.into());
        assert_eq!(hint(), None, "no master is installed");
        for path in ["/usr/lib/systemd/systemd", &InitSystem::Systemd.link(Role::Server), Role::Server.config()] {
            root.write(path, &format!("write-kubeconfig: {ADMIN_KUBECONFIG_PATH}"), 0o600).unwrap();
        }
        assert_eq!(hint().as_deref(), Some(NEVER_STARTED));
        root.write("/var/lib/xebec/server/copied.kubeconfig", "", 0o600).unwrap();
        assert_eq!(hint(), None);
    }

    #[test]
    fn non_root_user_gets_a_hint_for_copying_the_kubeconfig() {
        let denied =
            |path: &str| KubeconfigError::Read { path: path.into(), source: ErrorKind::PermissionDenied.into() };
        let hint = |path| hint_on(&InstallRoot::new(None), false, &denied(path).into());
        assert!(
            hint(ADMIN_KUBECONFIG_PATH)
                .is_some_and(|hint| hint.contains("~/.kube/config") && hint.contains("--write-kubeconfig-mode"))
        );
        assert_eq!(hint("/srv/other/config"), None);
    }
}
