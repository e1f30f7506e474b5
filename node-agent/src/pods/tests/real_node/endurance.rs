//! Long-running tests with thousands of commands and hundreds of containers. `cargo xtask endurance` runs them.

use std::collections::BTreeMap;

use futures::{StreamExt, stream};
use xebec_node_plan::container::service_env::variables;
use xebec_node_plan::network::service::{Port, Protocol, Service, ServiceName};
use xebec_node_plan::pod::observed::Observed;

use super::*;

/// The resources that a process holds.
#[derive(Clone, Copy, Debug)]
struct ProcessUsage {
    files: u64,
    threads: u64,
    kibibytes: u64,
}

impl ProcessUsage {
    /// Returns `None` if the process has exited.
    fn of_pid(pid: i32) -> Option<ProcessUsage> {
        let files = std::fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count() as u64;
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        let number = |name: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(name))?;
            line.split_whitespace().next()?.parse().ok()
        };
        Some(ProcessUsage { files, threads: number("Threads:")?, kibibytes: number("VmRSS:")? })
    }

    /// Allows for normal fluctuation. A leak over thousands of commands would exceed these margins.
    fn has_hardly_grown_since(self, before: ProcessUsage) -> bool {
        self.files <= before.files + 16
            && self.threads <= before.threads + 16
            && self.kibibytes <= before.kibibytes + 32_768
    }
}

/// Returns the usage of this process, which is the agent, and of containerd and its shims.
fn process_usages(machine: &Machine) -> BTreeMap<i32, ProcessUsage> {
    let own_pid = i32::try_from(std::process::id()).unwrap();
    let pids = machine.directory.processes().into_iter().chain([own_pid]);
    pids.filter_map(|pid| Some((pid, ProcessUsage::of_pid(pid)?))).collect()
}

/// Runs `count` commands, eight at a time; each prints its number.
async fn run_commands(fixture: &NodeFixture, count: i32) {
    let run = |number: i32| async move {
        let output = exec(fixture, "busy", &format!("echo {number}; exit {}", number % 3)).await;
        assert_eq!(output, (format!("{number}\n"), Some(number % 3)));
    };
    stream::iter(0..count).map(run).buffer_unordered(8).collect::<Vec<()>>().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `cargo xtask endurance`; takes minutes"]
async fn real_thousands_of_execs_leak_nothing() {
    let Some(machine) = Machine::start("commands").await else { return };
    let mut fixture = machine.fixture().await;
    fixture.assign(&pod("busy", &json!({"containers": [shell("sleep 100000")]}))).await;
    fixture.until("busy", "it runs", Observed::any_running).await;
    run_commands(&fixture, 1000).await;
    let before = process_usages(&machine);
    let started = Instant::now();
    run_commands(&fixture, 9000).await;
    println!("9,000 commands took {:.0?}", started.elapsed());
    let after = process_usages(&machine);
    println!("before {before:#?}\nafter {after:#?}");
    assert_eq!(before.keys().collect::<Vec<_>>(), after.keys().collect::<Vec<_>>(), "the same processes run");
    for (pid, after) in &after {
        assert!(after.has_hardly_grown_since(before[pid]), "process {pid}");
    }
    let pipes = std::fs::read_dir(Layout::new(machine.directory.path()).exec()).unwrap().count();
    assert!(pipes <= 8, "{pipes} commands have leaked their pipes");
    fixture.remove("busy").await;
    fixture.until_removed("busy").await;
    machine.end(fixture).await;
}

/// Returns the environment variables of a hundred Services.
fn hundred_services() -> Vec<(String, String)> {
    let service = |number: u8| {
        let name = ServiceName { namespace: "shop".into(), name: format!("service-{number}") };
        let protocol = Protocol::Tcp;
        let port = Port { name: "http".into(), protocol, port: 80, node_port: 0, endpoints: Default::default() };
        let service = Service { cluster_ip: Some([10, 43, 1, number].into()), ports: vec![port], ..Service::default() };
        (name, service)
    };
    variables(&(0..100).map(service).collect(), "shop", true)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `cargo xtask endurance`; takes minutes"]
async fn real_hundreds_of_containers_are_adopted_by_the_next_agent() {
    const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
    let Some(machine) = Machine::start("hundreds").await else { return };
    let mut fixture = machine.fixture().await;
    fixture.network.set_services(hundred_services());
    let container = |name: &str| json!({"name": name, "image": IMAGE, "command": ["sleep", "100000"]});
    let spec = json!({"containers": NAMES.map(container)});
    let pods: Vec<_> = (0..60).map(|number| pod(&format!("p{number}"), &spec)).collect();
    let uids: Vec<String> = (0..60).map(|number| format!("p{number}")).collect();
    let all_run = |observed: &Observed| NAMES.iter().all(|name| observed.container(name).running().is_some());
    let started = Instant::now();
    for pod in &pods {
        fixture.assign(pod).await;
    }
    let mut before = Vec::new();
    for uid in &uids {
        before.push(fixture.until(uid, "all run", all_run).await);
    }
    println!("300 containers started in {:.0?}", started.elapsed());
    assert_eq!(exec(&fixture, "p0", "env | busybox grep -c _SERVICE_HOST=").await.0, "100\n");
    fixture.close().await;

    let started = Instant::now();
    let runtime = connect(&Layout::new(machine.directory.path()), &machine.supervisor.address()).await;
    let mut fixture = NodeFixture::open(machine.directory.path(), &machine.cgroup, runtime).await;
    println!("the next agent adopted them in {:.1?}", started.elapsed());
    assert_eq!(fixture.adopted, 60);
    for pod in &pods {
        fixture.assign(pod).await;
    }
    fixture.set_assigned_pods(&uids.iter().map(String::as_str).collect::<Vec<_>>()).await;
    for (uid, before) in uids.iter().zip(&before) {
        let after = fixture.until(uid, "all run", all_run).await;
        for name in NAMES {
            assert_eq!(after.container(name).running(), before.container(name).running(), "{name} of {uid}");
        }
    }
    fixture.set_assigned_pods(&[]).await;
    for uid in &uids {
        fixture.until_removed(uid).await;
    }
    machine.end(fixture).await;
}
