//! Runs the web console's browser tests in `cli/console/tests`. The project `failover` kills the first master.

use std::time::Duration;

use anyhow::Result;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::console::ConsoleTools;

const STOP_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let tools = ConsoleTools::with_browser()?;
    restart_masters(cluster, Some("0.0.0.0:6480"))?;
    let env = [
        ("FIRST_MASTER_PID", cluster.masters[0].process()?.pid().to_string()),
        ("SECOND_MASTER_CONSOLE", format!("https://{}:6480", cluster.masters[1].host.address)),
    ];
    let client = cluster.client_of(1);
    let test = |project| tools.test(project, cluster.binary(), client.kubeconfig(), &env);
    let result = test("cluster").and(test("failover"));
    result.and(restart_masters(cluster, None))
}

/// Begins with the first master, which may be dead.
fn restart_masters(cluster: &mut Cluster, console_address: Option<&str>) -> Result<()> {
    for index in 0..cluster.masters.len() {
        cluster.masters[index].stop(STOP_TIMEOUT)?;
        cluster.masters[index].set_flag("--console-listen", console_address);
        cluster.restart_master(index)?;
        cluster.wait_until_all_masters_serve()?;
    }
    Ok(())
}
