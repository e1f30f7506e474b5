//! Runs test clients built on the Go, Rust and Python client libraries (`integration-tests/clients/`). Each is a
//! self-contained test that exits with an error if a check fails.

use anyhow::{Result, ensure};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::clients::{self, ClientIdentity, Clients};
use xebec_integration_tests::cluster::Cluster;

pub(crate) fn client_go(cluster: &mut Cluster) -> Result<()> {
    let clients = Clients::build()?;
    let caller = ClientIdentity::new(cluster, &clients, "client-go")?;
    run(&caller.client_for(&clients.binary("informer"))?, &[&caller.name])
}

pub(crate) fn kube_rs(cluster: &mut Cluster) -> Result<()> {
    let clients = Clients::build()?;
    let caller = ClientIdentity::new(cluster, &clients, "kube-rs")?;
    run(&caller.client_for(&clients.kube_rs()?)?, &[])
}

pub(crate) fn python(cluster: &mut Cluster) -> Result<()> {
    let (python, script) = clients::ensure_python()?;
    let caller = ClientIdentity::create(cluster, "python")?;
    run(&caller.client_for(&python)?, &[&script.display().to_string(), &caller.name])
}

fn run(binary: &Client, arguments: &[&str]) -> Result<()> {
    let result = binary.try_run(arguments)?;
    ensure!(result.code == 0, "the client exited with code {}:\n{}{}", result.code, result.output, result.errors);
    Ok(())
}
