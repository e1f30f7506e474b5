//! Service definitions: the systemd unit or OpenRC script of a daemon, and the link that starts it at boot.

use super::root::{INSTALLED_BINARY, InstallRoot, PACKAGED_BINARY};
use crate::args::RoleName;

/// The role of a machine in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// `xebec server`
    Server,
    /// `xebec agent`
    Agent,
}

impl From<RoleName> for Role {
    fn from(name: RoleName) -> Role {
        match name {
            RoleName::Server => Role::Server,
            RoleName::Agent => Role::Agent,
        }
    }
}

impl Role {
    pub(crate) const ALL: [Role; 2] = [Role::Server, Role::Agent];

    /// Returns the subcommand of this role.
    pub(crate) fn subcommand(self) -> &'static str {
        match self {
            Role::Server => "server",
            Role::Agent => "agent",
        }
    }

    /// Returns the service name.
    pub(crate) fn service(self) -> &'static str {
        match self {
            Role::Server => "xebec-server",
            Role::Agent => "xebec-agent",
        }
    }

    pub(crate) fn other(self) -> Role {
        match self {
            Role::Server => Role::Agent,
            Role::Agent => Role::Server,
        }
    }

    /// Returns the path of the config file.
    pub(crate) fn config(self) -> &'static str {
        match self {
            Role::Server => "/etc/xebec/server.yaml",
            Role::Agent => "/etc/xebec/agent.yaml",
        }
    }

    /// Returns the path of the join token file.
    pub(crate) fn token(self) -> &'static str {
        match self {
            Role::Server => "/etc/xebec/server.token",
            Role::Agent => "/etc/xebec/agent.token",
        }
    }

    /// Returns the readiness socket of the OpenRC service. Each role has its own, because the other service may restart
    /// at the same time.
    pub(crate) fn notify_socket(self) -> &'static str {
        match self {
            Role::Server => "/run/xebec-server.notify",
            Role::Agent => "/run/xebec-agent.notify",
        }
    }

    /// Returns the default data directory.
    pub(crate) const fn data_dir(self) -> &'static str {
        match self {
            Role::Server => "/var/lib/xebec/server",
            Role::Agent => "/var/lib/xebec/agent",
        }
    }
}

/// The service manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InitSystem {
    Systemd,
    OpenRc,
}

/// The files of one service. Paths are as seen on the target machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Service {
    /// The unit file or init script.
    pub(crate) path: String,
    pub(crate) text: String,
    pub(crate) mode: u32,
    /// The link to `path` that starts the service at boot.
    pub(crate) link: String,
}

impl InitSystem {
    /// Detects the service manager. If both are installed, systemd wins: OpenRC's tools get installed next to systemd,
    /// but not the reverse.
    pub(crate) fn detect(root: &InstallRoot) -> Option<InitSystem> {
        let systemd = ["/usr/lib/systemd/systemd", "/lib/systemd/systemd"].iter().any(|path| root.has(path));
        let openrc = ["/sbin/openrc-run", "/usr/sbin/openrc-run"].iter().any(|path| root.has(path));
        if systemd { Some(InitSystem::Systemd) } else { openrc.then_some(InitSystem::OpenRc) }
    }

    /// Whether the service manager is running, not just installed.
    pub(crate) fn is_running(self, root: &InstallRoot) -> bool {
        root.has(match self {
            InitSystem::Systemd => "/run/systemd/system",
            InitSystem::OpenRc => "/run/openrc/softlevel",
        })
    }

    /// Returns the files of a service that runs `binary`.
    pub(crate) fn service(self, role: Role, binary: &str) -> Service {
        let name = role.service();
        let text = match (self, role) {
            (InitSystem::Systemd, Role::Server) => include_str!("files/xebec-server.service"),
            (InitSystem::Systemd, Role::Agent) => include_str!("files/xebec-agent.service"),
            (InitSystem::OpenRc, Role::Server) => include_str!("files/xebec-server.openrc"),
            (InitSystem::OpenRc, Role::Agent) => include_str!("files/xebec-agent.openrc"),
        };
        let (path, mode) = match self {
            InitSystem::Systemd => (format!("/etc/systemd/system/{name}.service"), 0o644),
            InitSystem::OpenRc => (format!("/etc/init.d/{name}"), 0o755),
        };
        Service { path, text: text.replace(INSTALLED_BINARY, binary), mode, link: self.link(role) }
    }

    /// Returns the path and content of a logrotate file for the service's log, unless the journal handles it.
    pub(crate) fn logrotate_config(self, role: Role) -> Option<(String, String)> {
        let name = role.service();
        let text = || include_str!("files/logrotate").replace("SERVICE", name);
        (self == InitSystem::OpenRc).then(|| (format!("/etc/logrotate.d/{name}"), text()))
    }

    /// Returns the path of the link that starts the service at boot.
    pub(crate) fn link(self, role: Role) -> String {
        match self {
            InitSystem::Systemd => format!("/etc/systemd/system/multi-user.target.wants/{}.service", role.service()),
            InitSystem::OpenRc => format!("/etc/runlevels/default/{}", role.service()),
        }
    }

    /// Returns the path of the package's unit, if `binary` is the packaged binary.
    pub(crate) fn packaged(self, role: Role, binary: &str) -> Option<String> {
        let is_packaged = self == InitSystem::Systemd && binary == PACKAGED_BINARY;
        is_packaged.then(|| format!("/usr/lib/systemd/system/{}.service", role.service()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_runs_the_installed_binary() {
        for (init, role) in
            [InitSystem::Systemd, InitSystem::OpenRc].into_iter().flat_map(|init| Role::ALL.map(|role| (init, role)))
        {
            let text = init.service(role, "/opt/xebec").text;
            assert!(text.contains("/opt/xebec") && !text.contains(INSTALLED_BINARY), "{text}");
            assert!(text.contains(&format!("{} --config {}", role.subcommand(), role.config())), "{text}");
        }
    }

    #[test]
    fn each_openrc_service_has_its_own_notify_socket() {
        for role in Role::ALL {
            let text = InitSystem::OpenRc.service(role, INSTALLED_BINARY).text;
            let line = format!("export NOTIFY_SOCKET={}", role.notify_socket());
            assert!(text.lines().any(|actual| actual == line), "{text}");
        }
        assert_ne!(Role::Server.notify_socket(), Role::Agent.notify_socket());
    }

    #[test]
    fn pods_outlive_their_agent() {
        let unit = InitSystem::Systemd.service(Role::Agent, INSTALLED_BINARY).text;
        assert!(unit.lines().any(|line| line == "KillMode=process"));
    }

    #[test]
    fn units_have_their_own_identifier_and_the_agent_stops_before_what_pods_need() {
        let after = |role: Role| {
            let unit = InitSystem::Systemd.service(role, INSTALLED_BINARY).text;
            assert!(unit.contains(&format!("\nSyslogIdentifier={}\n", role.service())), "{unit}");
            unit.lines().filter_map(|line| line.strip_prefix("After=")).collect::<Vec<_>>().join(" ")
        };
        assert!(after(Role::Server).contains("time-sync.target"));
        for unit in [
            "time-sync.target",
            "network.target",
            "xebec-server.service",
            "containerd.service",
            "remote-fs.target",
            "open-iscsi.service",
            "iscsid.service",
        ] {
            assert!(after(Role::Agent).split(' ').any(|other| other == unit), "{unit}");
        }
    }
}
