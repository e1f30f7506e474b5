//! Finds out what this machine lets tests do, by trying it in throwaway namespaces. The user ID says too little: root in
//! an ordinary container can neither mount nor create network devices.

use std::process::{Command, Stdio};

/// Something that a test needs of the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Need {
    /// A program on the PATH or in an sbin directory.
    Program(&'static str),
    /// Giving files to other users.
    Chown,
    /// Namespaces and mounts.
    Mounts,
    /// ext4 images on loop devices.
    LoopDevices,
    /// Network namespaces with their devices and nftables.
    Networks,
    /// Everything that a node needs to run pods.
    Pods,
}

/// A shell script, and what the machine lacks if it fails.
type Probe = (&'static str, &'static str);

const CHOWN: Probe = (
    r#"file=$(mktemp); trap 'rm "$file"' EXIT; chown 4711:4711 "$file""#,
    "permission to change the owner of files (root)",
);
const MOUNTS: Probe = (
    "unshare --mount --net mount -t tmpfs none /dev",
    "permission to create namespaces and mounts (root with CAP_SYS_ADMIN)",
);
const LOOP_DEVICES: Probe = (r#"device=$(losetup --find); true <"$device""#, "loop devices");
const DEVICES: Probe = (
    "unshare --net sh -ec 'ip link add one type veth peer name two; ip link add three type bridge'",
    "permission to create network devices (CAP_NET_ADMIN)",
);
const NFTABLES: Probe = ("unshare --net nft add table ip probe", "nftables in the kernel");
const CGROUPS: Probe = (
    "cd /sys/fs/cgroup; test -w memory/cgroup.procs || { test -w cgroup.procs && grep -w memory cgroup.controllers; }",
    "writable cgroups with the memory controller",
);
const OVERLAYS: Probe = (
    r#"dir=$(mktemp -d /var/lib/.xebec-probe.XXXXXX); trap 'rm -r "$dir"' EXIT; cd "$dir"; mkdir lower upper work top
       unshare --mount mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay top"#,
    "overlay mounts in /var/lib (in a container, make it a volume)",
);

impl Need {
    /// Returns the first thing that the machine lacks for this, as the end of "this machine lacks …".
    pub fn missing(self) -> Option<&'static str> {
        use Need::{Chown, LoopDevices, Mounts, Networks, Pods, Program};
        let (needs, probes): (&[Need], &[Probe]) = match self {
            Program(name) => return (!succeeds(r#"command -v "$0""#, name)).then_some(name),
            Chown => (&[], &[CHOWN]),
            Mounts => (&[], &[MOUNTS]),
            LoopDevices => (&[Mounts, Program("mkfs.ext4")], &[LOOP_DEVICES]),
            Networks => (&[Mounts, Program("ip"), Program("nft")], &[DEVICES, NFTABLES]),
            Pods => (&[Networks, Program("containerd"), Program("runc"), Program("busybox")], &[CGROUPS, OVERLAYS]),
        };
        let failed_probe = || probes.iter().find(|(script, _)| !succeeds(script, "sh")).map(|(_, missing)| *missing);
        needs.iter().find_map(|need| need.missing()).or_else(failed_probe)
    }

    pub fn is_met(self) -> bool {
        self.missing().is_none()
    }
}

fn succeeds(script: &str, argument: &str) -> bool {
    let mut shell = Command::new("timeout");
    shell.args(["120", "sh", "-ec", &format!("PATH=$PATH:/usr/sbin:/sbin; {script}"), argument]);
    shell.stdin(Stdio::null()).output().is_ok_and(|output| output.status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_program_is_named() {
        assert_eq!(Need::Program("sh").missing(), None);
        assert_eq!(Need::Program("no such; true").missing(), Some("no such; true"));
    }

    #[test]
    fn probes_fail_for_root_without_the_capability() {
        if crate::skip::unless(Need::Networks) {
            return;
        }
        for (capability, (script, _)) in [("sys_admin", MOUNTS), ("net_admin", DEVICES), ("chown", CHOWN)] {
            let without = |name| format!(r#"setpriv --bounding-set=-{name} --inh-caps=-{name} sh -ec "$0""#);
            assert!(succeeds(&without("sys_boot"), script), "{script}");
            assert!(!succeeds(&without(capability), script), "{script}");
        }
    }
}
