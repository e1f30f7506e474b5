//! Checks that the kernel supports the pod network, by creating its devices and loading rules in an empty network
//! namespace. The kernel loads modules on demand, as it would for the real network.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use netlink_packet_route::link::LinkMessage;
use nix::sched::CloneFlags;
use rtnetlink::{Handle, LinkVeth, LinkVxlan};
use xebec_model::networking::family::Family;
use xebec_node_network::NetworkScope;
use xebec_node_plan::network::nft::packet_checks::{self, SpoofingPolicy};
use xebec_node_plan::network::nft::{Networks, NodeNetwork, ServiceTable};
use xebec_node_plan::network::policy::Policies;
use xebec_node_plan::network::pseudo_ipv4::PLACEHOLDER_CIDR;
use xebec_node_plan::network::routes::{OVERLAY_ID, OVERLAY_PORT};
use xebec_proto::task;

use super::{Finding, run_isolated};

/// Without this the agent cannot start its network at all.
pub(super) const NFTABLES: &str = "nftables";
const VERSIONS_HINT: &str = "use nft 1.0.2 or later (`nft --version`) and Linux 5.10 or later";
const MODULES_HINT: &str =
    "after a kernel upgrade, reboot first; Ubuntu on a Raspberry Pi may need linux-modules-extra-raspi";

/// One rule for each kernel module that the node's rules need.
const RULES: &str = "table ip xebec-check {
	chain translate {
		type nat hook prerouting priority -100; policy accept;
		meta mark set numgen random mod 2 offset 1
		fib daddr type local dnat ip to 192.0.2.1
	}
	chain leave {
		type nat hook postrouting priority 100; policy accept;
		ct status dnat masquerade
	}
	chain refuse {
		type filter hook forward priority 0; policy accept;
		ip daddr 192.0.2.1 limit rate over 1/second reject
	}
}
";

/// Tests only what the agent sets up itself; CNI plugins have their own requirements.
pub(super) async fn check(scope: NetworkScope, nft: Option<PathBuf>) -> Vec<Finding> {
    if scope == NetworkScope::Nothing {
        return Vec::new();
    }
    run_isolated("network", CloneFlags::CLONE_NEWNET, move || {
        let devices = if scope == NetworkScope::All { devices() } else { Ok(Vec::new()) };
        let mut findings = devices.unwrap_or_else(|error| vec![Finding::untested("network", error)]);
        findings.push(nftables(nft, &(RULES.to_owned() + &agent_rules(scope))));
        findings
    })
    .await
}

/// Returns the tables of a node without Services and policies.
fn agent_rules(scope: NetworkScope) -> String {
    let range = PLACEHOLDER_CIDR.into();
    let networks = Networks { cluster: range, services: vec![range] };
    let mut parts = vec![
        Policies::default().full_script([networks.services.as_slice()]),
        ServiceTable::new(NodeNetwork { networks, subnet: None, node: None }).full_script(),
        packet_checks::connection_limit(Family::V4),
        packet_checks::dns_limit(Family::V4),
    ];
    if scope == NetworkScope::All {
        parts.extend([packet_checks::source_checks(range, SpoofingPolicy::Drop), packet_checks::overlay_checks(range)]);
    }
    parts.concat()
}

fn devices() -> std::io::Result<Vec<Finding>> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let (connection, handle, _) = rtnetlink::new_connection()?;
        task::spawn(connection);
        let veth = device(&handle, "veth", LinkVeth::new("check0", "check1").build()).await;
        let vxlan = device(&handle, "vxlan", LinkVxlan::new("check2", OVERLAY_ID).port(OVERLAY_PORT).build()).await;
        Ok(vec![veth, vxlan])
    })
}

