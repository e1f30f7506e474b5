//! Simulates hosts as network namespaces, connected by a bridge in its own namespace.
//!
//! The machine itself is also attached to the bridge, so that a developer's kubectl and curl can reach every host. All
//! names start with the plan's prefix, so that two plans can coexist and leftovers can be found by name.

mod cable;
mod inside;
mod plan;
pub mod process;
pub mod record;

use std::net::IpAddr;

use anyhow::Result;
pub use cable::Cable;
pub use inside::inside;
pub use plan::{ClusterPlan, Host, IpFamilies};

use crate::command::{run, run_line};
pub use crate::compat::deprecated_hosts_aliases::*;

/// Creates the bridge, the machine's link to it, and a namespace for each host.
pub fn build(plan: &ClusterPlan) -> Result<()> {
    let bridge = plan.bridge_namespace();
    run_line(&format!("ip netns add {bridge}"))?;
    run_line(&format!("ip -n {bridge} link add br0 type bridge"))?;
    run_line(&format!("ip -n {bridge} link set br0 up"))?;
    run_line(&format!("ip -n {bridge} link set lo up"))?;
    connect_machine(plan)?;
    plan.hosts().iter().try_for_each(|host| connect_host(plan, host))
}

/// Removes every existing namespace of the plan, which also removes its links and routes.
pub fn remove(plan: &ClusterPlan) -> Result<()> {
    for name in namespaces(plan)? {
        run_line(&format!("ip netns delete {name}"))?;
    }
    Ok(())
}

/// Returns the plan's namespaces that currently exist.
pub fn namespaces(plan: &ClusterPlan) -> Result<Vec<String>> {
    let listed = run_line("ip netns list")?;
    let names = listed.lines().filter_map(|line| line.split_ascii_whitespace().next());
    Ok(names.filter(|name| plan.owns(name)).map(str::to_owned).collect())
}

/// Routes the machine's traffic for `network`, such as the Service CIDR, through `host`.
pub fn route_through(plan: &ClusterPlan, network: &str, host: &Host) -> Result<()> {
    let via = host.address.to_string();
    run("ip", &["route", "replace", network, "via", &via, "dev", &plan.machine_interface()])?;
    Ok(())
}

/// Deletes the route that `route_through` added.
pub fn delete_route(plan: &ClusterPlan, network: &str) -> Result<()> {
    run("ip", &["route", "delete", network, "dev", &plan.machine_interface()]).map(drop)
}

fn connect_machine(plan: &ClusterPlan) -> Result<()> {
    let (bridge, interface) = (plan.bridge_namespace(), plan.machine_interface());
    run_line(&format!("ip link add {interface} type veth peer name machine netns {bridge}"))?;
    run_line(&format!("ip -n {bridge} link set machine master br0 up"))?;
    for address in plan.machine_addresses() {
        run_line(&format!("ip addr add {} dev {interface}", with_prefix_length(address)))?;
    }
    run_line(&format!("ip link set {interface} up"))?;
    Ok(())
}

fn connect_host(plan: &ClusterPlan, host: &Host) -> Result<()> {
    let (bridge, namespace) = (plan.bridge_namespace(), &host.namespace);
    run_line(&format!("ip netns add {namespace}"))?;
    run_line(&format!("ip link add {} netns {bridge} type veth peer name eth0 netns {namespace}", host.name))?;
    run_line(&format!("ip -n {bridge} link set {} master br0 up", host.name))?;
    run_line(&format!("ip -n {namespace} link set lo up"))?;
    run_line(&format!("ip -n {namespace} link set eth0 up"))?;
    for (address, machine) in host.addresses().zip(plan.machine_addresses()) {
        run_line(&format!("ip -n {namespace} addr add {} dev eth0", with_prefix_length(address)))?;
        run_line(&format!("ip -n {namespace} route add default via {machine}"))?;
    }
    Ok(())
}

/// Formats the address with its prefix length. IPv6 addresses skip duplicate address detection, so that they are usable
/// immediately.
fn with_prefix_length(address: IpAddr) -> String {
    if address.is_ipv4() { format!("{address}/24") } else { format!("{address}/64 nodad") }
}
