//! The hash of a ConfigMap's or Secret's content, as kubectl and kustomize append it to names.

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use xebec_proto::token::hex;

/// Returns the hash suffix. `name` is part of the hashed content.
pub fn of_content(object: &Value, name: &str) -> String {
    let data = match object["data"].as_object().filter(|data| !data.is_empty()) {
        Some(_) => object["data"].clone(),
        None if name.is_empty() => json!(""), // Matches kustomize.
        None => json!({}),
    };
    let mut content = json!({ "kind": object["kind"], "name": name, "data": data });
    for field in ["binaryData", "type"] {
        if !object[field].is_null() {
            content[field] = object[field].clone();
        }
    }
    if object["kind"] == "Secret" && object["type"].is_null() {
        content["type"] = json!("");
    }
    suffix(&content)
}

/// Returns the hash suffix of a generated object, which patches may have changed since.
pub(crate) fn of_generated(object: &Value) -> String {
    let field = |name: &str| object.get(name).cloned().unwrap_or_else(|| json!(""));
    let mut content = json!({ "kind": object["kind"], "name": "", "data": field("data") });
    let is_secret = object["kind"] == "Secret";
    if is_secret {
        content["type"] = field("type");
    }
    let more_data = if is_secret { "stringData" } else { "binaryData" };
    if object[more_data].is_object() {
        content[more_data] = field(more_data);
    }
    suffix(&content)
}

fn suffix(content: &Value) -> String {
    hex(&Sha256::digest(to_go_json(content))[..5]).chars().map(letter).collect()
}

/// Serializes JSON with HTML escaping, as Go's `encoding/json` does.
fn to_go_json(value: &Value) -> String {
    let written = value.to_string();
    let letters =
        [('<', "\\u003c"), ('>', "\\u003e"), ('&', "\\u0026"), ('\u{2028}', "\\u2028"), ('\u{2029}', "\\u2029")];
    letters.iter().fold(written, |text, (letter, code)| text.replace(*letter, code))
}

/// Replaces the digits and vowels that could form words.
fn letter(digit: char) -> char {
    match digit {
        '0' => 'g',
        '1' => 'h',
        '3' => 'k',
        'a' => 'm',
        'e' => 't',
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_match_kubectl_and_kustomize() {
        let map = json!({"kind": "ConfigMap", "data": {"a": "b"}});
        assert_eq!(of_content(&map, "c"), "m4h6ctkgb2");
        assert_eq!(of_content(&json!({"kind": "Secret", "data": {"a": "Yg=="}}), "c"), "mdmchtdbm6");
        let secret = json!({"kind": "Secret", "type": "Opaque", "data": {"p": "cQ=="}});
        assert_eq!(of_content(&secret, ""), "hb2dth72f6");
        let both = json!({"kind": "ConfigMap", "data": {"a": "<&>ü"}, "binaryData": {"bin": "//4="}});
        assert_eq!((of_content(&both, "c"), of_content(&both, "")), ("6k886tgkt4".into(), "d4h99888f4".into()));
        let empty = json!({"kind": "ConfigMap"});
        assert_eq!((of_content(&empty, "e"), of_content(&empty, "")), ("gmbcf66h4d".into(), "6ct58987ht".into()));
    }
}
