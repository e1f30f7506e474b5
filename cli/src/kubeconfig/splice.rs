//! Applies changes to the text of a kubeconfig, preserving the formatting and comments of unchanged parts.
//!
//! A part is a top-level key with its value. The caller verifies the result, so an unusual layout (`{clusters: …}` on
//! one line, aliases between parts) only loses its comments.

use serde_json::{Map, Value};

/// Returns the text for `new`, given that `text` parses to `old`. `write` serializes one top-level key.
pub(super) fn splice<E>(
    text: &str,
    old: &Map<String, Value>,
    new: &Map<String, Value>,
    write: impl Fn(&str, &Value) -> Result<String, E>,
) -> Result<String, E> {
    let mut out = String::new();
    for (key, part) in parts(text) {
        let changed = key.filter(|key| old.get(*key) != new.get(*key));
        match changed.map(|key| (key, new.get(key))) {
            None => push(&mut out, &part),
            Some((key, Some(value))) => push(&mut out, &write(key, value)?),
            Some((_, None)) => {}
        }
    }
    for (key, value) in new.iter().filter(|(key, _)| !old.contains_key(*key)) {
        push(&mut out, &write(key, value)?);
    }
    Ok(out)
}

/// Appends `part`, adding the newline that the last line of a file may lack.
fn push(out: &mut String, part: &str) {
    if !out.is_empty() && !out.ends_with('\n') {
        out.push('\n');
    }
    out.push_str(part);
}

/// Splits the text into top-level keys with their values, and the text before and between them.
fn parts(text: &str) -> Vec<(Option<&str>, String)> {
    let mut parts: Vec<(Option<&str>, String)> = Vec::new();
    // A comment belongs to the next part, unless the current part continues after it.
    let mut comments = String::new();
    for line in text.split_inclusive('\n') {
        if line.starts_with('#') || line.trim().is_empty() {
            comments.push_str(line);
        } else if let Some(key) = key(line) {
            parts.push((None, std::mem::take(&mut comments)));
            parts.push((Some(key), line.to_owned()));
        } else {
            let more = std::mem::take(&mut comments) + line;
            match parts.last_mut() {
                Some((_, part)) => part.push_str(&more),
                None => parts.push((None, more)),
            }
        }
    }
    parts.push((None, comments));
    parts.retain(|(_, part)| !part.is_empty());
    parts
}

fn key(line: &str) -> Option<&str> {
    let (key, rest) = line.split_once(':')?;
    let is_value = rest.is_empty() || rest.starts_with([' ', '\t', '\r', '\n']);
    let is_top_level = key.starts_with(|letter: char| letter.is_alphabetic() || matches!(letter, '"' | '\''));
    (is_value && is_top_level).then(|| key.trim_matches(['"', '\'']))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const TEXT: &str = "\
# At home.
apiVersion: v1
contexts:
- name: home # of a person
# a remark
- name: away

# Who we are.
users:
- name: me
current-context: home";

    fn check(change: impl Fn(&mut Map<String, Value>), expected: &str) {
        let old = json!({"apiVersion": "v1", "contexts": [1], "users": [1], "current-context": "home"});
        let old = old.as_object().cloned().unwrap();
        let mut new = old.clone();
        change(&mut new);
        let write = |key: &str, value: &Value| Ok::<_, ()>(format!("{key}: {value}\n"));
        assert_eq!(splice(TEXT, &old, &new, write).as_deref(), Ok(expected));
    }

    #[test]
    fn unchanged_parts_are_preserved() {
        check(|_| {}, TEXT);
        let switched = TEXT.replace("current-context: home", "current-context: \"away\"\n");
        check(|new| drop(new.insert("current-context".to_owned(), json!("away"))), &switched);
    }

    #[test]
    fn changed_part_is_replaced_with_its_inner_comments() {
        let expected = "\
# At home.
apiVersion: v1
contexts: []

# Who we are.
users:
- name: me
current-context: home";
        check(|new| drop(new.insert("contexts".to_owned(), json!([]))), expected);
    }

    #[test]
    fn new_keys_are_appended_and_removed_keys_are_dropped() {
        check(|new| drop(new.insert("kind".to_owned(), json!("Config"))), &format!("{TEXT}\nkind: \"Config\"\n"));
        check(
            |new| drop(new.remove("current-context")),
            TEXT.strip_suffix("current-context: home").expect("the last line"),
        );
    }
}
