//! Runs the rounds and reports their results: progress on standard error, and the table on standard output.

#![allow(clippy::print_stdout, reason = "printing results is the purpose of this binary")]

use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::control_plane::{Implementation, version};
use super::round::{self, Round};
use super::summary::{self, Row, Samples, Spread};
use super::{Plan, chart, table};
use crate::report::machine;
use crate::rig::binary_path;

/// A control plane and its finished rounds.
struct Side<'a> {
    implementation: Implementation<'a>,
    version: String,
    rounds: Vec<Round>,
}

impl<'a> Side<'a> {
    fn new(implementation: Implementation<'a>) -> Result<Side<'a>> {
        Ok(Side { implementation, version: implementation.version()?, rounds: Vec::new() })
    }

    fn samples(&self) -> Vec<Samples> {
        self.rounds.iter().map(|round| round.samples.clone()).collect()
    }

    fn describe(&self) -> Option<String> {
        let load = Spread::of(self.rounds.iter().flat_map(|round| round.load_averages.iter().copied()))?;
        let responses = self.rounds.last()?.responses.iter().map(|(kind, count)| format!("{count} {kind}"));
        let responses = responses.collect::<Vec<_>>().join(", ");
        let load = format!("load average {:.1} to {:.1}", load.min, load.max);
        Some(format!("{}: {load}; responses to the last round's load: {responses}", self.version))
    }
}

/// Runs the plan and prints a Markdown table. Fails if a result is wrong, or if Xebec is behind in any row.
pub async fn compare(plan: &Plan) -> Result<()> {
    let xebec = binary_path(plan.xebec.clone(), "xebec")?;
    let mut sides = vec![Side::new(Implementation::Xebec { binary: &xebec })?];
    if let (false, Some(bin), Some(etcd)) = (plan.alone, &plan.kubernetes, &plan.etcd) {
        sides.push(Side::new(Implementation::Kubernetes { bin, etcd })?);
    }
    let conditions = conditions(plan)?;
    run_rounds(plan, &mut sides).await?;
    let rows = summary::rows(&sides[0].samples(), &sides.get(1).map(Side::samples).unwrap_or_default());
    println!("\n{conditions}");
    for side in sides.iter().filter_map(Side::describe) {
        println!("- {side}");
    }
    print!("\n{}", table::render(&rows));
    if let Some(dir) = &plan.charts {
        write_charts(dir, &rows, &plan.size())?;
    }
    let behind: Vec<String> =
        rows.iter().filter(|row| row.is_behind()).map(|row| row.phase.label(row.metric)).collect();
    ensure!(behind.is_empty(), "Xebec is behind Kubernetes in: {}", behind.join("; "));
    Ok(())
}

/// The sides take turns, so that other load on the machine affects both.
async fn run_rounds(plan: &Plan, sides: &mut [Side<'_>]) -> Result<()> {
    for number in 1..=plan.rounds.get() {
        for side in &mut *sides {
            let name = format!("{}, round {number} of {}", side.implementation.name(), plan.rounds);
            eprintln!("{name}");
            side.rounds.push(round::run(side.implementation, plan).await.context(name)?);
        }
    }
    Ok(())
}

fn conditions(plan: &Plan) -> Result<String> {
    let Plan { informers, updates, rest, masters, rounds, .. } = plan;
    Ok(format!(
        "- {} in {} Deployments, {informers} informers, {updates} updates, {rest} s of rest; Xebec masters: {masters}\n\
         - Median (minimum to maximum) of rounds: {rounds}\n- {} at the start\n- {}",
        plan.size(),
        plan.deployments(),
        machine::describe(),
        version(&plan.kwok)?,
    ))
}

fn write_charts(dir: &Path, rows: &[Row], size: &str) -> Result<()> {
    std::fs::create_dir_all(dir).with_context(|| format!("create {}", dir.display()))?;
    for (name, chart) in chart::render_all(rows, size) {
        let path = dir.join(name);
        std::fs::write(&path, chart).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}
