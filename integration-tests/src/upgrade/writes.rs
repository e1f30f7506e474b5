//! Writes objects with known contents through each master.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::load::samples::{Clock, Sample};
use crate::rest::RestClient;
use crate::shop::NAMESPACE;

/// The interval between two writes of one writer.
const WRITE_INTERVAL: Duration = Duration::from_millis(100);
/// The delay between two attempts at one write.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// The label on every object that the writers create.
pub const LABEL: &str = "of=upgrade";

fn path() -> String {
    format!("/api/v1/namespaces/{NAMESPACE}/configmaps")
}

/// Returns the list path that selects exactly the writers' objects.
pub(super) fn list_path() -> String {
    format!("{}?labelSelector={}", path(), LABEL.replace('=', "%3D"))
}

/// The record of one writer.
#[derive(Default)]
pub(super) struct WriterLog {
    /// The names of the objects whose creation was acknowledged.
    pub(super) acknowledged: Vec<String>,
    pub(super) samples: Vec<Sample>,
}

/// Creates objects in sequence through master `number`, and fails over to the others while it rejects writes.
pub(super) fn write(masters: &[RestClient], number: usize, clock: &Clock) -> WriterLog {
    let (mut written, mut tries) = (WriterLog::default(), 0);
    while clock.is_running() {
        let name = format!("w{number}-{}", written.acknowledged.len());
        let sample = clock.measure(|| create(&masters[(number + tries) % masters.len()], &name, tries > 0));
        let succeeded = sample.failure.is_none();
        written.samples.push(sample);
        if succeeded {
            written.acknowledged.push(name);
        }
        tries = if succeeded { 0 } else { tries + 1 };
        std::thread::sleep(if succeeded { WRITE_INTERVAL } else { RETRY_DELAY });
    }
    written
}

/// Creates an object. On a retry, a conflict counts as success, because an earlier attempt without a response may have
/// created it.
fn create(master: &RestClient, name: &str, is_retry: bool) -> Result<()> {
    let reply = master.send("POST", &path(), "application/json", &object(name).to_string())?;
    ensure!(reply.code == 201 || (is_retry && reply.code == 409), "{} {}", reply.code, reply.body["message"]);
    Ok(())
}

fn object(name: &str) -> Value {
    let (key, value) = LABEL.split_once('=').unwrap_or_default();
    json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": name, "labels": {key: value}},
        "data": content(name),
    })
}

fn content(name: &str) -> Value {
    json!({"text": format!("This is {name}.")})
}

/// Returns the objects as stored by a master, and the list's resource version.
pub(super) fn list(master: &RestClient) -> Result<(Vec<Value>, String)> {
    let list = master.send("GET", &list_path(), "application/json", "")?;
    ensure!(list.code == 200, "{} {}", list.code, list.body["message"]);
    let version = list.body["metadata"]["resourceVersion"].as_str().context("the list has no resourceVersion")?;
    Ok((list.body["items"].as_array().cloned().unwrap_or_default(), version.to_owned()))
}

/// Returns the names of acknowledged objects that are missing or have different contents.
pub(super) fn lost<'a>(written: &'a [WriterLog], stored: &[Value]) -> Vec<&'a str> {
    let stored: BTreeMap<_, _> =
        stored.iter().map(|object| (object["metadata"]["name"].as_str(), &object["data"])).collect();
    let names = written.iter().flat_map(|written| &written.acknowledged).map(String::as_str);
    names.filter(|name| stored.get(&Some(*name)).is_none_or(|data| **data != content(name))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_or_changed_object_is_lost() {
        let acknowledged = ["a", "b", "c"].map(str::to_owned).to_vec();
        let written = [WriterLog { acknowledged, ..WriterLog::default() }];
        let mut changed = object("b");
        changed["data"]["text"] = json!("This is another.");
        assert_eq!(lost(&written, &[object("a"), changed, object("d")]), ["b", "c"]);
    }
}
