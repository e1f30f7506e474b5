//! `xebec autoscale`: a HorizontalPodAutoscaler for what can be scaled.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_api::Quantity;
use xebec_proto::v1::Representation;

use super::create;
use super::selection::{SelectedObject, choose};
use crate::args::{AutoscaleArguments, Connection};
use crate::client::{Kinds, Session};
use crate::{merge, print};

const VERSION: &str = "autoscaling/v2";
const KIND: &str = "HorizontalPodAutoscaler";

/// Runs it.
pub(crate) async fn run(connection: &Connection, arguments: AutoscaleArguments) -> Result<()> {
    let spec = spec(&arguments)?;
    let (session, chosen, mut tally) = choose(connection, &arguments.choice).await?;
    let kinds = Kinds::fetch(&session).await?;
    let session = session.writing(&arguments.outcome.writing);
    for one in &chosen {
        let scaled = autoscale(&session, &kinds, one, &arguments, &spec).await;
        tally.count(scaled.with_context(|| format!("autoscale {}", one.name)))?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

async fn autoscale(
    session: &Session,
    kinds: &Kinds,
    one: &SelectedObject,
    arguments: &AutoscaleArguments,
    spec: &Value,
) -> Result<&'static str> {
    let object = session.get(one.target.clone(), Representation::Object).await?;
    let mut scale = one.target.clone();
    scale.subresource = "scale".to_owned();
    let can_scale = session.find(scale).await?.is_some();
    ensure!(can_scale, "cannot autoscale a {}", object["kind"].as_str().unwrap_or_default());
    let mut made = autoscaler(&object, arguments, spec);
    if arguments.save_config {
        made = merge::remember(&made);
    }
    create::beside(session, kinds, one, made, &arguments.outcome, "autoscaled").await
}

fn autoscaler(object: &Value, arguments: &AutoscaleArguments, spec: &Value) -> Value {
    let name = arguments.name.as_deref().unwrap_or_else(|| print::name(object));
    let mut spec = spec.clone();
    spec["scaleTargetRef"] =
        json!({ "apiVersion": object["apiVersion"], "kind": object["kind"], "name": object["metadata"]["name"] });
    json!({ "apiVersion": VERSION, "kind": KIND, "metadata": { "name": name }, "spec": spec })
}

/// All but its target.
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

/// `70%` of what pods ask for, or an amount for each; a number alone has the unit that people mean.
fn target(amount: &str, unit: &str) -> Result<Value> {
    if let Some(percent) = amount.strip_suffix('%') {
        let percent: u32 = percent.parse().context("a percentage is a whole number")?;
        return Ok(json!({ "type": "Utilization", "averageUtilization": percent }));
    }
    let is_bare = amount.parse::<f64>().is_ok();
    let amount = if is_bare { format!("{amount}{unit}") } else { amount.to_owned() };
    Quantity::parse(&amount)?;
    Ok(json!({ "type": "AverageValue", "averageValue": amount }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Arguments, Command, WorkloadCommand};
    use clap::Parser;

    fn made(flags: &str) -> Result<Value> {
        let line = format!("xebec autoscale deployment web {flags}");
        let Command::Workload(WorkloadCommand::Autoscale(arguments)) = Arguments::parse_from(line.split(' ')).command
        else {
            panic!("{line} autoscales")
        };
        let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}});
        Ok(autoscaler(&web, &arguments, &spec(&arguments)?)["spec"].take())
    }

    #[test]
    fn an_autoscaler_is_made_as_kubectl_makes_it() {
        let target = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"});
        assert_eq!(made("--max=5").expect("good"), json!({"maxReplicas": 5, "scaleTargetRef": target}));
        let spec = made("--min=2 --max=5 --cpu=70% --memory=200").expect("good");
        let metric =
            |name: &str, target: Value| json!({"type": "Resource", "resource": {"name": name, "target": target}});
        let memory = metric("memory", json!({"type": "AverageValue", "averageValue": "200Mi"}));
        let cpu = metric("cpu", json!({"type": "Utilization", "averageUtilization": 70}));
        assert_eq!((&spec["minReplicas"], &spec["metrics"]), (&json!(2), &json!([cpu, memory])));
        assert_eq!(made("--max=5 --cpu-percent=70").expect("good")["metrics"], json!([cpu]));
    }

    #[test]
    fn numbers_that_make_no_sense_are_refused() {
        for flags in ["--max=0", "--max=2 --min=3", "--max=2 --cpu=much", "--max=2 --cpu=x%"] {
            assert!(made(flags).is_err(), "{flags}");
        }
        assert!(made("--max=2 --min=-1").is_ok());
    }
}
