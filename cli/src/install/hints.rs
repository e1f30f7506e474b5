//! Hints for errors whose cause is how this machine is installed: a master that has never started, or a user who is not root.

use std::io::ErrorKind;
use std::path::Path;

use xebec_control_plane::server::ServerError;

use super::config::{is_installed, settings_file};
use super::root::Root;
use super::service::Role;
use super::settings::{Settings, data_dir, kubeconfig_copy};
use crate::daemon::admin::COPIED;
use crate::kubeconfig::{ADMIN, KubeconfigError};
use crate::settings::{SettingsError, read};

pub(super) const NEVER_STARTED: &str = "the master that is installed on this machine has never started; its log says why \
                                        (`journalctl -u xebec-server`), and `xebec install server` tries again";

/// What to do about this error, if the installation explains it.
pub(crate) fn hint(error: &anyhow::Error) -> Option<String> {
    hint_on(&Root::new(None), nix::unistd::geteuid().is_root(), error)
}

fn hint_on(root: &Root, is_root: bool, error: &anyhow::Error) -> Option<String> {
    let io =
        |cause: &(dyn std::error::Error + 'static)| cause.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
    let is_denied = !is_root && error.chain().any(|cause| io(cause) == Some(ErrorKind::PermissionDenied));
    match error.chain().find_map(|cause| cause.downcast_ref::<KubeconfigError>()) {
        Some(KubeconfigError::Read { path, .. }) if is_denied && path == Path::new(ADMIN) => Some(format!(
            "it holds the administrator's key, so only root may read it. Use sudo, or make a copy of your own:\n  \
             mkdir -p ~/.kube && sudo install -b -m 600 -o \"$USER\" {ADMIN} ~/.kube/config\n\
             `sudo xebec install server --write-kubeconfig-mode 0644` lets every user of this machine read it"
        )),
        Some(KubeconfigError::NotFound { .. }) if is_installed(root, Role::Server) => {
            let settings: Settings = read(&root.at(settings_file(root, Role::Server))).ok()?;
            (!has_started(root, &settings)).then(|| NEVER_STARTED.to_owned())
        }
        Some(_) => None,
        None => {
            let is_daemons = error.chain().any(|cause| cause.is::<ServerError>() || cause.is::<SettingsError>());
            (is_denied && is_daemons)
                .then(|| "the daemons' settings and data directories belong to root; use sudo".to_owned())
        }
    }
}

/// Whether the master with these settings has ever been ready: only then does it copy its kubeconfig.
pub(super) fn has_started(root: &Root, settings: &Settings) -> bool {
    let record = format!("{}/{COPIED}", data_dir(settings, Role::Server));
    root.has(&record) || kubeconfig_copy(settings).is_none_or(|copy| root.has(copy))
}

#[cfg(test)]
mod tests {
    use super::super::Init;
    use super::*;

    #[test]
    fn a_master_that_never_started_is_named_as_the_cause() {
        let machine = tempfile::tempdir().unwrap();
        let root = Root::new(Some(machine.path()));
        let hint = || hint_on(&root, true, &KubeconfigError::NotFound { looked_for: Vec::new() }.into());
        assert_eq!(hint(), None, "no master is installed");
        for path in ["/usr/lib/systemd/systemd", &Init::Systemd.link(Role::Server), Role::Server.config()] {
            root.write(path, &format!("write-kubeconfig: {ADMIN}"), 0o600).unwrap();
        }
        assert_eq!(hint().as_deref(), Some(NEVER_STARTED));
        root.write("/var/lib/xebec/server/copied.kubeconfig", "", 0o600).unwrap();
        assert_eq!(hint(), None);
    }

    #[test]
    fn a_user_who_is_not_root_is_told_how_to_get_a_kubeconfig() {
        let denied =
            |path: &str| KubeconfigError::Read { path: path.into(), source: ErrorKind::PermissionDenied.into() };
        let hint = |path| hint_on(&Root::new(None), false, &denied(path).into());
        assert!(
            hint(ADMIN).is_some_and(|hint| hint.contains("~/.kube/config") && hint.contains("--write-kubeconfig-mode"))
        );
        assert_eq!(hint("/srv/other/config"), None);
    }
}
