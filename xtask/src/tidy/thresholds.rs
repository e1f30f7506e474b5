//! Every `clippy.toml` must have the same thresholds as the root one: a nested file replaces it entirely and would
//! silently loosen them.

use std::collections::BTreeMap;

use anyhow::{Context, Result};

use super::tree::SourceFile;
use super::{Finding, SourceTree};

type Thresholds = BTreeMap<String, toml::Value>;

pub(super) fn check(tree: &SourceTree) -> Result<Vec<Finding>> {
    let files: Vec<_> = tree.files.iter().filter(|file| file.path.rsplit('/').next() == Some("clippy.toml")).collect();
    let root = files.iter().find(|file| file.path == "clippy.toml").context("the workspace has no clippy.toml")?;
    let expected = thresholds(root)?;
    let mut findings = Vec::new();
    for file in files {
        if thresholds(file)? != expected {
            let problem = "its thresholds differ from those of the root's clippy.toml".to_owned();
            findings.push(Finding { rule: "thresholds", path: file.path.clone(), problem });
        }
    }
    Ok(findings)
}

fn thresholds(file: &SourceFile) -> Result<Thresholds> {
    let table: Thresholds = toml::from_str(&file.text).with_context(|| format!("read {}", file.path))?;
    Ok(table.into_iter().filter(|(key, _)| key.ends_with("-threshold")).collect())
}
