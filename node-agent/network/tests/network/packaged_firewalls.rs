//! Tests the agent beside ufw and firewalld, from the Debian system in the directory `XEBEC_TEST_DEBIAN`.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};

use crate::firewalls::{assert_only_pod_traffic_passes, start};
use crate::fixture::{Fixture, Node, eventually};

/// Gives the shell a throwaway copy of the system `$0`, with the changes in `$1`.
const ENTER: &str = r#"mount -t tmpfs tmpfs "$1"; cd "$1"; mkdir upper work root
    mount -t overlay overlay -o "lowerdir=$0,upperdir=upper,workdir=work" root; mount -t proc proc root/proc
    PATH=/usr/sbin:/usr/bin:/sbin:/bin exec chroot root sh -e"#;

/// A shell on a node. Its processes end with it.
struct Shell {
    process: Child,
    output: BufReader<ChildStdout>,
    _changes: tempfile::TempDir,
}

impl Shell {
    fn open(node: &Node) -> Shell {
        let system = std::env::var("XEBEC_TEST_DEBIAN").expect("run `cargo xtask firewalls`");
        let changes = tempfile::tempdir().unwrap();
        let mut command = Command::new("timeout");
        command.args([
            "--signal=KILL",
            "600",
            "unshare",
            "--mount",
            "--pid",
            "--kill-child",
            "sh",
            "-ec",
            ENTER,
            &system,
        ]);
        command.arg(changes.path()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = node.inside(move || command.spawn().unwrap());
        Shell { output: BufReader::new(process.stdout.take().unwrap()), process, _changes: changes }
    }

    fn run(&mut self, commands: &str) {
        writeln!(self.process.stdin.as_mut().unwrap(), "{{ {commands}; }} </dev/null >&2; echo").unwrap();
        assert_eq!(self.output.read_line(&mut String::new()).unwrap(), 1, "failed: {commands}");
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        // This closes its input first.
        self.process.wait().unwrap();
    }
}

#[test]
#[ignore = "run by `cargo xtask firewalls`; installs Debian"]
fn pods_pass_ufw() {
    let Some(fixture) = Fixture::new("pu") else { return };
    let (nodes, pods) = start(&fixture);
    let mut shell = Shell::open(&nodes[0]);
    for commands in ["ufw --force enable", "ufw reload", "ufw default reject incoming; ufw default reject routed"] {
        shell.run(commands);
        assert_only_pod_traffic_passes(&nodes, &pods);
    }
    shell.run("ufw allow 9000/tcp");
    assert_eq!(nodes[1].request("192.0.2.1:9000").unwrap().server, "n1", "ufw can still change its rules");
    shell.run("ufw route deny from 10.42.2.1");
    pods[1].request(&pods[0].endpoint()).expect_err("an explicit denial applies");
}

#[test]
#[ignore = "run by `cargo xtask firewalls`; installs Debian"]
fn pods_pass_firewalld_or_the_node_reports_it() {
    let Some(fixture) = Fixture::new("pf") else { return };
    let (nodes, pods) = start(&fixture);
    let mut shell = Shell::open(&nodes[0]);
    shell.run("mkdir -p /run/dbus; dbus-daemon --system; firewalld; until firewall-cmd --state; do sleep 1; done");
    let is_locked = !fixture.try_load_rules(1, "add chain inet firewalld probe");
    if is_locked {
        eventually(|| nodes[0].blocked().is_some());
        // The manual's commands for a firewalld that locks its table.
        shell.run(
            "firewall-cmd --permanent --zone=trusted --add-source=10.42.0.0/16 --add-source=fd00:42::/56
             firewall-cmd --permanent --add-port=8472/udp && firewall-cmd --reload",
        );
        eventually(|| nodes[0].blocked().is_none());
    }
    assert_only_pod_traffic_passes(&nodes, &pods);
    if is_locked {
        shell.run("firewall-cmd --permanent --zone=internal --add-port=8472/udp");
    }
    shell.run("firewall-cmd --permanent --zone=internal --add-interface=cable; firewall-cmd --reload");
    eventually(|| nodes[0].blocked().is_none());
    assert_only_pod_traffic_passes(&nodes, &pods);
}
