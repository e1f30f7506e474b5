//! `tidy`: checks that the compiler cannot do, one rule per file.
//!
//! A rule inspects the source tree and returns its findings. Justified exceptions are listed in `tidy-exceptions.toml`.
//! That list may only shrink: both an unneeded exception and an additional one are errors.

mod crate_layers;
mod directory_size;
mod exceptions;
mod features;
mod fuzz_imports;
mod lengths;
mod links;
mod markers;
mod module_docs;
mod module_layers;
mod paths;
mod thresholds;
mod tree;
mod vocabulary;

use anyhow::{Result, bail};
use tree::SourceTree;

/// A violation of a rule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Finding {
    /// The rule's name.
    pub(crate) rule: &'static str,
    /// The file's path, relative to the workspace root.
    pub(crate) path: String,
    /// What is wrong and how to fix it.
    pub(crate) problem: String,
}

/// A check over the whole source tree.
type TidyRule = fn(&SourceTree) -> Result<Vec<Finding>>;

const RULES: [TidyRule; 12] = [
    crate_layers::check,
    directory_size::check,
    features::check,
    fuzz_imports::check,
    lengths::check,
    links::check,
    markers::check,
    module_docs::check,
    module_layers::check,
    paths::check,
    thresholds::check,
    vocabulary::check,
];

/// Checks the workspace.
pub(crate) fn run() -> Result<()> {
    let tree = SourceTree::read(&xebec_integration_tests::artifacts::workspace())?;
    let mut findings = Vec::new();
    for rule in RULES {
        findings.extend(rule(&tree)?);
    }
    let mut findings = exceptions::apply(&tree, findings)?;
    findings.sort();
    for finding in &findings {
        eprintln!("{}: {} [{}]", finding.path, finding.problem, finding.rule);
    }
    if findings.is_empty() {
        eprintln!("── tidy: ok, {} files", tree.files.len());
        return Ok(());
    }
    bail!("tidy found {} problems", findings.len())
}
