//! Applies the exception list. Every exception must have a reason and be needed, and the list must not grow.

use anyhow::{Context, Result};
use serde::Deserialize;

use super::{Finding, SourceTree};

const FILE: &str = "xtask/tidy-exceptions.toml";
/// The current number of exceptions. Lower it when one is removed; raising it requires review.
const EXPECTED_COUNT: usize = 0;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct ExceptionList {
    #[serde(default)]
    exception: Vec<Exception>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Exception {
    rule: String,
    path: String,
    reason: String,
}

/// Returns the findings that no exception covers, plus any problems with the exceptions themselves.
pub(super) fn apply(tree: &SourceTree, findings: Vec<Finding>) -> Result<Vec<Finding>> {
    let text = tree.files.iter().find(|file| file.path == FILE).map(|file| file.text.as_str()).unwrap_or_default();
    let list: ExceptionList = toml::from_str(text).with_context(|| format!("read {FILE}"))?;
    Ok(filter(&list, findings, EXPECTED_COUNT))
}

fn filter(list: &ExceptionList, findings: Vec<Finding>, expected_count: usize) -> Vec<Finding> {
    let problem = |problem: String| Finding { rule: "exceptions", path: FILE.to_owned(), problem };
    let covers = |exception: &Exception, found: &Finding| exception.rule == found.rule && exception.path == found.path;
    let unneeded = list.exception.iter().filter(|exception| !findings.iter().any(|found| covers(exception, found)));
    let mut remaining: Vec<_> = unneeded
        .map(|exception| problem(format!("{} in {} is no longer needed; remove it", exception.rule, exception.path)))
        .collect();
    let unexplained = list.exception.iter().filter(|exception| exception.reason.trim().is_empty());
    remaining.extend(
        unexplained.map(|exception| problem(format!("{} in {} has no reason", exception.rule, exception.path))),
    );
    if list.exception.len() != expected_count {
        remaining.push(problem(format!(
            "found {} exceptions, but exceptions.rs expects {expected_count}; the list may only shrink",
            list.exception.len()
        )));
    }
    remaining
        .extend(findings.into_iter().filter(|found| !list.exception.iter().any(|exception| covers(exception, found))));
    remaining
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found() -> Finding {
        Finding { rule: "length", path: "a.rs".to_owned(), problem: "long".to_owned() }
    }

    fn list(path: &str) -> ExceptionList {
        ExceptionList {
            exception: vec![Exception { rule: "length".to_owned(), path: path.to_owned(), reason: "old".to_owned() }],
        }
    }

    #[test]
    fn an_exception_covers_its_finding() {
        assert_eq!(filter(&list("a.rs"), vec![found()], 1), []);
    }

    #[test]
    fn unneeded_or_uncounted_exception_is_an_error() {
        assert_eq!(filter(&list("b.rs"), vec![found()], 1).len(), 2);
        assert_eq!(filter(&list("a.rs"), vec![found()], 0).len(), 1);
    }
}
