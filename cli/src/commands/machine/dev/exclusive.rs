//! Ensures that a machine runs only one node. A second node would replace the first one's network rules and addresses,
//! and stop its pods along with its own.

use std::fs;
use std::path::Path;

use anyhow::{Result, bail, ensure};
use xebec_node_agent::resources::cgroups::Cgroups;
use xebec_node_agent::{AgentConfig, Layout};

/// The subcommands that run a node.
const NODE_COMMANDS: [&str; 2] = ["agent", "dev"];

/// Fails if another node is running on this machine or has left pods running.
pub(super) fn check(node: &AgentConfig) -> Result<()> {
    if let Some((pid, verb)) = find_other_node() {
        bail!(
            "`xebec {verb}` is already running (process {pid}), and a machine can run only one node; stop it \
             first"
        );
    }
    let (cgroups, own_pods_dir) = (Cgroups::new(&node.root_cgroup), Layout::new(&node.data_dir).pods());
    let pods = cgroups.pods();
    let others = pods.iter().filter(|uid| !own_pods_dir.join(uid).exists() && cgroups.processes(&cgroups.pod(uid)) > 0);
    let count = others.count();
    ensure!(
        count == 0,
        "another node has left pods running on this machine ({count}); start that node again and delete its \
         pods before stopping it"
    );
    Ok(())
}

/// Finds another node process in this network namespace, and returns its PID and subcommand.
fn find_other_node() -> Option<(u32, String)> {
    let network = fs::read_link("/proc/self/ns/net").ok()?;
    let entries = fs::read_dir("/proc").ok()?.flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let shares_network =
        |pid: &u32| fs::read_link(format!("/proc/{pid}/ns/net")).is_ok_and(|namespace| namespace == network);
    pids.filter(|pid| *pid != std::process::id()).filter(shares_network).find_map(|pid| {
        let executable = fs::read_link(format!("/proc/{pid}/exe")).ok()?;
        let command = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
        let verb = verb(&executable, &command).filter(|_| !super::no_node::is_mode_of(pid))?;
        Some((pid, verb.to_owned()))
    })
}

/// Returns the subcommand if the process is a node. The other arguments are never shown, because they may contain a
/// token.
fn verb<'a>(executable: &Path, command: &'a [u8]) -> Option<&'a str> {
    // The kernel appends this suffix if the executable has been replaced.
    let is_xebec = executable.file_name()?.to_str()?.trim_end_matches(" (deleted)") == "xebec";
    let verb = std::str::from_utf8(command.split(|byte| *byte == 0).nth(1)?).ok()?;
    (is_xebec && NODE_COMMANDS.contains(&verb)).then_some(verb)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_processes_are_recognized_by_their_subcommand() {
        let check = |executable: &str, command: &str, expect: Option<&str>| {
            assert_eq!(verb(Path::new(executable), command.as_bytes()), expect, "{executable} {command:?}");
        };
        check("/usr/local/bin/xebec", "xebec\0agent\0--token\0secret\0", Some("agent"));
        check("/usr/local/bin/xebec (deleted)", "xebec\0dev\0", Some("dev"));
        check("/usr/local/bin/xebec", "xebec\0server\0", None);
        check("/usr/local/bin/xebec", "xebec\0", None);
        check("/usr/bin/ssh", "ssh\0agent\0", None);
    }
}
