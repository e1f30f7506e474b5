//! Parses the variable arguments of `set env`, and builds the patch for a container.

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use xebec_cli_input::text;

/// The changes to a container's environment.
#[derive(Debug, Default, PartialEq)]
pub(super) struct EnvChanges {
    /// In the given order, because later variables may refer to earlier ones. Each has the patch for its item.
    pub(super) set: Vec<(String, Value)>,
    removed: Vec<String>,
}

/// Parses the arguments: `KEY=VALUE` sets, `KEY-` removes, and `-` reads lines from standard input.
pub(super) fn read<'a>(words: impl Iterator<Item = &'a String>) -> Result<EnvChanges> {
    let mut variables = EnvChanges::default();
    for word in words {
        match word.split_once('=') {
            None if word == "-" => {
                let lines = text::read_from(std::io::stdin()).context("read variables from standard input")?;
                variables.set.extend(lines.lines().filter_map(line));
            }
            Some(("", _)) => bail!("{word:?} has no name before the ="),
            Some((name, value)) => variables.set.push(plain(name, value)),
            None => match word.strip_suffix('-') {
                Some(name) => variables.removed.push(name.to_owned()),
                None => bail!("unknown environment variable: {word}"),
            },
        }
    }
    let is_set = |name: &String| variables.set.iter().any(|(known, _)| known == name);
    ensure!(
        !variables.removed.iter().any(is_set),
        "can not both modify and remove the same environment variable in the same command"
    );
    Ok(variables)
}

fn plain(name: &str, value: &str) -> (String, Value) {
    (name.to_owned(), json!({ "value": value, "valueFrom": null }))
}

/// Parses one input line. Text after `#` is a comment, and lines without `=` are ignored.
fn line(line: &str) -> Option<(String, Value)> {
    let (name, value) = line.split('#').next()?.split_once('=')?;
    (!name.is_empty()).then(|| plain(name, value))
}

impl EnvChanges {
    pub(super) fn is_empty(&self) -> bool {
        self.set.is_empty() && self.removed.is_empty()
    }

    /// Fails if an existing value would change, for `--overwrite=false`.
    pub(super) fn check_no_overwrite(&self, container: &Value) -> Result<()> {
        for present in env(container) {
            let differs = |(name, change): &&(String, Value)| {
                present["name"] == name.as_str() && present["value"] != change["value"]
            };
            if let Some((name, _)) = self.set.iter().find(differs) {
                let value = present["value"].as_str().unwrap_or_default();
                bail!("'{name}' already has a value ({value}), and --overwrite is false");
            }
        }
        Ok(())
    }

    /// Returns the strategic merge patch for a container, or `None` if nothing changes. Existing variables keep their
    /// positions.
    pub(super) fn patch(&self, container: &Value) -> Option<Value> {
        let is_removed = |name: &str| self.removed.iter().any(|removed| removed == name);
        let present: Vec<&str> = env(container).filter_map(|item| item["name"].as_str()).collect();
        let mut order: Vec<&str> = present.iter().copied().filter(|name| !is_removed(name)).collect();
        for (name, _) in &self.set {
            if !order.contains(&name.as_str()) {
                order.push(name);
            }
        }
        let change = |name: &&str| self.set.iter().find(|(known, _)| known == name);
        let set = order.iter().filter_map(change).map(|(name, change)| {
            let mut item = change.clone();
            item["name"] = json!(name);
            item
        });
        let deletions = present.iter().filter(|name| is_removed(name));
        let deletions = deletions.map(|name| json!({ "$patch": "delete", "name": name }));
        let items: Vec<Value> = set.chain(deletions).collect();
        let order: Vec<Value> = order.iter().map(|name| json!({ "name": name })).collect();
        (!items.is_empty()).then(|| json!({ "$setElementOrder/env": order, "env": items }))
    }
}

fn env(container: &Value) -> impl Iterator<Item = &Value> {
    container["env"].as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use xebec_kinds::patch::PatchKind;
    use xebec_kustomize::local_patch::patched;

    use super::*;

    fn parsed(line: &str) -> Result<EnvChanges> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        read(words.iter())
    }

    /// Asserts the container's variables after the change.
    fn check(line: &str, before: Value, after: Value) {
        let container = json!({"name": "a", "env": before});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [container]}});
        let mut change = parsed(line).expect(line).patch(&container).unwrap_or(json!({}));
        change["name"] = json!("a");
        let patch = json!({"spec": {"containers": [change]}});
        let changed = patched(&pod, PatchKind::Strategic, &patch).expect("the patch applies");
        assert_eq!(changed["spec"]["containers"][0]["env"], after, "{line}");
    }

    #[test]
    fn existing_variables_keep_their_position() {
        let env = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|(name, value)| json!({"name": name, "value": value})).collect::<Value>()
        };
        let before = || env(&[("A", "1"), ("B", "2"), ("C", "3")]);
        check("Z=9 B=x Y=$(Z)", before(), env(&[("A", "1"), ("B", "x"), ("C", "3"), ("Z", "9"), ("Y", "$(Z)")]));
        check("A- C=", before(), env(&[("B", "2"), ("C", "")]));
        check("X-", before(), before());
    }

    #[test]
    fn value_replaces_a_reference() {
        let reference = json!([{"name": "A", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}]);
        check("A=1", reference, json!([{"name": "A", "value": "1"}]));
    }

    #[test]
    fn contradictory_changes_are_rejected() {
        assert!(parsed("A=1 A-").is_err() && parsed("=1").is_err() && parsed("A").is_err());
        let container = json!({"env": [{"name": "A", "value": "1"}]});
        assert!(parsed("A=1 B=2").unwrap().check_no_overwrite(&container).is_ok());
        let error = parsed("A=2")
            .unwrap()
            .check_no_overwrite(&container)
            .expect_err("the variable has another value")
            .to_string();
        assert_eq!(error, "'A' already has a value (1), and --overwrite is false");
    }

    #[test]
    fn lines_may_have_comments() {
        assert_eq!(line("A=b=c # d"), Some(plain("A", "b=c ")));
        assert_eq!(line("# A=b"), None);
    }
}
