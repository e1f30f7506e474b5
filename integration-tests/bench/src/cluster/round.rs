//! One run of all phases on a new control plane.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::control_plane::{ControlPlane, Implementation};
use super::load::Load;
use super::summary::{Metric, Phase, Samples};
use super::{Plan, kwok};
use crate::report::machine::load_average;

/// Work that trails a phase by this much, such as writing events, counts toward its CPU time and memory.
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// Lets the work of registering nodes end before the rest begins.
const TIME_BEFORE_REST: Duration = Duration::from_secs(3);

/// The results of a round.
#[derive(Default)]
pub(super) struct Round {
    pub(super) samples: Samples,
    /// At the end of each phase.
    pub(super) load_averages: Vec<f64>,
    /// The responses that the load program got, counted by their encoding or their error status.
    pub(super) responses: BTreeMap<String, usize>,
}

pub(super) async fn run(implementation: Implementation<'_>, plan: &Plan) -> Result<Round> {
    let started = Instant::now();
    let control_plane = ControlPlane::start(implementation, plan).await?;
    let mut recorder = Recorder { control_plane: &control_plane, cpu_before: Duration::ZERO, round: Round::default() };
    recorder.record(Phase::Start, Metric::Time, started.elapsed().as_secs_f64());
    recorder.end_after(Phase::Start, SETTLE_TIME).await?;
    run_with_nodes(&mut recorder, plan).await.with_context(|| control_plane.log_tails())?;
    Ok(recorder.round)
}

async fn run_with_nodes(recorder: &mut Recorder<'_>, plan: &Plan) -> Result<()> {
    let ControlPlane { cluster, kubeconfig, .. } = recorder.control_plane;
    kwok::create_nodes(cluster, plan.nodes.get()).await.context("create the nodes")?;
    let _kwok = kwok::start(plan, kubeconfig)?;
    let mut load = Load::start(plan, kubeconfig)?;
    load.run("prepare").await?;
    tokio::time::sleep(TIME_BEFORE_REST).await;
    recorder.begin()?;
    recorder.end_after(Phase::Rest, Duration::from_secs(plan.rest)).await?;
    let steps =
        [(Phase::Density, "density"), (Phase::Churn, "churn"), (Phase::Sync, "sync"), (Phase::Follow, "follow")];
    for (phase, step) in steps {
        recorder.begin()?;
        let answer = load.run(step).await?;
        recorder.record(phase, Metric::Time, answer.seconds);
        if let Some(p99) = answer.p99_seconds {
            recorder.record(phase, Metric::P99, p99);
        }
        recorder.end_after(phase, SETTLE_TIME).await?;
        recorder.round.responses = load.run("verify").await?.responses;
    }
    Ok(())
}

/// Attributes the control plane's CPU time and peak memory to phases.
struct Recorder<'a> {
    control_plane: &'a ControlPlane,
    cpu_before: Duration,
    round: Round,
}

impl Recorder<'_> {
    fn begin(&mut self) -> Result<()> {
        self.control_plane.reset_peaks()?;
        self.cpu_before = self.control_plane.usage()?.cpu;
        Ok(())
    }

    async fn end_after(&mut self, phase: Phase, delay: Duration) -> Result<()> {
        tokio::time::sleep(delay).await;
        let usage = self.control_plane.usage()?;
        self.record(phase, Metric::Cpu, (usage.cpu - self.cpu_before).as_secs_f64());
        self.record(phase, Metric::Memory, usage.peak as f64);
        self.round.load_averages.push(load_average());
        Ok(())
    }

    fn record(&mut self, phase: Phase, metric: Metric, value: f64) {
        eprintln!("    {}: {}", phase.label(metric), metric.format(value));
        self.round.samples.insert((phase, metric), value);
    }
}
