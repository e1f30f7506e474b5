//! Plans the file changes of an installation from the machine's current state.

use crate::install::root::{INSTALLED_BINARY, PACKAGED_BINARY};
use crate::install::service::{InitSystem, Role};
use crate::install::settings::{Settings, kubeconfig_copy, take_token, text};

/// Location of the running binary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BinaryLocation {
    /// Where `xebec install` puts it.
    Installed,
    /// Where a package installed it. A copy would go stale when the package is upgraded.
    Packaged,
    /// Any other path.
    Elsewhere,
}

#[derive(Clone, Debug)]
pub(crate) struct CurrentState {
    pub(crate) binary: BinaryLocation,
    /// Whether the package's systemd units exist.
    pub(crate) has_packaged_units: bool,
    /// Root's default kubeconfig path, if no other kubeconfig is there and it can be linked to the master's.
    pub(crate) default_kubeconfig: Option<String>,
    /// Path of the role's config file.
    pub(crate) config: &'static str,
    /// The installed settings.
    pub(crate) settings: Settings,
}

/// A file change. Paths are as seen on the target machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum InstallStep {
    /// Copies the running binary.
    Copy {
        to: String,
    },
    Write {
        path: String,
        text: String,
        mode: u32,
    },
    Link {
        path: String,
        to: String,
    },
}

/// Returns the steps that install a service with these settings. The link that enables the service comes last, so that
/// only a complete installation starts at boot.
pub(crate) fn steps(init: InitSystem, role: Role, mut settings: Settings, found: &CurrentState) -> Vec<InstallStep> {
    let write = |path: &str, text, mode| InstallStep::Write { path: path.to_owned(), text, mode };
    let mut steps = Vec::new();
    if found.binary == BinaryLocation::Elsewhere {
        steps.push(InstallStep::Copy { to: INSTALLED_BINARY.to_owned() });
    }
    if let Some(token) = take_token(&mut settings, role) {
        steps.push(write(role.token(), token + "\n", 0o600));
    }
    // Do not rewrite an unchanged file, to preserve the user's comments.
    if settings.is_empty() || settings != found.settings {
        steps.push(write(found.config, text(&settings, role), 0o600));
    }
    let default_kubeconfig =
        found.default_kubeconfig.clone().zip(kubeconfig_copy(&settings)).filter(|(path, to)| path != to);
    steps.extend(default_kubeconfig.map(|(path, to)| InstallStep::Link { path, to: to.to_owned() }));
    let binary = if found.binary == BinaryLocation::Packaged { PACKAGED_BINARY } else { INSTALLED_BINARY };
    let service = init.service(role, binary);
    match init.packaged(role, binary).filter(|_| found.has_packaged_units) {
        Some(unit) => steps.push(InstallStep::Link { path: service.link, to: unit }),
        None => {
            steps.push(write(&service.path, service.text, service.mode));
            steps.extend(init.logrotate_config(role).map(|(path, text)| write(&path, text, 0o644)));
            steps.push(InstallStep::Link { path: service.link, to: service.path });
        }
    }
    steps
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn current_state(binary: BinaryLocation, settings: &Settings) -> CurrentState {
        let (has_packaged_units, config) = (binary == BinaryLocation::Packaged, Role::Agent.config());
        CurrentState { binary, has_packaged_units, default_kubeconfig: None, config, settings: settings.clone() }
    }

    fn settings(value: &serde_json::Value) -> Settings {
        value.as_object().unwrap().clone()
    }

    /// Asserts the steps, formatted as `copy path`, `mode path` or `path -> target`.
    fn check(init: InitSystem, role: Role, wanted: &Settings, found: &CurrentState, expect: &[&str]) {
        let line = |step: InstallStep| match step {
            InstallStep::Copy { to } => format!("copy {to}"),
            InstallStep::Write { path, mode, .. } => format!("{mode:o} {path}"),
            InstallStep::Link { path, to } => format!("{path} -> {to}"),
        };
        let steps: Vec<String> = steps(init, role, wanted.clone(), found).into_iter().map(line).collect();
        assert_eq!(steps, expect);
    }

    #[test]
    fn fresh_machine_gets_all_files_and_a_separate_token_file() {
        let wanted = settings(&json!({"server": "https://m1:6443", "token": "XB1"}));
        let expect = [
            "copy /usr/local/bin/xebec",
            "600 /etc/xebec/agent.token",
            "600 /etc/xebec/agent.yaml",
            "644 /etc/systemd/system/xebec-agent.service",
            "/etc/systemd/system/multi-user.target.wants/xebec-agent.service -> /etc/systemd/system/xebec-agent.service",
        ];
        check(
            InitSystem::Systemd,
            Role::Agent,
            &wanted,
            &current_state(BinaryLocation::Elsewhere, &Settings::new()),
            &expect,
        );
    }

    #[test]
    fn installed_binary_and_unchanged_config_are_not_rewritten() {
        let same = settings(&json!({"name": "m1"}));
        let expect = [
            "755 /etc/init.d/xebec-server",
            "644 /etc/logrotate.d/xebec-server",
            "/etc/runlevels/default/xebec-server -> /etc/init.d/xebec-server",
        ];
        check(InitSystem::OpenRc, Role::Server, &same, &current_state(BinaryLocation::Installed, &same), &expect);
    }

    #[test]
    fn default_kubeconfig_of_root_is_linked_to_the_master() {
        let check = |default_kubeconfig: Option<&str>, expect: bool| {
            let to = "/etc/xebec/admin.kubeconfig";
            let wanted = settings(&json!({"write-kubeconfig": to}));
            let found = CurrentState {
                default_kubeconfig: default_kubeconfig.map(str::to_owned),
                ..current_state(BinaryLocation::Installed, &wanted)
            };
            let links_to_master =
                |step: &InstallStep| matches!(step, InstallStep::Link { to: target, .. } if target == to);
            let steps = steps(InitSystem::Systemd, Role::Server, wanted, &found);
            assert_eq!(steps.iter().any(links_to_master), expect, "{default_kubeconfig:?}");
        };
        check(Some("/srv/.kube/config"), true);
        check(Some("/etc/xebec/admin.kubeconfig"), false);
        check(None, false);
    }

    #[test]
    fn packaged_binary_and_unit_are_used_in_place() {
        let same = settings(&json!({"name": "m1"}));
        let expect = [
            "/etc/systemd/system/multi-user.target.wants/xebec-server.service -> /usr/lib/systemd/system/xebec-server.service",
        ];
        check(InitSystem::Systemd, Role::Server, &same, &current_state(BinaryLocation::Packaged, &same), &expect);
    }
}
