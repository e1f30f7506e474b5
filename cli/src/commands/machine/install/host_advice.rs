//! Detects other software on the machine that affects a master or worker: firewalls, SELinux and a second containerd.
//! The installer changes none of it, and prints advice instead.

use serde_json::Value;

use crate::install::root::InstallRoot;
use crate::install::service::Role;
use crate::install::settings::Settings;

const SELINUX_ADVICE: &str = "SELinux is enforcing on this machine. It confines only pods with seLinuxOptions, which need the \
     container policy (container-selinux).";

const CONTAINERD_ADVICE: &str = "The containerd service is enabled, but Xebec runs its own containerd. Unless Docker or other software \
     uses that service, free its memory with:\n  systemctl disable --now containerd";

/// The default pod CIDR.
const DEFAULT_POD_CIDR: &str = "10.42.0.0/16";

/// A host firewall that filters incoming traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Firewall {
    Ufw,
    Firewalld,
}

/// Returns paragraphs of advice for the user.
pub(super) fn advice(root: &InstallRoot, role: Role, settings: &Settings) -> Vec<String> {
    let firewalls = [Firewall::Ufw, Firewall::Firewalld].into_iter().filter(|firewall| firewall.is_on(root));
    let enforces = role == Role::Agent && text(root, "/sys/fs/selinux/enforce").trim() == "1";
    let firewalls = firewalls.map(|firewall| firewall.advice(root, role, settings));
    let has_unused_containerd = role == Role::Agent
        && !settings.contains_key("containerd-address")
        && root.has("/etc/systemd/system/multi-user.target.wants/containerd.service");
    firewalls
        .chain(enforces.then(|| SELINUX_ADVICE.to_owned()))
        .chain(has_unused_containerd.then(|| CONTAINERD_ADVICE.to_owned()))
        .collect()
}

impl Firewall {
    fn is_on(self, root: &InstallRoot) -> bool {
        match self {
            Firewall::Ufw => text(root, "/etc/ufw/ufw.conf").lines().any(|line| line.trim() == "ENABLED=yes"),
            Firewall::Firewalld => root.has("/etc/systemd/system/multi-user.target.wants/firewalld.service"),
        }
    }

    /// Returns the commands that open the required ports. The agent itself makes ufw accept overlay traffic from other
    /// nodes and DNS queries from pods, but it cannot add rules to legacy iptables or to firewalld's own tables.
    fn advice(self, root: &InstallRoot, role: Role, settings: &Settings) -> String {
        let (api, peers) = (port(settings, "listen", "6443"), port(settings, "peer-listen", "6444"));
        let (name, commands) = match (self, role) {
            (Firewall::Ufw, Role::Server) => ("ufw", vec![format!("ufw allow {api},{peers}/tcp")]),
            (Firewall::Ufw, Role::Agent) => {
                let nodes = has_legacy_iptables(root).then(|| "ufw allow 8472/udp".to_owned());
                ("ufw", nodes.into_iter().chain([format!("ufw allow from {DEFAULT_POD_CIDR}")]).collect())
            }
            (Firewall::Firewalld, Role::Server) => {
                ("firewalld", vec![permanent(&format!("--add-port={api}/tcp --add-port={peers}/tcp")), reload()])
            }
            (Firewall::Firewalld, Role::Agent) => {
                let pods = permanent(&format!("--zone=trusted --add-source={DEFAULT_POD_CIDR}"));
                ("firewalld", vec![permanent("--add-port=8472/udp"), pods, reload()])
            }
        };
        let allowed = match role {
            Role::Server => "traffic from other masters and nodes",
            Role::Agent if commands.len() == 1 => {
                "traffic from pods (the cluster's --cluster-cidr) if they must reach more than DNS on this \
                 machine"
            }
            Role::Agent => "traffic from other nodes and from pods (the cluster's --cluster-cidr)",
        };
        format!("The {name} firewall is enabled. Allow {allowed}:\n  {}", commands.join("\n  "))
    }
}

/// Whether the legacy iptables filter table is in use; nftables cannot see it.
fn has_legacy_iptables(root: &InstallRoot) -> bool {
    text(root, "/proc/net/ip_tables_names").lines().any(|table| table == "filter")
}

fn permanent(change: &str) -> String {
    format!("firewall-cmd --permanent {change}")
}

fn reload() -> String {
    "firewall-cmd --reload".to_owned()
}

/// Returns the file's content, or an empty string if it cannot be read.
fn text(root: &InstallRoot, path: &str) -> String {
    std::fs::read_to_string(root.at(path)).unwrap_or_default()
}

fn port<'a>(settings: &'a Settings, key: &str, default: &'a str) -> &'a str {
    let address = settings.get(key).and_then(Value::as_str);
    address.and_then(|address| address.rsplit_once(':')).map_or(default, |(_, port)| port)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Asserts the commands that are advised on a machine with these files.
    fn check(files: &[(&str, &str)], role: Role, expect: &[&str]) {
        let machine = tempfile::tempdir().expect("a temporary directory");
        let root = InstallRoot::new(Some(machine.path()));
        files.iter().for_each(|(path, text)| root.write(path, text, 0o644).expect("the file is written"));
        let settings = json!({"listen": "0.0.0.0:443"}).as_object().unwrap().clone();
        let printed = advice(&root, role, &settings).join("\n");
        let commands: Vec<&str> = printed.lines().filter_map(|line| line.strip_prefix("  ")).collect();
        assert_eq!(commands, expect, "{printed}");
    }

    #[test]
    fn enabled_firewall_gets_commands_to_open_ports() {
        let ufw = ("/etc/ufw/ufw.conf", "# Set to yes\nENABLED=yes\nLOGLEVEL=low\n");
        check(&[ufw], Role::Server, &["ufw allow 443,6444/tcp"]);
        check(&[ufw], Role::Agent, &["ufw allow from 10.42.0.0/16"]);
        let older = ("/proc/net/ip_tables_names", "nat\nfilter\n");
        check(&[ufw, older], Role::Agent, &["ufw allow 8472/udp", "ufw allow from 10.42.0.0/16"]);
        check(&[("/etc/ufw/ufw.conf", "ENABLED=no\n")], Role::Server, &[]);
        let firewalld = ("/etc/systemd/system/multi-user.target.wants/firewalld.service", "");
        let open = "firewall-cmd --permanent --add-port=443/tcp --add-port=6444/tcp";
        check(&[firewalld], Role::Server, &[open, "firewall-cmd --reload"]);
    }

    #[test]
    fn selinux_advice_is_printed_only_for_workers() {
        let machine = tempfile::tempdir().expect("a temporary directory");
        let root = InstallRoot::new(Some(machine.path()));
        let printed = |role| advice(&root, role, &Settings::new());
        assert_eq!(printed(Role::Agent), [""; 0]);
        root.write("/sys/fs/selinux/enforce", "1", 0o644).expect("the file is written");
        assert_eq!((printed(Role::Agent), printed(Role::Server)), (vec![SELINUX_ADVICE.to_owned()], Vec::new()));
    }

    #[test]
    fn containerd_service_that_xebec_does_not_use_is_mentioned() {
        let enabled = ("/etc/systemd/system/multi-user.target.wants/containerd.service", "");
        check(&[enabled], Role::Agent, &["systemctl disable --now containerd"]);
        check(&[enabled], Role::Server, &[]);
    }
}
