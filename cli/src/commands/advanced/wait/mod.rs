//! Implements `xebec wait`: waits until objects meet a condition.

mod condition;

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use condition::Condition;
use serde_json::Value;
use tokio::time::Instant;
use xebec_proto::v1::Representation;

use crate::args::{Connection, DryRun, PrintOptions, WaitArguments};
use crate::client::Session;
use crate::commands::poll::poll_until;
use crate::commands::selection::{SelectedObject, choose, local_files};
use crate::commands::show_as;
use crate::commands::tally::Tally;
use crate::{manifest, print};

/// Time between lists while `--for=create` waits for a selector to match.
const SELECTOR_INTERVAL: Duration = Duration::from_millis(500);

/// Runs `xebec wait`. The timeout applies to all objects together.
pub(crate) async fn run(connection: &Connection, arguments: WaitArguments) -> Result<()> {
    let mut conditions = arguments.conditions.iter().map(|text| text.parse()).collect::<Result<Vec<Condition>, _>>()?;
    conditions.sort_by_key(|condition| *condition != Condition::Created); // Wait for creation first.
    if arguments.local {
        return check_local_files(&arguments, &conditions);
    }
    let deadline = Instant::now() + arguments.timeout.0;
    let (session, chosen, mut tally) = loop {
        let (session, chosen, tally) = choose(connection, &arguments.choice).await?;
        let awaits_match = chosen.is_empty() && !tally.has_failed() && conditions.contains(&Condition::Created);
        if !awaits_match || Instant::now() >= deadline {
            break (session, chosen, tally);
        }
        tokio::time::sleep(SELECTOR_INTERVAL).await;
    };
    ensure!(!chosen.is_empty() || conditions.contains(&Condition::Deleted), "no matching resources found");
    for selected in &chosen {
        tally.count(wait(&session, selected, &conditions, (deadline, &arguments.printing)).await)?;
    }
    tally.finish()
}

async fn wait(
    session: &Session,
    selected: &SelectedObject,
    conditions: &[Condition],
    (deadline, printing): (Instant, &PrintOptions),
) -> Result<&'static str> {
    let mut last_seen = Value::Null;
    if !conditions.iter().any(Condition::allows_absence) {
        last_seen = session.get(selected.target.clone(), Representation::Object).await?;
    }
    for condition in conditions {
        let met = poll_until(session, &selected.target, Some(deadline), |object| {
            let is_met = condition.is_met(object.as_ref());
            if let Some(object) = object {
                last_seen = object;
            }
            Ok(is_met.then_some(()))
        });
        if met.await?.is_none() {
            bail!("timed out waiting for the condition on {}/{}", selected.target.resource, selected.target.name);
        }
        show(&selected.name, printing, &last_seen)?;
    }
    Ok("met")
}

/// Prints an object that met the condition. As in kubectl, one that was deleted before the wait is not printed.
fn show(name: &str, printing: &PrintOptions, object: &Value) -> Result<()> {
    if object.is_null() { Ok(()) } else { show_as(name, printing, "condition met", object, DryRun::None) }
}

fn check_local_files(arguments: &WaitArguments, conditions: &[Condition]) -> Result<()> {
    let mut tally = Tally::default();
    for manifest in manifest::read_all(local_files(&arguments.choice, DryRun::None)?)? {
        let name = print::qualified_name_of(&manifest.object);
        let is_met = conditions.iter().all(|condition| condition.is_met(Some(&manifest.object)));
        let print_result = match is_met {
            true => show(&name, &arguments.printing, &manifest.object),
            false => Err(anyhow::anyhow!("condition not met by {name}")),
        };
        tally.count(print_result.map(|()| "met"))?;
    }
    tally.finish()
}
