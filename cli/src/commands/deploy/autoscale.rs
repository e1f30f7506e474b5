//! Implements `xebec autoscale`: creates a HorizontalPodAutoscaler for a scalable object.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_model::Quantity;
use xebec_proto::v1::Representation;

use crate::args::{AutoscaleArguments, Connection};
use crate::client::{Kinds, Session};
use crate::commands::basic::create;
use crate::commands::selection::{SelectedObject, choose};
use crate::{merge, print};

const VERSION: &str = "autoscaling/v2";
const KIND: &str = "HorizontalPodAutoscaler";

pub(crate) async fn run(connection: &Connection, arguments: AutoscaleArguments) -> Result<()> {
    let spec = spec(&arguments)?;
    let (session, chosen, mut tally) = choose(connection, &arguments.choice).await?;
    let kinds = Kinds::fetch(&session).await?;
    let session = session.writing(&arguments.outcome.writing);
    for selected in &chosen {
        let scaled = autoscale(&session, &kinds, selected, &arguments, &spec).await;
        tally.count(scaled.with_context(|| format!("autoscale {}", selected.name)))?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

async fn autoscale(
    session: &Session,
    kinds: &Kinds,
    selected: &SelectedObject,
    arguments: &AutoscaleArguments,
    spec: &Value,
) -> Result<&'static str> {
    let object = session.get(selected.target.clone(), Representation::Object).await?;
    let mut scale = selected.target.clone();
    scale.subresource = "scale".to_owned();
    let can_scale = session.find(scale).await?.is_some();
    ensure!(can_scale, "cannot autoscale a {}", object["kind"].as_str().unwrap_or_default());
    let mut hpa = autoscaler(&object, arguments, spec);
    if arguments.save_config {
        hpa = merge::with_last_applied(&hpa);
    }
    create::create_for(session, kinds, selected, hpa, &arguments.outcome, "autoscaled").await
}

fn autoscaler(object: &Value, arguments: &AutoscaleArguments, spec: &Value) -> Value {
    let name = arguments.name.as_deref().unwrap_or_else(|| print::name(object));
    let mut spec = spec.clone();
    spec["scaleTargetRef"] =
        json!({ "apiVersion": object["apiVersion"], "kind": object["kind"], "name": object["metadata"]["name"] });
    json!({ "apiVersion": VERSION, "kind": KIND, "metadata": { "name": name }, "spec": spec })
}

/// Builds the spec, except for `scaleTargetRef`.
fn spec(arguments: &AutoscaleArguments) -> Result<Value> {
    let (min, max) = (arguments.min.filter(|min| *min > 0), arguments.max);
    ensure!(max >= 1, "--max=MAXPODS is required and must be at least 1, max: {max}");
    if let Some(min) = min {
        ensure!(max >= min, "--max=MAXPODS must be larger or equal to --min=MINPODS, max: {max}, min: {min}");
    }
    let percent = arguments.cpu_percent.filter(|percent| *percent > 0).map(|percent| format!("{percent}%"));
    let cpu = arguments.cpu.clone().or(percent);
    let mut metrics = Vec::new();
    for (name, amount, unit) in [("cpu", &cpu, "m"), ("memory", &arguments.memory, "Mi")] {
        if let Some(amount) = amount {
            let target =
                target(amount.trim(), unit).with_context(|| format!("invalid resource {name} value: {amount}"))?;
            metrics.push(json!({ "type": "Resource", "resource": { "name": name, "target": target } }));
        }
    }
    let mut spec = json!({ "maxReplicas": max });
    if let Some(min) = min {
        spec["minReplicas"] = json!(min);
    }
    if !metrics.is_empty() {
        spec["metrics"] = Value::Array(metrics);
    }
    Ok(spec)
}

/// Parses a percentage of the request (`70%`) or an amount per pod. A bare number gets `unit`.
fn target(amount: &str, unit: &str) -> Result<Value> {
    if let Some(percent) = amount.strip_suffix('%') {
        let percent: u32 = percent.parse().context("a percentage must be a whole number")?;
        return Ok(json!({ "type": "Utilization", "averageUtilization": percent }));
    }
    let is_bare = amount.parse::<f64>().is_ok();
    let amount = if is_bare { format!("{amount}{unit}") } else { amount.to_owned() };
    Quantity::parse(&amount)?;
    Ok(json!({ "type": "AverageValue", "averageValue": amount }))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Arguments, Command, WorkloadCommand};

    fn spec_for(flags: &str) -> Result<Value> {
        let line = format!("xebec autoscale deployment web {flags}");
        let Command::Workload(WorkloadCommand::Autoscale(arguments)) = Arguments::parse_from(line.split(' ')).command
        else {
            panic!("{line} should parse as autoscale")
        };
        let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}});
        Ok(autoscaler(&web, &arguments, &spec(&arguments)?)["spec"].take())
    }

    #[test]
    fn autoscaler_matches_kubectl() {
        let target = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"});
        assert_eq!(spec_for("--max=5").unwrap(), json!({"maxReplicas": 5, "scaleTargetRef": target}));
        let spec = spec_for("--min=2 --max=5 --cpu=70% --memory=200").unwrap();
        let metric =
            |name: &str, target: Value| json!({"type": "Resource", "resource": {"name": name, "target": target}});
        let memory = metric("memory", json!({"type": "AverageValue", "averageValue": "200Mi"}));
        let cpu = metric("cpu", json!({"type": "Utilization", "averageUtilization": 70}));
        assert_eq!((&spec["minReplicas"], &spec["metrics"]), (&json!(2), &json!([cpu, memory])));
        assert_eq!(spec_for("--max=5 --cpu-percent=70").unwrap()["metrics"], json!([cpu]));
    }

    #[test]
    fn invalid_numbers_are_rejected() {
        for flags in ["--max=0", "--max=2 --min=3", "--max=2 --cpu=much", "--max=2 --cpu=x%"] {
            assert!(spec_for(flags).is_err(), "{flags}");
        }
        assert!(spec_for("--max=2 --min=-1").is_ok());
    }
}
