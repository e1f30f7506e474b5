//! Fault injection for a test cluster: finds the leader, and restarts, replaces, powers off and powers on its members.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{Cluster, START_TIMEOUT, STOP_TIMEOUT};
use crate::{cleanup, wait};

impl Cluster {
    /// Returns the output of `xebec cluster status` from the first master that responds.
    pub fn status(&self) -> Result<Value> {
        let numbers = 1..=u8::try_from(self.masters.len()).context("too many masters")?;
        let mut last_error = None;
        for number in numbers {
            match self.client_of(number).run(&["cluster", "status", "-o", "json"]) {
                Ok(output) => return serde_json::from_str(&output).context("parse the cluster status as JSON"),
                Err(error) => last_error = Some(error),
            }
        }
        Err(last_error.context("the cluster has no master")?)
    }

    /// Returns the leader's index in `masters`.
    pub fn leader(&self) -> Result<usize> {
        let status = self.status()?;
        let members = status["members"].as_array().context("the cluster status has no member list")?;
        let leader = members.iter().find(|member| member["leader"] == true).context("the cluster has no leader")?;
        let name = leader["name"].as_str().context("the leader has no name")?;
        self.masters
            .iter()
            .position(|master| master.host.name == name)
            .with_context(|| format!("leader {name} is not a master of this cluster"))
    }

    /// Restarts the master at `index` (zero-based).
    pub fn restart_master(&mut self, index: usize) -> Result<()> {
        self.masters[index].restart(&self.artifacts.xebec)?;
        self.record(self.masters[index].process()?)
    }

    /// Restarts the agent of the worker at `index` (zero-based).
    pub fn restart_worker(&mut self, index: usize) -> Result<()> {
        self.workers[index].restart(&self.artifacts.xebec)?;
        self.record(self.workers[index].process()?)
    }

    /// Stops the master at `index` (zero-based) gracefully and restarts it with another binary.
    pub fn replace_master_binary(&mut self, index: usize, binary: &Path) -> Result<()> {
        self.masters[index].stop(STOP_TIMEOUT)?;
        self.masters[index].restart(binary)?;
        self.record(self.masters[index].process()?)
    }

    /// Stops the agent of the worker at `index` (zero-based) gracefully and restarts it with another binary.
    pub fn replace_worker_binary(&mut self, index: usize, binary: &Path) -> Result<()> {
        self.workers[index].stop(STOP_TIMEOUT)?;
        self.workers[index].restart(binary)?;
        self.record(self.workers[index].process()?)
    }

    /// Stops all masters, then starts them again.
    pub fn restart_all_masters(&mut self) -> Result<()> {
        self.masters.iter_mut().try_for_each(|master| master.stop(STOP_TIMEOUT))?;
        (0..self.masters.len()).try_for_each(|index| self.restart_master(index))?;
        self.wait_until_all_masters_serve()
    }

    /// Waits until each master serves requests itself and knows the leader.
    pub fn wait_until_all_masters_serve(&mut self) -> Result<()> {
        let numbers = 1..=u8::try_from(self.masters.len()).context("too many masters")?;
        let clients: Vec<_> = numbers.map(|number| self.client_of(number)).collect();
        wait::until("all masters to serve", START_TIMEOUT, || {
            self.check_running()?;
            for client in &clients {
                let status: Value = serde_json::from_str(&client.run(&["cluster", "status", "-o", "json"])?)?;
                ensure!(status["leaderId"] != 0, "a master has no leader");
                client.run(&["get", "namespaces", "-o", "name"])?;
            }
            Ok(())
        })
    }

    /// Simulates a power failure: freezes the agent and disconnects the host from the network.
    pub fn power_off(&mut self, worker: usize) -> Result<()> {
        self.workers[worker].cable.unplug()?;
        self.workers[worker].process()?.freeze()
    }

    /// Kills a worker's agent, runtime and containers, and disconnects it. Unlike in a real power cut, unsynced writes
    /// survive.
    pub fn crash_worker(&mut self, index: usize) -> Result<()> {
        let worker = &mut self.workers[index];
        worker.cable.unplug()?;
        worker.kill()?;
        cleanup::crash(worker.directory())?;
        std::fs::write(worker.directory().join("boot-id.json"), "\"earlier\"").context("change the boot ID")
    }

    /// Starts a worker after [`Self::crash_worker`].
    pub fn boot_worker(&mut self, index: usize) -> Result<()> {
        self.workers[index].cable.plug()?;
        self.restart_worker(index)
    }

    /// Reconnects the host and resumes its frozen agent.
    pub fn power_on(&mut self, worker: usize) -> Result<()> {
        self.workers[worker].cable.plug()?;
        self.workers[worker].process()?.thaw()
    }
}
