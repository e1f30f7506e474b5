//! What makes a daemon a service: a unit of systemd or a script of OpenRC, and the link by which it starts with the machine.

use super::root::{PACKAGED, PROGRAM, Root};
use crate::args::RoleName;
use crate::daemon;

/// What a machine is to its cluster.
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

    /// As it is typed.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Role::Server => "server",
            Role::Agent => "agent",
        }
    }

    /// The service's name.
    pub(crate) fn service(self) -> &'static str {
        match self {
            Role::Server => "xebec-server",
            Role::Agent => "xebec-agent",
        }
    }

    /// A machine may be both.
    pub(crate) fn other(self) -> Role {
        match self {
            Role::Server => Role::Agent,
            Role::Agent => Role::Server,
        }
    }

    /// Its daemon's settings.
    pub(crate) fn config(self) -> &'static str {
        match self {
            Role::Server => "/etc/xebec/server.yaml",
            Role::Agent => "/etc/xebec/agent.yaml",
        }
    }

    /// The token that it joins with.
    pub(crate) fn token(self) -> &'static str {
        match self {
            Role::Server => "/etc/xebec/server.token",
            Role::Agent => "/etc/xebec/agent.token",
        }
    }

    /// Where its service of OpenRC tells that it is ready. Each has its own: the other may start again meanwhile.
    pub(crate) fn notify(self) -> &'static str {
        match self {
            Role::Server => "/run/xebec-server.notify",
            Role::Agent => "/run/xebec-agent.notify",
        }
    }

    /// Where its daemon keeps its data unless it is told otherwise.
    pub(crate) fn data_dir(self) -> &'static str {
        match self {
            Role::Server => daemon::server::DATA_DIR,
            Role::Agent => daemon::agent::DATA_DIR,
        }
    }
}

/// Who starts services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Init {
    Systemd,
    OpenRc,
}

/// The files of one service, by their paths on the machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Service {
    /// What says how it is run.
    pub(crate) path: String,
    pub(crate) text: String,
    pub(crate) mode: u32,
    /// What starts it with the machine: a link to that.
    pub(crate) link: String,
}

impl Init {
    /// What the machine has. Where both lie, systemd counts: OpenRC's tools are installed beside it, not the other way round.
    pub(crate) fn of(root: &Root) -> Option<Init> {
        let systemd = ["/usr/lib/systemd/systemd", "/lib/systemd/systemd"].iter().any(|path| root.has(path));
        let openrc = ["/sbin/openrc-run", "/usr/sbin/openrc-run"].iter().any(|path| root.has(path));
        if systemd { Some(Init::Systemd) } else { openrc.then_some(Init::OpenRc) }
    }

    /// Whether it is at work, and not only there.
    pub(crate) fn runs(self, root: &Root) -> bool {
        root.has(match self {
            Init::Systemd => "/run/systemd/system",
            Init::OpenRc => "/run/openrc/softlevel",
        })
    }

    /// A service that runs `program`.
    pub(crate) fn service(self, role: Role, program: &str) -> Service {
        let name = role.service();
        let text = match (self, role) {
            (Init::Systemd, Role::Server) => include_str!("files/xebec-server.service"),
            (Init::Systemd, Role::Agent) => include_str!("files/xebec-agent.service"),
            (Init::OpenRc, Role::Server) => include_str!("files/xebec-server.openrc"),
            (Init::OpenRc, Role::Agent) => include_str!("files/xebec-agent.openrc"),
        };
        let (path, mode) = match self {
            Init::Systemd => (format!("/etc/systemd/system/{name}.service"), 0o644),
            Init::OpenRc => (format!("/etc/init.d/{name}"), 0o755),
        };
        Service { path, text: text.replace(PROGRAM, program), mode, link: self.link(role) }
    }

    /// Keeps the log of a service short, where no journal does: a file for logrotate, and its text.
    pub(crate) fn rotation(self, role: Role) -> Option<(String, String)> {
        let name = role.service();
        let text = || include_str!("files/logrotate").replace("SERVICE", name);
        (self == Init::OpenRc).then(|| (format!("/etc/logrotate.d/{name}"), text()))
    }

    /// Where the link lies by which it starts with the machine.
    pub(crate) fn link(self, role: Role) -> String {
        match self {
            Init::Systemd => format!("/etc/systemd/system/multi-user.target.wants/{}.service", role.service()),
            Init::OpenRc => format!("/etc/runlevels/default/{}", role.service()),
        }
    }

    /// The unit that a package brings, which runs the packaged program.
    pub(crate) fn packaged(self, role: Role, program: &str) -> Option<String> {
        let is_packaged = self == Init::Systemd && program == PACKAGED;
        is_packaged.then(|| format!("/usr/lib/systemd/system/{}.service", role.service()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_runs_the_program_that_is_installed() {
        for (init, role) in
            [Init::Systemd, Init::OpenRc].into_iter().flat_map(|init| Role::ALL.map(|role| (init, role)))
        {
            let text = init.service(role, "/opt/xebec").text;
            assert!(text.contains("/opt/xebec") && !text.contains(PROGRAM), "{text}");
            assert!(text.contains(&format!("{} --config {}", role.word(), role.config())), "{text}");
        }
    }

    #[test]
    fn each_service_of_openrc_tells_at_its_own_place() {
        for role in Role::ALL {
            let text = Init::OpenRc.service(role, PROGRAM).text;
            let line = format!("export NOTIFY_SOCKET={}", role.notify());
            assert!(text.lines().any(|one| one == line), "{text}");
        }
        assert_ne!(Role::Server.notify(), Role::Agent.notify());
    }

    #[test]
    fn pods_outlive_their_agent() {
        let unit = Init::Systemd.service(Role::Agent, PROGRAM).text;
        assert!(unit.lines().any(|line| line == "KillMode=process"));
    }

    #[test]
    fn units_have_their_own_identifier_and_the_agent_stops_before_what_pods_need() {
        let after = |role: Role| {
            let unit = Init::Systemd.service(role, PROGRAM).text;
            assert!(unit.contains(&format!("\nSyslogIdentifier={}\n", role.service())), "{unit}");
            unit.lines().filter_map(|line| line.strip_prefix("After=")).collect::<Vec<_>>().join(" ")
        };
        assert!(after(Role::Server).contains("time-sync.target"));
        for unit in ["time-sync.target", "network.target", "xebec-server.service", "containerd.service"] {
            assert!(after(Role::Agent).split(' ').any(|other| other == unit), "{unit}");
        }
    }
}