async fn device(handle: &Handle, kind: &'static str, message: LinkMessage) -> Finding {
    match handle.link().add(message).execute().await {
        Ok(()) => Finding::passed(kind, "devices can be created"),
        Err(rtnetlink::Error::NetlinkError(error)) if error.raw_code() == -libc::EOPNOTSUPP => Finding::failed(
            kind,
            format!("the kernel does not support {kind} devices"),
            format!("`modprobe {kind}`; {MODULES_HINT}"),
        ),
        Err(error) => Finding::untested(kind, error),
    }
}

/// The child process inherits the network namespace of this thread.
fn nftables(nft: Option<PathBuf>, rules: &str) -> Finding {
    let Some(nft) = nft else {
        return Finding::failed(NFTABLES, "nft was not found in PATH", "install the package nftables");
    };
    match load(&nft, rules) {
        Ok(output) if output.status.success() => Finding::passed(NFTABLES, "the agent's rules can be loaded"),
        Ok(output) if output.status.code().is_none() => Finding::untested(NFTABLES, "nft was killed"),
        Ok(output) => {
            let errors = String::from_utf8_lossy(&output.stderr);
            let lines: Vec<&str> = errors.lines().take(2).map(str::trim).filter(|line| !line.is_empty()).collect();
            let modules =
                "nf_tables nft_chain_nat nft_nat nft_masq nft_ct nft_fib_ipv4 nft_limit nft_numgen nft_reject_ipv4";
            let message = format!("nft cannot load rules: {}", lines.join(": "));
            Finding::failed(NFTABLES, message, format!("{VERSIONS_HINT}; `modprobe -a {modules}`; {MODULES_HINT}"))
        }
        Err(error) => Finding::untested(NFTABLES, error),
    }
}

fn load(nft: &Path, rules: &str) -> std::io::Result<Output> {
    let mut command = Command::new(nft);
    let mut child =
        command.args(["-f", "-"]).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
    // The rules fit in the pipe buffer. If nft exits without reading them, its exit status reports the error.
    child.stdin.take().map(|mut input| input.write_all(rules.as_bytes())).unwrap_or(Ok(())).unwrap_or_default();
    child.wait_with_output()
}

#[cfg(test)]
mod tests {
    use netlink_packet_route::link::InfoKind;
    use rtnetlink::{LinkMessageBuilder, LinkUnspec};
    use xebec_test_support::machine::Need;
    use xebec_test_support::skip;

    use super::*;

    async fn unknown_device() -> Finding {
        let (connection, handle, _) = rtnetlink::new_connection().unwrap();
        tokio::spawn(connection);
        let link = LinkMessageBuilder::<LinkUnspec>::new_with_info_kind(InfoKind::Other("nosuch".into()));
        device(&handle, "nosuch", link.name("check0".to_owned()).build()).await
    }

    #[tokio::test]
    async fn missing_kernel_feature_fails_with_a_remedy() {
        let findings = run_isolated("network", CloneFlags::CLONE_NEWNET, || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            vec![runtime.block_on(unknown_device()), nftables(Some("nft".into()), "add rule ip nosuch nosuch accept\n")]
        });
        let remedy = if skip::unless(Need::Mounts) {
            "root"
        } else if skip::unless(Need::Networks) {
            return;
        } else {
            "modprobe"
        };
        for finding in findings.await {
            assert!(finding.is_failure() && finding.remedy.contains(remedy), "{finding:?}");
        }
    }

    /// nft 0.9.8 loads simple rules, but no map whose values are an address and a port.
    #[tokio::test]
    async fn nft_that_rejects_the_real_rules_fails_the_check() {
        let directory = tempfile::tempdir().unwrap();
        let create = r#"printf '#!/bin/sh\n! grep ": ipv4_addr . inet_service"' > nft; chmod +x nft"#;
        assert!(Command::new("sh").args(["-c", create]).current_dir(&directory).status().unwrap().success());
        let findings = check(NetworkScope::Rules, Some(directory.path().join("nft"))).await;
        let remedy = if skip::unless(Need::Mounts) { "root" } else { "nft 1.0.2" };
        assert!(findings[0].is_failure() && findings[0].remedy.contains(remedy), "{findings:?}");
    }
}
