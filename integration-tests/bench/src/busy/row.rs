//! One result row: a run with a fixed number of busy processes per core.

use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use tokio::time::{Instant, timeout_at};
use xebec_integration_tests::load::cpu_load::CpuLoad;

use super::Plan;
use super::cluster::Cluster;
use super::writes::{Server, longest_gap};
use crate::client::Connection;
use crate::report::machine::load_average;
use crate::rig::{Cluster as Members, Node};

/// The result for Xebec's store or for etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StoreResult {
    /// Growth of the Raft term; each new leader has a new term.
    pub(super) leader_changes: u64,
    /// The longest time without a successful write.
    pub(super) gap: Duration,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Row {
    pub(super) processes: usize,
    pub(super) xebec: StoreResult,
    pub(super) etcd: Option<StoreResult>,
    /// How long the rollout took, if it finished.
    pub(super) rollout: Option<Duration>,
    /// Number of nodes that were marked NotReady, although all were running.
    pub(super) not_ready: usize,
    pub(super) load_average: f64,
}

impl Row {
    /// Whether Xebec had no more leader changes than etcd; `None` if etcd did not run.
    pub(super) fn is_steady(&self) -> Option<bool> {
        self.etcd.map(|etcd| self.xebec.leader_changes <= etcd.leader_changes)
    }

    /// Whether each target is met.
    pub(super) fn targets(&self) -> impl Iterator<Item = bool> {
        self.is_steady().into_iter().chain([self.rollout.is_some(), self.not_ready == 0])
    }
}

/// Runs one row.
pub(super) async fn run(
    plan: &Plan,
    processes: usize,
    cluster: &mut Cluster,
    members: Option<&Members>,
) -> Result<Row> {
    let before = (cluster.term()?, cluster.nodes().await?, term(members).await?);
    let cpu_load = CpuLoad::start(processes)?;
    let (start, masters) = (Instant::now(), cluster.masters());
    let end = start + plan.row_duration();
    let etcd = members.map_or(&[][..], |members| &members.nodes[..]);
    let (gap, etcd_gap, rollout) =
        tokio::join!(longest_gap(&masters, end), longest_gap(etcd, end), timeout_at(end, cluster.roll_out()),);
    let load_average = load_average();
    drop(cpu_load);
    cluster.check()?;
    let xebec = StoreResult { leader_changes: cluster.term()?.saturating_sub(before.0), gap };
    let etcd_changes = term(members).await?.saturating_sub(before.2);
    let etcd = members.map(|_| StoreResult { leader_changes: etcd_changes, gap: etcd_gap });
    let not_ready = cluster.nodes().await?.iter().zip(&before.1).filter(|(now, before)| now != before).count();
    Ok(Row { processes, xebec, etcd, rollout: rollout.ok(), not_ready, load_average })
}

/// Returns the latest Raft term among the etcd members.
async fn term(members: Option<&Members>) -> Result<u64> {
    let mut newest = 0;
    for node in members.iter().flat_map(|members| &members.nodes) {
        let status =
            Connection::open(node.address).await?.status().await.context("get the status of an etcd member")?;
        newest = newest.max(status.raft_term);
    }
    Ok(newest)
}

impl Server for Node {
    type Connection = Connection;

    async fn connect(&self) -> Result<Connection> {
        Ok(Connection::open(self.address).await?)
    }

    async fn write(&self, connection: &Connection) -> Result<()> {
        let key = format!("/busy/{}", self.address);
        Ok(connection.put(key.into(), Bytes::from_static(b"busy")).await.map(drop)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_target_is_evaluated() {
        let store = |leader_changes: u64| StoreResult { leader_changes, gap: Duration::ZERO };
        let rollout = Some(Duration::from_secs(3));
        let row = Row { processes: 8, xebec: store(1), etcd: Some(store(1)), rollout, not_ready: 0, load_average: 9.0 };
        assert_eq!(row.targets().collect::<Vec<_>>(), [true, true, true]);
        let worse = Row { xebec: store(2), rollout: None, not_ready: 1, ..row.clone() };
        assert_eq!(worse.targets().collect::<Vec<_>>(), [false, false, false]);
        let without_etcd = Row { etcd: None, ..row };
        assert_eq!(without_etcd.targets().count(), 2);
    }
}
