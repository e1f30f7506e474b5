//! What else on this machine has a say in what a master or worker may do. To change it is up to its owner, who is told how.

use serde_json::Value;

use super::root::Root;
use super::service::Role;
use super::settings::Settings;

const SELINUX: &str = "SELinux is on here. It confines only pods with seLinuxOptions, which need its policy for containers (container-selinux).";

const CONTAINERD: &str = "The service containerd is enabled here, but Xebec runs a containerd of its own. Unless Docker or another program uses \
                          that service, this frees its memory:\n  systemctl disable --now containerd";

/// Where pods have their addresses unless the masters are told otherwise.
const PODS: &str = "10.42.0.0/16";

/// Filters what comes in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Firewall {
    Ufw,
    Firewalld,
}

/// Paragraphs for whoever installs.
pub(super) fn advice(root: &Root, role: Role, settings: &Settings) -> Vec<String> {
    let firewalls = [Firewall::Ufw, Firewall::Firewalld].into_iter().filter(|firewall| firewall.is_on(root));
    let enforces = role == Role::Agent && text(root, "/sys/fs/selinux/enforce").trim() == "1";
    let firewalls = firewalls.map(|firewall| firewall.advice(root, role, settings));
    let has_two = role == Role::Agent
        && !settings.contains_key("containerd-address")
        && root.has("/etc/systemd/system/multi-user.target.wants/containerd.service");
    firewalls.chain(enforces.then(|| SELINUX.to_owned())).chain(has_two.then(|| CONTAINERD.to_owned())).collect()
}

impl Firewall {
    fn is_on(self, root: &Root) -> bool {
        match self {
            Firewall::Ufw => text(root, "/etc/ufw/ufw.conf").lines().any(|line| line.trim() == "ENABLED=yes"),
            Firewall::Firewalld => root.has("/etc/systemd/system/multi-user.target.wants/firewalld.service"),
        }
    }

    /// The agent itself has ufw let in what other nodes send for pods, and pods' DNS questions. It cannot add to the older iptables, nor to
    /// the tables that firewalld keeps to itself.
    fn advice(self, root: &Root, role: Role, settings: &Settings) -> String {
        let (api, peers) = (port(settings, "listen", "6443"), port(settings, "peer-listen", "6444"));
        let (name, commands) = match (self, role) {
            (Firewall::Ufw, Role::Server) => ("ufw", vec![format!("ufw allow {api},{peers}/tcp")]),
            (Firewall::Ufw, Role::Agent) => {
                let nodes = has_older_iptables(root).then(|| "ufw allow 8472/udp".to_owned());
                ("ufw", nodes.into_iter().chain([format!("ufw allow from {PODS}")]).collect())
            }
            (Firewall::Firewalld, Role::Server) => {
                ("firewalld", vec![permanent(&format!("--add-port={api}/tcp --add-port={peers}/tcp")), reload()])
            }
            (Firewall::Firewalld, Role::Agent) => {
                let pods = permanent(&format!("--zone=trusted --add-source={PODS}"));
                ("firewalld", vec![permanent("--add-port=8472/udp"), pods, reload()])
            }
        };
        let whom = match role {
            Role::Server => "the others in",
            Role::Agent if commands.len() == 1 => {
                "pods in, by the cluster's --cluster-cidr, if they are to reach more of this machine than its DNS"
            }
            Role::Agent => "other nodes in, and pods by the cluster's --cluster-cidr",
        };
        format!("The firewall {name} is on here. Let {whom}:\n  {}", commands.join("\n  "))
    }
}

/// Whether its tables filter here, which nftables does not see.
fn has_older_iptables(root: &Root) -> bool {
    text(root, "/proc/net/ip_tables_names").lines().any(|table| table == "filter")
}

fn permanent(change: &str) -> String {
    format!("firewall-cmd --permanent {change}")
}

fn reload() -> String {
    "firewall-cmd --reload".to_owned()
}

/// Nothing if there is none.
fn text(root: &Root, path: &str) -> String {
    std::fs::read_to_string(root.at(path)).unwrap_or_default()
}

fn port<'a>(settings: &'a Settings, key: &str, usual: &'a str) -> &'a str {
    let address = settings.get(key).and_then(Value::as_str);
    address.and_then(|address| address.rsplit_once(':')).map_or(usual, |(_, port)| port)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A machine with these files, and the commands that its owner is told.
    fn check(files: &[(&str, &str)], role: Role, expect: &[&str]) {
        let machine = tempfile::tempdir().expect("a temporary directory");
        let root = Root::new(Some(machine.path()));
        files.iter().for_each(|(path, text)| root.write(path, text, 0o644).expect("there is room"));
        let settings = json!({"listen": "0.0.0.0:443"}).as_object().expect("an object").clone();
        let told = advice(&root, role, &settings).join("\n");
        let commands: Vec<&str> = told.lines().filter_map(|line| line.strip_prefix("  ")).collect();
        assert_eq!(commands, expect, "{told}");
    }

    #[test]
    fn a_firewall_that_is_on_is_to_let_others_in() {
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
    fn workers_say_what_selinux_does_not_do() {
        let machine = tempfile::tempdir().expect("a temporary directory");
        let root = Root::new(Some(machine.path()));
        let told = |role| advice(&root, role, &Settings::new());
        assert_eq!(told(Role::Agent), [""; 0]);
        root.write("/sys/fs/selinux/enforce", "1", 0o644).expect("there is room");
        assert_eq!((told(Role::Agent), told(Role::Server)), (vec![SELINUX.to_owned()], Vec::new()));
    }

    #[test]
    fn a_containerd_service_that_xebec_does_not_use_is_mentioned() {
        let enabled = ("/etc/systemd/system/multi-user.target.wants/containerd.service", "");
        check(&[enabled], Role::Agent, &["systemctl disable --now containerd"]);
        check(&[enabled], Role::Server, &[]);
    }
}
