//! Identifies Xebec's processes and decides which to signal next.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::resources::QosClass;

/// The long-running subcommands.
const DAEMONS: [&str; 3] = ["server", "agent", "dev"];
/// The flags that identify containerd, its shims and the standby processes, with their paths in an agent's data
/// directory.
const RUNTIME: [(&str, &str); 4] = [
    ("--config", "containerd/config.toml"),
    ("-address", "containerd/c.sock"),
    ("--socket", "dns/standby.sock"),
    ("--includepath", "nft"),
];

/// A process on the machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Process {
    pub pid: i32,
    /// The path of its executable.
    pub program: PathBuf,
    /// Its command line, starting with its own name.
    pub command: Vec<String>,
    /// Its absolute cgroup paths, one per hierarchy.
    pub cgroups: Vec<String>,
    /// Whether it sees the host's file system. Unrelated containers do not, so their paths are meaningless here.
    pub shares_files: bool,
}

/// The paths that identify this Xebec installation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Installation {
    /// The paths of the Xebec binary.
    pub programs: Vec<PathBuf>,
    /// The data directories of its masters and agents.
    pub data_dirs: Vec<PathBuf>,
    /// The parent cgroup of all pods.
    pub root_cgroup: String,
}

/// A signal to send to a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signal {
    /// SIGTERM.
    Terminate,
    /// SIGKILL.
    Kill,
}

/// The role of a process. All processes of one role exit before those of the next are signalled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ProcessRole {
    /// A master or an agent. A running agent would restart whatever exits.
    Daemon,
    /// A process in a pod's container.
    Pod,
    /// containerd, its shims, the DNS standby and the owner of the standby tables, which pods need until they have
    /// exited.
    Runtime,
}

impl ProcessRole {
    /// Returns the grace period. It is zero for the runtime, because shims ignore SIGTERM.
    fn grace(self) -> Duration {
        match self {
            ProcessRole::Daemon => Duration::from_secs(30),
            ProcessRole::Pod => Duration::from_secs(10),
            ProcessRole::Runtime => Duration::ZERO,
        }
    }
}

/// Returns the signals that are due, or `None` if no Xebec process is left. `terminated_for` holds the time since each
/// process was sent SIGTERM.
pub fn signals(
    found: &[Process],
    installation: &Installation,
    terminated_for: &BTreeMap<i32, Duration>,
) -> Option<Vec<(i32, Signal)>> {
    let xebec_processes = found.iter().filter_map(|process| Some((role(process, installation)?, process.pid)));
    let xebec_processes: Vec<(ProcessRole, i32)> = xebec_processes.collect();
    let first = xebec_processes.iter().map(|(role, _)| *role).min()?;
    let due = |pid: &i32| match terminated_for.get(pid) {
        _ if first.grace().is_zero() => Some(Signal::Kill),
        None => Some(Signal::Terminate),
        Some(since) => (*since >= first.grace()).then_some(Signal::Kill),
    };
    let current = xebec_processes.iter().filter(|(role, _)| *role == first);
    Some(current.filter_map(|(_, pid)| Some((*pid, due(pid)?))).collect())
}

fn role(process: &Process, installation: &Installation) -> Option<ProcessRole> {
    let root = installation.root_cgroup.trim_matches('/');
    let pods = QosClass::ALL.map(|class| format!("/{root}{}/pod", class.cgroup()));
    if process.cgroups.iter().any(|cgroup| pods.iter().any(|start| cgroup.starts_with(start))) {
        return Some(ProcessRole::Pod);
    }
    if !process.shares_files {
        return None;
    }
    if is_runtime(process, installation) {
        return Some(ProcessRole::Runtime);
    }
    is_daemon(process, installation).then_some(ProcessRole::Daemon)
}

fn is_runtime(process: &Process, installation: &Installation) -> bool {
    RUNTIME.iter().any(|(flag, relative_path)| {
        let path = option(&process.command, flag).map(Path::new);
        path.is_some_and(|path| installation.data_dirs.iter().any(|directory| directory.join(relative_path) == path))
    })
}

/// A daemon with another data directory belongs to another installation.
fn is_daemon(process: &Process, installation: &Installation) -> bool {
    let runs = process.command.get(1).is_some_and(|verb| DAEMONS.contains(&verb.as_str()));
    let directory = option(&process.command, "--data-dir").map(PathBuf::from);
    let is_here = directory.is_none_or(|directory| installation.data_dirs.contains(&directory));
    runs && is_here && installation.programs.contains(&process.program)
}

