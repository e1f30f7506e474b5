//! Simulates machines that boot with systemd, for testing service installation. Each has its own processes, cgroups,
//! mounts and network, with systemd as PID 1. It uses the host's binaries; the files that they write are private to the
//! machine and are removed with the plan's directory.
//!
//! `systemd-nspawn` would do most of this, but it does not give a machine writable cgroup v1 hierarchies.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::command;
use crate::hosts::process::Process;
use crate::hosts::{ClusterPlan, Host};
use crate::wait;

const BOOT: &str = include_str!("boot.sh");
/// The boot timeout. systemd starts only its journal.
const BOOT_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum lifetime of a machine in seconds, even if the process that started it dies.
const MAX_LIFETIME_SECS: &str = "1800";
/// The timeout for a command in the machine, in seconds.
const COMMAND_TIMEOUT_SECS: &str = "300";
/// Runs its arguments only inside the machine whose init process has the host PID `$0`. Anywhere else they would modify
/// a real system.
const GUARD_SCRIPT: &str = r#"test "$(cat /pid)" = "$0" && exec "$@""#;

/// The kinds of resources that software can leave on a machine, each with the command that lists them.
const RESOURCE_LISTINGS: [(&str, &str); 8] = [
    ("process", "cat /proc/[0-9]*/comm"),
    ("mount", "findmnt --raw --noheadings --output TARGET"),
    ("interface", "ls /sys/class/net"),
    ("address", "ip -4 -brief address"),
    ("route", "ip -4 route show table all"),
    ("rule", "nft list ruleset && ip rule"),
    ("cgroup", "find /sys/fs/cgroup -name '*xebec*'"),
    // The rest of `/usr` is read-only, and systemd's own files are transient.
    ("file", r"find / /run /usr/local -xdev \( -path /usr -o -path /run/systemd -o -path /run/log \) -prune -o -print"),
];

/// A simulated machine. It stops when the plan is cleaned up.
pub struct Machine {
    /// The machine's name and network.
    pub host: Host,
    directory: PathBuf,
    pid: String,
}

impl Machine {
    /// Boots a machine on `host` and returns once services can be started. `log` receives systemd's output from before
    /// the journal starts.
    pub fn boot(plan: &ClusterPlan, host: Host, log: &Path) -> Result<Machine> {
        let directory = plan.directory().join(&host.name);
        fs::create_dir_all(&directory).with_context(|| format!("create {}", directory.display()))?;
        let machine_dir = directory.display().to_string();
        let namespaces = ["unshare", "--ipc", "--mount", "--pid", "--uts", "--kill-child"];
        let boot = ["sh", "-c", BOOT, "boot", &machine_dir, &host.name, &host.namespace];
        let argv = [&["--signal=KILL", MAX_LIFETIME_SECS][..], &namespaces, &boot].concat();
        let arguments: Vec<String> = argv.into_iter().map(str::to_owned).collect();
        let mut process = Process::start(&host, Path::new("timeout"), &arguments, &[], log)?;
        let pid = wait::until("the machine's root file system", BOOT_TIMEOUT, || {
            process.check_running()?;
            let pid = fs::read_to_string(directory.join("root/pid"))?;
            ensure!(pid.ends_with('\n'), "the PID of its init process has not been written yet");
            Ok(pid.trim().to_owned())
        })?;
        let machine = Machine { host, directory, pid };
        wait::until("systemd", BOOT_TIMEOUT, || {
            process.check_running()?;
            machine.run(&["systemctl", "is-active", "multi-user.target"])
        })?;
        Ok(machine)
    }

    /// Returns the host path of a file in the machine. Does not apply to files under `/usr`.
    pub fn host_path(&self, path: &str) -> PathBuf {
        self.directory.join("root").join(path.trim_start_matches('/'))
    }

    /// Runs a command in the machine as root, and waits for it to finish.
    pub fn run(&self, argv: &[&str]) -> Result<String> {
        let target = format!("--target={}", self.pid);
        let enter = ["--kill-after=5", COMMAND_TIMEOUT_SECS, "nsenter", &target, "--all"];
        let path = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
        let inside = ["env", "--ignore-environment", path, "HOME=/tmp", "sh", "-c", GUARD_SCRIPT, &self.pid];
        command::run("timeout", &[&enter[..], &inside, argv].concat()).with_context(|| format!("on {}", self.host.name))
    }

    /// Lists all current resources of the kinds in `RESOURCE_LISTINGS`, each prefixed with its kind.
    pub fn resources(&self) -> Result<BTreeSet<String>> {
        let mut resources = BTreeSet::new();
        for (kind, list) in RESOURCE_LISTINGS {
            let listed = self.run(&["sh", "-c", list])?;
            resources.extend(listed.lines().map(|line| format!("{kind} {}", line.trim())));
        }
        Ok(resources)
    }
}
