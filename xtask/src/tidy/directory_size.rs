//! Limits the number of entries in a directory, so that a reader can take in a listing at once.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;

use super::{Finding, SourceTree};

const MAX_ENTRIES: usize = 30;

pub(super) fn check(tree: &SourceTree) -> Result<Vec<Finding>> {
    let mut entries: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for file in &tree.files {
        let mut path = file.path.as_str();
        while let Some((dir, name)) = path.rsplit_once('/') {
            entries.entry(dir).or_default().insert(name);
            path = dir;
        }
    }
    let crowded = entries.into_iter().filter(|(_, names)| names.len() > MAX_ENTRIES);
    let finding = |(dir, names): (&str, BTreeSet<&str>)| Finding {
        rule: "directory-size",
        path: dir.to_owned(),
        problem: format!("has {} entries, at most {MAX_ENTRIES} are allowed; group them by concept", names.len()),
    };
    Ok(crowded.map(finding).collect())
}

#[cfg(test)]
mod tests {
    use super::super::tree::SourceFile;
    use super::*;

    #[test]
    fn subdirectory_counts_as_one_entry() {
        let full = |dir: &'static str| (0..MAX_ENTRIES).map(move |index| format!("{dir}/{index}.rs"));
        let files = full("a").chain(full("a/b")).map(|path| SourceFile { path, text: String::new() });
        let findings = check(&SourceTree { root: ".".into(), files: files.collect() }).unwrap();
        assert_eq!(findings.iter().map(|finding| finding.path.as_str()).collect::<Vec<_>>(), ["a"]);
    }
}
