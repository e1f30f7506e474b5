//! `xebec taint`: what keeps pods from nodes.

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};
use xebec_api::names;

use super::nodes::{Node, meant};
use super::selection::by_name;
use super::show;
use super::tally::Tally;
use crate::args::{Choice, Connection, DryRun, Filter, TaintArguments};
use crate::client::{self, Session};

const EFFECTS: [&str; 3] = ["NoSchedule", "PreferNoSchedule", "NoExecute"];
/// Controllers taint nodes too: so often is a change made anew that met one of theirs.
const ATTEMPTS: usize = 10;

/// A taint as it is written on a command line; without an effect, all of its key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Taint {
    key: String,
    value: String,
    effect: String,
}

/// What a command line wants.
#[derive(Debug, Default, PartialEq, Eq)]
struct Changes {
    added: Vec<Taint>,
    removed: Vec<Taint>,
}

/// Runs it.
pub(crate) async fn run(connection: &Connection, arguments: TaintArguments) -> Result<()> {
    let (mut what, changes) = split(&arguments.words)?;
    let kind = if what[0].contains('/') { "nodes".to_owned() } else { what.remove(0) };
    let is_named = !arguments.all && arguments.selector.is_none();
    ensure!(
        !is_named || !what.is_empty(),
        "at least one resource name must be specified since 'all' parameter is not set"
    );
    ensure!(is_named || what.is_empty(), "name nodes, or choose them with -l or --all, but not both");
    let filter = Filter { selector: arguments.selector.clone(), ..Filter::default() };
    let choice = Choice { what: by_name(&kind, &what), filter, all: arguments.all, ..Choice::default() };
    let (session, nodes) = meant(connection, &choice).await?;
    let session = session.writing(&arguments.outcome.writing);
    let mut tally = Tally::default();
    for node in nodes {
        tally.count(taint(&session, node, &changes, &arguments).await)?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

/// A list of taints is a value of its own, so it is only written over the one that was read.
async fn taint(
    session: &Session,
    mut node: Node,
    changes: &Changes,
    arguments: &TaintArguments,
) -> Result<&'static str> {
    for _ in 0..ATTEMPTS {
        let (taints, done) = change(&node.object, changes, arguments.overwrite)?;
        let taints = if taints.is_empty() { Value::Null } else { Value::Array(taints) };
        if arguments.outcome.dry_run == DryRun::Client {
            if let Some(spec) = node.object.get_mut("spec").and_then(Value::as_object_mut) {
                spec.insert("taints".to_owned(), taints);
            }
            return show(&arguments.outcome.printing, done, node.object, DryRun::Client).map(|()| done);
        }
        let version = &node.object["metadata"]["resourceVersion"];
        let patch = json!({ "metadata": { "resourceVersion": version }, "spec": { "taints": taints } });
        match session.merge(node.target.clone(), &patch, arguments.outcome.dry_run == DryRun::Server).await {
            Ok(changed) => {
                return show(&arguments.outcome.printing, done, changed, arguments.outcome.dry_run).map(|()| done);
            }
            Err(error) if client::is(&error, tonic::Code::Aborted) => node = node.again(session).await?,
            Err(error) => return Err(error),
        }
    }
    bail!("{} changes all the time; try again", node.called)
}

/// Nodes first, then taints.
fn split(words: &[String]) -> Result<(Vec<String>, Changes)> {
    let is_taint = |word: &String| word.contains(['=', ':']) || word.ends_with('-');
    let first = words.iter().position(is_taint).unwrap_or(words.len());
    let (what, taints) = words.split_at(first);
    if let Some(word) = taints.iter().find(|word| !is_taint(word)) {
        bail!("all resources must be specified before taint changes: {word}");
    }
    ensure!(!what.is_empty(), "one or more resources must be specified as <resource> <name>");
    ensure!(!taints.is_empty(), "at least one taint update is required");
    Ok((what.to_vec(), parse_all(taints)?))
}

fn parse_all(words: &[String]) -> Result<Changes> {
    let mut changes = Changes::default();
    for word in words {
        match word.strip_suffix('-') {
            Some(rest) => changes.removed.push(Taint { value: String::new(), ..parse(rest)? }),
            None => {
                let taint = parse(word)?;
                ensure!(!taint.effect.is_empty(), "invalid taint spec: {word}");
                let is_double = changes.added.iter().any(|other| other.is_meant_by(&taint));
                ensure!(!is_double, "duplicated taints with the same key and effect: {word}");
                changes.added.push(taint);
            }
        }
    }
    let both = |removed: &&Taint| changes.added.iter().any(|added| added.is_meant_by(removed));
    let both: Vec<String> = changes.removed.iter().filter(both).map(Taint::to_text).collect();
    let both = both.join(", ");
    ensure!(both.is_empty(), "can not both modify and remove the following taint(s) in the same command: {both}");
    Ok(changes)
}

/// `key=value:Effect`, `key:Effect` or `key`.
fn parse(text: &str) -> Result<Taint> {
    let (pair, effect) = text.split_once(':').map_or((text, None), |(pair, effect)| (pair, Some(effect)));
    if let Some(effect) = effect {
        ensure!(EFFECTS.contains(&effect), "invalid taint effect: {effect}, unsupported taint effect");
    }
    let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
    let problem = names::qualified_name(key).and_then(|()| names::label_value(value)).err();
    ensure!(problem.is_none(), "invalid taint spec: {text}, {}", problem.unwrap_or_default());
    let effect = effect.unwrap_or_default();
    Ok(Taint { key: key.to_owned(), value: value.to_owned(), effect: effect.to_owned() })
}

impl Taint {
    /// Whether `other` names this one: by its key, and by its effect if it has any.
    fn is_meant_by(&self, other: &Taint) -> bool {
        self.key == other.key && (other.effect.is_empty() || self.effect == other.effect)
    }

    fn to_text(&self) -> String {
        let value = if self.value.is_empty() { String::new() } else { format!("={}", self.value) };
        let effect = if self.effect.is_empty() { String::new() } else { format!(":{}", self.effect) };
        format!("{}{value}{effect}", self.key)
    }

    fn of(value: &Value) -> Taint {
        let text = |name: &str| value[name].as_str().unwrap_or_default().to_owned();
        Taint { key: text("key"), value: text("value"), effect: text("effect") }
    }

    fn to_value(&self) -> Value {
        let mut value = json!({ "key": self.key, "effect": self.effect });
        if !self.value.is_empty() {
            value["value"] = json!(self.value);
        }
        value
    }
}

/// The node's taints after the changes, and how these are called.
fn change(node: &Value, changes: &Changes, overwrite: bool) -> Result<(Vec<Value>, &'static str)> {
    let present = node["spec"]["taints"].as_array().cloned().unwrap_or_default();
    let is_there = |taint: &Taint| present.iter().any(|other| Taint::of(other).is_meant_by(taint));
    let known: Vec<&str> =
        changes.added.iter().filter(|taint| is_there(taint)).map(|taint| taint.key.as_str()).collect();
    let name = node["metadata"]["name"].as_str().unwrap_or_default();
    ensure!(
        overwrite || known.is_empty(),
        "node {name} already has {} taint(s) with same effect(s) and --overwrite is false",
        known.join(",")
    );
    if let Some(taint) = changes.removed.iter().find(|taint| !is_there(taint)) {
        bail!("taint {:?} not found", taint.to_text());
    }
    let done = match (known.len() < changes.added.len(), !changes.removed.is_empty()) {
        _ if overwrite => "modified",
        (true, true) => "modified",
        (true, false) => "tainted",
        (false, _) => "untainted",
    };
    let mentioned = || changes.added.iter().chain(&changes.removed);
    let kept = present.iter().filter(|other| !mentioned().any(|taint| Taint::of(other).is_meant_by(taint)));
    Ok((changes.added.iter().map(Taint::to_value).chain(kept.cloned()).collect(), done))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    fn node(taints: Value) -> Value {
        json!({"metadata": {"name": "n1"}, "spec": {"taints": taints}})
    }

    fn check(line: &str, overwrite: bool, expected: Result<(&[&str], &str), &str>) {
        let node = node(json!([
            {"key": "disk", "value": "ssd", "effect": "NoSchedule", "timeAdded": "2030-01-01T00:00:00Z"},
            {"key": "disk", "effect": "NoExecute"},
        ]));
        let found = split(&words(line)).and_then(|(_, changes)| change(&node, &changes, overwrite));
        let found = found.map(|(taints, done)| {
            (taints.iter().map(|taint| Taint::of(taint).to_text()).collect::<Vec<_>>(), done.to_owned())
        });
        let expected = expected
            .map(|(taints, done)| (taints.iter().map(|taint| (*taint).to_owned()).collect::<Vec<_>>(), done.to_owned()))
            .map_err(str::to_owned);
        assert_eq!(found.map_err(|error| error.to_string()), expected, "{line}");
    }

    #[test]
    fn taints_are_set_and_removed() {
        let (ssd, execute) = ("disk=ssd:NoSchedule", "disk:NoExecute");
        check("node n1 a=b:NoSchedule", false, Ok((&["a=b:NoSchedule", ssd, execute], "tainted")));
        check("node n1 a:NoSchedule", false, Ok((&["a:NoSchedule", ssd, execute], "tainted")));
        check("node n1 disk:NoExecute-", false, Ok((&[ssd], "untainted")));
        check("node n1 disk-", false, Ok((&[], "untainted")));
        check("node n1 a:NoSchedule disk-", false, Ok((&["a:NoSchedule"], "modified")));
        check("node n1 disk=hdd:NoSchedule", true, Ok((&["disk=hdd:NoSchedule", execute], "modified")));
    }

    #[test]
    fn what_is_kept_is_kept_whole() {
        let taint = json!({"key": "x", "effect": "NoExecute", "timeAdded": "2030-01-01T00:00:00Z"});
        let (_, changes) = split(&words("node n1 a:NoSchedule")).expect("good");
        let (taints, _) = change(&node(json!([taint])), &changes, false).expect("it is possible");
        assert_eq!(taints, [json!({"key": "a", "effect": "NoSchedule"}), taint]);
    }

    #[test]
    fn what_kubectl_refuses_is_refused() {
        let there = "node n1 already has disk taint(s) with same effect(s) and --overwrite is false";
        check("node n1 disk=hdd:NoSchedule", false, Err(there));
        check("node n1 nope-", false, Err("taint \"nope\" not found"));
        check("node n1 disk:PreferNoSchedule-", false, Err("taint \"disk:PreferNoSchedule\" not found"));
        check("node n1 a=b:Never", false, Err("invalid taint effect: Never, unsupported taint effect"));
        check("node n1 a=b", false, Err("invalid taint spec: a=b"));
        check("node a:NoSchedule n1", false, Err("all resources must be specified before taint changes: n1"));
        check("node n1", false, Err("at least one taint update is required"));
        check("a:NoSchedule", false, Err("one or more resources must be specified as <resource> <name>"));
        let both = "can not both modify and remove the following taint(s) in the same command: a";
        check("node n1 a:NoSchedule a-", false, Err(both));
        let twice = "duplicated taints with the same key and effect: a=b:NoSchedule";
        check("node n1 a:NoSchedule a=b:NoSchedule", false, Err(twice));
        assert!(parse("-x:NoSchedule").is_err() && parse("a=b c:NoSchedule").is_err());
    }
}