/// Returns the value of `--flag VALUE` or `--flag=VALUE`.
fn option<'a>(command: &'a [String], flag: &str) -> Option<&'a str> {
    let separate = command.windows(2).find(|pair| pair[0] == flag).map(|pair| pair[1].as_str());
    separate.or_else(|| command.iter().find_map(|word| word.strip_prefix(flag)?.strip_prefix('=')))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn installation() -> Installation {
        Installation {
            programs: vec!["/usr/local/bin/xebec".into()],
            data_dirs: vec!["/var/lib/xebec/agent".into(), "/var/lib/xebec/dev".into()],
            root_cgroup: "xebec".to_owned(),
        }
    }

    fn process(pid: i32, line: &str) -> Process {
        let command: Vec<String> = line.split(' ').map(str::to_owned).collect();
        Process { pid, program: command[0].clone().into(), command, cgroups: Vec::new(), shares_files: true }
    }

    fn in_cgroup(pid: i32, cgroup: &str) -> Process {
        Process { cgroups: vec![cgroup.to_owned()], shares_files: false, ..process(pid, "/bin/sh") }
    }

    #[test]
    fn only_processes_of_this_installation_are_recognized() {
        let check = |process: Process, expect: Option<ProcessRole>| {
            assert_eq!(role(&process, &installation()), expect, "{process:?}")
        };
        let daemon = "/usr/local/bin/xebec agent --config /etc/xebec/config.yaml";
        check(process(1, daemon), Some(ProcessRole::Daemon));
        check(process(1, "/usr/local/bin/xebec dev --data-dir=/var/lib/xebec/dev"), Some(ProcessRole::Daemon));
        check(process(1, "/usr/local/bin/xebec server --data-dir /srv/other"), None);
        check(process(1, "/usr/local/bin/xebec uninstall"), None);
        check(process(1, "/build/xebec server"), None);
        check(Process { shares_files: false, ..process(1, daemon) }, None);
        let shim = "/usr/bin/containerd-shim-runc-v2 -namespace xebec -id a -address";
        check(process(1, &format!("{shim} /var/lib/xebec/agent/containerd/c.sock")), Some(ProcessRole::Runtime));
        check(process(1, &format!("{shim} /var/lib/xebec-up/w1/containerd/c.sock")), None);
        check(process(1, &format!("{shim} /var/lib/xebec/agent/more/containerd/c.sock")), None);
        check(process(1, &format!("{shim} /run/containerd/containerd.sock")), None);
        let containerd = "containerd --config /var/lib/xebec/agent/containerd/config.toml";
        check(process(1, containerd), Some(ProcessRole::Runtime));
        check(
            process(1, "xebec dns-standby --socket /var/lib/xebec/agent/dns/standby.sock"),
            Some(ProcessRole::Runtime),
        );
        check(process(1, "xebec dns-standby --socket /srv/other/dns/standby.sock"), None);
        check(process(1, "nft --includepath /var/lib/xebec/agent/nft --interactive"), Some(ProcessRole::Runtime));
        check(process(1, "nft --includepath /etc/nft --interactive"), None);
        check(process(1, "tail -f /var/lib/xebec/agent/containerd/log"), None);
        check(in_cgroup(1, "/xebec/pod12/web-0"), Some(ProcessRole::Pod));
        check(in_cgroup(1, "/xebec/besteffort/pod12/web-0"), Some(ProcessRole::Pod));
        check(in_cgroup(1, "/xebec-up-w1/pod12/web-0"), None);
        check(in_cgroup(1, "/system.slice/cron.service"), None);
    }

    #[test]
    fn daemons_stop_first_then_pods_then_the_runtime() {
        let agent = process(1, "/usr/local/bin/xebec agent");
        let pod = in_cgroup(2, "/xebec/pod12/web-0");
        let containerd = process(3, "containerd --config /var/lib/xebec/agent/containerd/config.toml");
        let unrelated = process(4, "/usr/sbin/sshd -D");
        let check = |found: &[&Process], terminated_for: &[(i32, u64)], expect: Option<Vec<(i32, Signal)>>| {
            let found: Vec<Process> = found.iter().copied().cloned().collect();
            let terminated_for =
                terminated_for.iter().map(|(pid, seconds)| (*pid, Duration::from_secs(*seconds))).collect();
            assert_eq!(signals(&found, &installation(), &terminated_for), expect);
        };
        check(&[&unrelated, &containerd, &pod, &agent], &[], Some(vec![(1, Signal::Terminate)]));
        check(&[&unrelated, &containerd, &pod, &agent], &[(1, 29)], Some(vec![]));
        check(&[&unrelated, &containerd, &pod, &agent], &[(1, 30)], Some(vec![(1, Signal::Kill)]));
        check(&[&unrelated, &containerd, &pod], &[], Some(vec![(2, Signal::Terminate)]));
        check(&[&unrelated, &containerd, &pod], &[(2, 10)], Some(vec![(2, Signal::Kill)]));
        check(&[&unrelated, &containerd], &[], Some(vec![(3, Signal::Kill)]));
        check(&[&unrelated], &[], None);
    }
}
