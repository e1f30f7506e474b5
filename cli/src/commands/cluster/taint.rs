//! Implements `xebec taint`: adds and removes node taints.

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};
use xebec_model::names;

use super::nodes::{SelectedNode, fetch_selected};
use crate::args::{Connection, DryRun, Filter, ObjectSelection, TaintArguments};
use crate::client::{self, Session};
use crate::commands::selection::by_name;
use crate::commands::show;
use crate::commands::tally::Tally;

const EFFECTS: [&str; 3] = ["NoSchedule", "PreferNoSchedule", "NoExecute"];
/// Number of attempts on an update conflict. Controllers change taints too.
const ATTEMPTS: usize = 10;

/// A taint from the command line. An empty effect matches every taint with that key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Taint {
    key: String,
    value: String,
    effect: String,
}

/// The taint changes requested on the command line.
#[derive(Debug, Default, PartialEq, Eq)]
struct Changes {
    added: Vec<Taint>,
    removed: Vec<Taint>,
}

pub(crate) async fn run(connection: &Connection, arguments: TaintArguments) -> Result<()> {
    let (mut resources, changes) = split(&arguments.words)?;
    let kind = if resources[0].contains('/') { "nodes".to_owned() } else { resources.remove(0) };
    let is_named = !arguments.all && arguments.selector.is_none();
    ensure!(
        !is_named || !resources.is_empty(),
        "at least one resource name must be specified since 'all' parameter is not set"
    );
    ensure!(is_named || resources.is_empty(), "node names cannot be combined with -l or --all");
    let filter = Filter { selector: arguments.selector.clone(), ..Filter::default() };
    let choice =
        ObjectSelection { what: by_name(&kind, &resources), filter, all: arguments.all, ..ObjectSelection::default() };
    let (session, nodes) = fetch_selected(connection, &choice).await?;
    let session = session.writing(&arguments.outcome.writing);
    let mut tally = Tally::default();
    for node in nodes {
        tally.count(taint(&session, node, &changes, &arguments).await)?;
    }
    tally.finish_as(arguments.outcome.dry_run)
}

/// Updates the taints of one node. The list is replaced as a whole, so the patch is conditional on the resourceVersion
/// that was read.
async fn taint(
    session: &Session,
    mut node: SelectedNode,
    changes: &Changes,
    arguments: &TaintArguments,
) -> Result<&'static str> {
    for _ in 0..ATTEMPTS {
        let (taints, verb) = apply_changes(&node.object, changes, arguments.overwrite)?;
        let taints = if taints.is_empty() { Value::Null } else { Value::Array(taints) };
        if arguments.outcome.dry_run == DryRun::Client {
            if let Some(spec) = node.object.get_mut("spec").and_then(Value::as_object_mut) {
                spec.insert("taints".to_owned(), taints);
            }
            return show(&arguments.outcome.printing, verb, node.object, DryRun::Client).map(|()| verb);
        }
        let version = &node.object["metadata"]["resourceVersion"];
        let patch = json!({ "metadata": { "resourceVersion": version }, "spec": { "taints": taints } });
        match session.merge(node.target.clone(), &patch, arguments.outcome.dry_run == DryRun::Server).await {
            Ok(changed) => {
                return show(&arguments.outcome.printing, verb, changed, arguments.outcome.dry_run).map(|()| verb);
            }
            Err(error) if client::has_code(&error, tonic::Code::Aborted) => node = node.refetch(session).await?,
            Err(error) => return Err(error),
        }
    }
    bail!("cannot update {}: too many conflicts; try again", node.display_name)
}

/// Splits the arguments into the nodes and the taint changes that follow them.
fn split(words: &[String]) -> Result<(Vec<String>, Changes)> {
    let is_taint = |word: &String| word.contains(['=', ':']) || word.ends_with('-');
    let first = words.iter().position(is_taint).unwrap_or(words.len());
    let (resources, taints) = words.split_at(first);
    if let Some(word) = taints.iter().find(|word| !is_taint(word)) {
        bail!("all resources must be specified before taint changes: {word}");
    }
    ensure!(!resources.is_empty(), "one or more resources must be specified as <resource> <name>");
    ensure!(!taints.is_empty(), "at least one taint update is required");
    Ok((resources.to_vec(), parse_all(taints)?))
}

