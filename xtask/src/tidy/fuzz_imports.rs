//! Fuzz targets must use the crates' public APIs. A source file included with `#[path]` needs stubs for its sibling
//! modules, which go stale.

use anyhow::Result;

use super::{Finding, SourceTree};

pub(super) fn check(tree: &SourceTree) -> Result<Vec<Finding>> {
    let including = tree.rust_files().filter(|file| file.path.starts_with("fuzz/") && file.text.contains("#[path"));
    let problem = "includes a file with `#[path]`; add an entry point to that crate's `fuzzing` module instead";
    Ok(including
        .map(|file| Finding { rule: "fuzz-imports", path: file.path.clone(), problem: problem.into() })
        .collect())
}

#[cfg(test)]
mod tests {
    use super::super::tree::SourceFile;
    use super::*;

    #[test]
    fn path_attributes_are_rejected_in_fuzz_targets_only() {
        let included = "#[path = \"other.rs\"]\nmod other;";
        let files = [("fuzz/a.rs", included), ("fuzz/b.rs", "mod other;"), ("store/c.rs", included)];
        let files = files.map(|(path, text)| SourceFile { path: path.into(), text: text.into() });
        let findings = check(&SourceTree { root: ".".into(), files: files.into() }).unwrap();
        assert_eq!(findings.iter().map(|finding| finding.path.as_str()).collect::<Vec<_>>(), ["fuzz/a.rs"]);
    }
}
