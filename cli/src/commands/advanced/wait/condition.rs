//! Parses and evaluates the `--for` conditions of `xebec wait`.

use std::str::FromStr;

use serde_json::Value;
use xebec_jsonpath::{Path, PathError};

/// A condition to wait for.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Condition {
    Created,
    Deleted,
    /// An entry of `status.conditions` has this status.
    Status {
        name: String,
        value: String,
    },
    /// A JSONPath has this value or, without a value, exists.
    Field {
        path: Path,
        value: Option<String>,
    },
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ConditionError {
    #[error(
        "unrecognized condition: {0:?}; expected create, delete, condition=NAME[=VALUE] or \
         jsonpath={{PATH}}[=VALUE]"
    )]
    Unknown(String),
    #[error(transparent)]
    Path(#[from] PathError),
}

impl FromStr for Condition {
    type Err = ConditionError;

    fn from_str(text: &str) -> Result<Condition, ConditionError> {
        match text.split_once('=') {
            None if text.eq_ignore_ascii_case("create") => Ok(Condition::Created),
            None if text.eq_ignore_ascii_case("delete") => Ok(Condition::Deleted),
            Some(("condition", rest)) => {
                let (name, value) = rest.split_once('=').unwrap_or((rest, "true"));
                Ok(Condition::Status { name: name.to_owned(), value: value.to_owned() })
            }
            Some(("jsonpath", rest)) => parse_jsonpath(rest),
            _ => Err(ConditionError::Unknown(text.to_owned())),
        }
    }
}

/// Parses `PATH[=VALUE]`. The value starts after the path's last brace, because filters contain `=` too.
fn parse_jsonpath(text: &str) -> Result<Condition, ConditionError> {
    let (path, value) = match text.rfind('}') {
        Some(end) => text.split_at(end + 1),
        None => text.split_at(text.find('=').unwrap_or(text.len())),
    };
    let value =
        value.trim_start_matches(['"', '\'']).strip_prefix('=').map(|value| value.trim_matches(['"', '\'']).to_owned());
    Ok(Condition::Field { path: path.trim_matches(['"', '\'']).parse()?, value })
}

impl Condition {
    /// Whether the object may be missing at first.
    pub(super) fn allows_absence(&self) -> bool {
        matches!(self, Condition::Created | Condition::Deleted)
    }

    pub(super) fn is_met(&self, object: Option<&Value>) -> bool {
        match (self, object) {
            (Condition::Created, object) => object.is_some(),
            (Condition::Deleted, object) => object.is_none(),
            (_, None) => false,
            (Condition::Status { name, value }, Some(object)) => has_condition(object, name, value),
            (Condition::Field { path, value }, Some(object)) => {
                let found = path.find(object);
                match value {
                    None => !found.is_empty(),
                    Some(value) => found.iter().any(|found| xebec_jsonpath::print(found) == *value),
                }
            }
        }
    }
}

/// Whether the object has the condition with this status. A condition observed for an older generation does not count.
fn has_condition(object: &Value, name: &str, value: &str) -> bool {
    let equals_ignoring_case =
        |word: &Value, name: &str| word.as_str().is_some_and(|word| word.eq_ignore_ascii_case(name));
    let conditions = object["status"]["conditions"].as_array().map(Vec::as_slice).unwrap_or_default();
    let found = conditions.iter().find(|condition| equals_ignoring_case(&condition["type"], name));
    found.is_some_and(|condition| {
        let observed = condition["observedGeneration"].as_u64().or(object["status"]["observedGeneration"].as_u64());
        let is_current =
            observed.is_none_or(|observed| object["metadata"]["generation"].as_u64().is_none_or(|now| observed >= now));
        is_current && equals_ignoring_case(&condition["status"], value)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(condition: &str, met: bool) {
        let pod = json!({
            "metadata": {"generation": 2},
            "status": {"phase": "Running", "observedGeneration": 2, "conditions": [
                {"type": "Ready", "status": "True"}, {"type": "Old", "status": "True", "observedGeneration": 1},
            ]},
        });
        let parsed: Condition = condition.parse().expect(condition);
        assert_eq!(parsed.is_met(Some(&pod)), met, "{condition}");
    }

    #[test]
    fn conditions_match_kubectl() {
        check("condition=Ready", true);
        check("condition=ready=true", true);
        check("condition=Ready=False", false);
        check("condition=Old", false);
        check("condition=Nothing", false);
        check("jsonpath={.status.phase}=Running", true);
        check("jsonpath='{.status.phase}'=Pending", false);
        check("jsonpath={.status.podIP}", false);
        check(r#"jsonpath={.status.conditions[?(@.type=="Ready")].status}=True"#, true);
        check("create", true);
        check("delete", false);
        assert!("ready".parse::<Condition>().is_err());
    }

    #[test]
    fn missing_object_meets_only_the_delete_condition() {
        assert!(Condition::Deleted.is_met(None) && !Condition::Created.is_met(None));
        assert!(!"condition=Ready".parse::<Condition>().unwrap().is_met(None));
    }
}
