//! Implements `xebec plan`: previews what `apply` would create and change, and whether the new pods fit. Nothing is
//! stored.
//!
//! ```text
//!  manifests ──dry run──▶ object.rs ──▶ growth.rs: new pods ──┬─▶ scheduling simulation with nodes and pods ──▶ report.rs
//!                            └─ fields.rs: changed fields     └─▶ quotas.rs
//! ```

mod cluster_state;
mod fields;
mod growth;
mod object;
mod quotas;
mod report;
mod scheduling;

pub(in crate::commands) use fields::{FieldChange, changed as changed_fields, is_unchanged, names as item_names};
pub(in crate::commands) use report::short as short_value;
use std::process::ExitCode;

use anyhow::Result;
use growth::PodGrowth;
use object::{PlannedObject, Predictor};
use quotas::Quotas;
use report::{ExceededQuota, GrowingWorkload, Plan};

use crate::args::{Connection, PlanArguments};
use crate::client::{Applier, Kinds, Session};
use crate::commands::advanced::diff::{ERROR_EXIT_CODE, exit_code};
use crate::commands::files;
use crate::print;

pub(crate) async fn run(connection: &Connection, arguments: PlanArguments) -> Result<ExitCode> {
    Ok(exit_code(print_plan(connection, &arguments).await))
}

/// Prints the plan and returns the exit code, which follows that of `diff`.
async fn print_plan(connection: &Connection, arguments: &PlanArguments) -> Result<u8> {
    let plan = build_plan(connection, arguments).await?;
    match report::show(&plan, arguments.output) {
        // The exit code still matters if the reader has closed the pipe.
        Err(error) if !print::is_closed_pipe(&error) => return Err(error),
        _ => {}
    }
    Ok(match plan.objects.iter().any(PlannedObject::is_rejected) {
        true => ERROR_EXIT_CODE,
        false => u8::from(plan.objects.iter().any(PlannedObject::is_change)),
    })
}

async fn build_plan(connection: &Connection, arguments: &PlanArguments) -> Result<Plan> {
    let (session, kinds, manifests) = files::open(connection, arguments.files.require_any()?).await?;
    let owner = &arguments.owner;
    let applier = Applier { manager: &owner.field_manager, force: owner.force_conflicts, dry_run: true };
    let forecast = Predictor { session: &session, kinds: &kinds, manifests: &manifests, applier };
    let mut objects = Vec::new();
    for manifest in &manifests {
        objects.push(forecast.plan_object(manifest).await?);
    }
    let mut builder =
        PlanBuilder { session: &session, kinds: &kinds, quotas: Quotas::default(), plan: Plan::default() };
    let mut new_pods = Vec::new();
    for planned in objects.iter().filter(|planned| planned.is_change()) {
        new_pods.extend(builder.charge(planned).await?);
    }
    builder.schedule(new_pods, &objects).await?;
    Ok(Plan { objects, default_namespace: session.namespace().to_owned(), ..builder.plan })
}

/// The pods that a change creates, and the UIDs of those that they replace.
struct NewPods<'a> {
    planned: &'a PlannedObject,
    growth: PodGrowth,
    old: Vec<String>,
}

/// Checks the changes against the cluster's quotas and capacity.
struct PlanBuilder<'a> {
    session: &'a Session,
    kinds: &'a Kinds,
    quotas: Quotas,
    /// The findings so far, without the objects.
    plan: Plan,
}

impl PlanBuilder<'_> {
    /// Charges a change against the quotas of its namespace, and returns the pods that it creates.
    async fn charge<'p>(&mut self, planned: &'p PlannedObject) -> Result<Option<NewPods<'p>>> {
        let scoped = self.session.in_namespace(&planned.namespace);
        if !planned.namespace.is_empty() && !self.quotas.has_namespace(&planned.namespace) {
            let quotas = cluster_state::quotas(&scoped, self.kinds).await?;
            self.plan.note_unreadable("quotas", quotas.is_none());
            self.quotas.add(&planned.namespace, quotas.unwrap_or_default());
        }
        let before = planned.before.as_ref();
        if let Err(error) = self.quotas.charge_object(before, &planned.after) {
            self.plan.exceeded.push(ExceededQuota::new(planned, None, &error));
        }
        let Some(mut growth) = growth::pod_growth(before, &planned.after) else { return Ok(None) };
        // A bare pod was already defaulted by the dry run, and charged above.
        if planned.after["kind"] == "Pod" {
            return Ok(Some(NewPods { planned, growth, old: Vec::new() }));
        }
        growth.pod = cluster_state::admitted_pod(&scoped, self.kinds, &growth.pod).await?;
        let (mut old, mut replaced) = (Vec::new(), growth.pod.clone());
        if let Some(before) = before.filter(|_| growth.pace.is_some()) {
            old = cluster_state::pods_of(&scoped, self.kinds, before).await?;
            replaced = cluster_state::admitted_pod(&scoped, self.kinds, &growth::pod_of(before)).await?;
        }
        if let Err(rejected) = self.quotas.charge_growth(&growth, &replaced, old.len()) {
            self.plan.exceeded.push(ExceededQuota::new(planned, Some(rejected.pods), &rejected.error));
        }
        Ok(Some(NewPods { planned, growth, old }))
    }

    /// Simulates scheduling the new pods, one change at a time. `planned` holds all objects.
    async fn schedule(&mut self, new_pods: Vec<NewPods<'_>>, planned: &[PlannedObject]) -> Result<()> {
        if new_pods.is_empty() {
            return Ok(());
        }
        let Some(mut room) = cluster_state::load_simulation(self.session, self.kinds).await? else {
            self.plan.note_unreadable("nodes and pods of all namespaces", true);
            return Ok(());
        };
        let profiles = cluster_state::profiles(self.session, self.kinds, planned).await?;
        self.plan.lacks_profiles = profiles.is_none();
        room.set_profiles(profiles);
        self.plan.free = Some(room.free_capacity());
        for NewPods { planned, growth, old } in new_pods {
            let replaced = old.len();
            let fit = room.schedule_growth(&growth, old)?;
            self.plan.growing.push(GrowingWorkload::new(planned, replaced, fit));
        }
        Ok(())
    }
}