fn parse_all(words: &[String]) -> Result<Changes> {
    let mut changes = Changes::default();
    for word in words {
        match word.strip_suffix('-') {
            Some(rest) => changes.removed.push(Taint { value: String::new(), ..parse(rest)? }),
            None => {
                let taint = parse(word)?;
                ensure!(!taint.effect.is_empty(), "invalid taint spec: {word}");
                let is_duplicate = changes.added.iter().any(|other| other.is_matched_by(&taint));
                ensure!(!is_duplicate, "duplicated taints with the same key and effect: {word}");
                changes.added.push(taint);
            }
        }
    }
    let both = |removed: &&Taint| changes.added.iter().any(|added| added.is_matched_by(removed));
    let both: Vec<String> = changes.removed.iter().filter(both).map(Taint::to_text).collect();
    let both = both.join(", ");
    ensure!(both.is_empty(), "can not both modify and remove the following taint(s) in the same command: {both}");
    Ok(changes)
}

/// Parses `key=value:Effect`, `key:Effect` or `key`.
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
    /// Whether `other` matches this taint by key and, if `other` has one, by effect.
    fn is_matched_by(&self, other: &Taint) -> bool {
        self.key == other.key && (other.effect.is_empty() || self.effect == other.effect)
    }

    fn to_text(&self) -> String {
        let value = if self.value.is_empty() { String::new() } else { format!("={}", self.value) };
        let effect = if self.effect.is_empty() { String::new() } else { format!(":{}", self.effect) };
        format!("{}{value}{effect}", self.key)
    }

    fn from_value(value: &Value) -> Taint {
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

/// Returns the node's taints after the changes, and the verb to print, such as `tainted`.
fn apply_changes(node: &Value, changes: &Changes, overwrite: bool) -> Result<(Vec<Value>, &'static str)> {
    let present = node["spec"]["taints"].as_array().cloned().unwrap_or_default();
    let exists = |taint: &Taint| present.iter().any(|other| Taint::from_value(other).is_matched_by(taint));
    let existing: Vec<&str> =
        changes.added.iter().filter(|taint| exists(taint)).map(|taint| taint.key.as_str()).collect();
    let name = node["metadata"]["name"].as_str().unwrap_or_default();
    ensure!(
        overwrite || existing.is_empty(),
        "node {name} already has {} taint(s) with same effect(s) and --overwrite is false",
        existing.join(",")
    );
    if let Some(taint) = changes.removed.iter().find(|taint| !exists(taint)) {
        bail!("taint {:?} not found", taint.to_text());
    }
    let verb = match (existing.len() < changes.added.len(), !changes.removed.is_empty()) {
        _ if overwrite => "modified",
        (true, true) => "modified",
        (true, false) => "tainted",
        (false, _) => "untainted",
    };
    let mentioned = || changes.added.iter().chain(&changes.removed);
    let retained =
        present.iter().filter(|other| !mentioned().any(|taint| Taint::from_value(other).is_matched_by(taint)));
    Ok((changes.added.iter().map(Taint::to_value).chain(retained.cloned()).collect(), verb))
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
        let found = split(&words(line)).and_then(|(_, changes)| apply_changes(&node, &changes, overwrite));
        let found = found.map(|(taints, verb)| {
            (taints.iter().map(|taint| Taint::from_value(taint).to_text()).collect::<Vec<_>>(), verb.to_owned())
        });
        let expected = expected
            .map(|(taints, verb)| (taints.iter().map(|taint| (*taint).to_owned()).collect::<Vec<_>>(), verb.to_owned()))
            .map_err(str::to_owned);
        assert_eq!(found.map_err(|error| error.to_string()), expected, "{line}");
    }

    #[test]
    fn taints_are_added_and_removed() {
        let (ssd, execute) = ("disk=ssd:NoSchedule", "disk:NoExecute");
        check("node n1 a=b:NoSchedule", false, Ok((&["a=b:NoSchedule", ssd, execute], "tainted")));
        check("node n1 a:NoSchedule", false, Ok((&["a:NoSchedule", ssd, execute], "tainted")));
        check("node n1 disk:NoExecute-", false, Ok((&[ssd], "untainted")));
        check("node n1 disk-", false, Ok((&[], "untainted")));
        check("node n1 a:NoSchedule disk-", false, Ok((&["a:NoSchedule"], "modified")));
        check("node n1 disk=hdd:NoSchedule", true, Ok((&["disk=hdd:NoSchedule", execute], "modified")));
    }

    #[test]
    fn untouched_taints_keep_all_their_fields() {
        let taint = json!({"key": "x", "effect": "NoExecute", "timeAdded": "2030-01-01T00:00:00Z"});
        let (_, changes) = split(&words("node n1 a:NoSchedule")).unwrap();
        let (taints, _) = apply_changes(&node(json!([taint])), &changes, false).expect("the change is valid");
        assert_eq!(taints, [json!({"key": "a", "effect": "NoSchedule"}), taint]);
    }

    #[test]
    fn invalid_changes_fail_with_kubectl_errors() {
        let already_tainted = "node n1 already has disk taint(s) with same effect(s) and --overwrite is false";
        check("node n1 disk=hdd:NoSchedule", false, Err(already_tainted));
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
