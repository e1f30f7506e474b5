//! `xebec-features` must enable every feature that the whole workspace does. Otherwise a build of one crate compiles
//! the dependency again, and everything above it.

use std::collections::BTreeSet;

use anyhow::Result;
use xebec_integration_tests::command;

use super::{Finding, SourceTree};

pub(super) fn check(tree: &SourceTree) -> Result<Vec<Finding>> {
    let workspace = resolve(tree, "--workspace")?;
    let selected = resolve(tree, "--package=xebec-features")?;
    let finding = |build: &str| Finding {
        rule: "features",
        path: "xtask/features/Cargo.toml".to_owned(),
        problem: format!("the workspace builds {build}; add the dependency that enables these features"),
    };
    Ok(missing(&workspace, &selected).into_iter().map(finding).collect())
}

/// Returns a line for each build of a package, with its features.
fn resolve(tree: &SourceTree, selection: &str) -> Result<String> {
    let manifest = format!("--manifest-path={}", tree.root.join("Cargo.toml").display());
    let format = "--format={p} with [{f}]";
    // Without the CLI's default feature, which a trial build must be able to disable.
    command::run(
        "cargo",
        &["tree", &manifest, selection, "--no-default-features", "--color=never", "--prefix=none", format],
    )
}

/// Returns the workspace's builds of packages that the selection builds only with other features.
fn missing<'a>(workspace: &'a str, selected: &'a str) -> Vec<&'a str> {
    let selected = builds(selected);
    let packages: BTreeSet<&str> = selected.iter().map(|build| package(build)).collect();
    builds(workspace).difference(&selected).copied().filter(|build| packages.contains(package(build))).collect()
}

fn builds(tree: &str) -> BTreeSet<&str> {
    tree.lines().map(|line| line.trim_end_matches(" (*)")).collect()
}

fn package(build: &str) -> &str {
    build.rsplit_once(" with ").map_or(build, |(package, _)| package)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_shared_packages_with_other_features_are_reported() {
        let workspace = "ring v0.17.0 with [alloc,std]\nlibc v0.2.0 with [std] (*)\n\nctrlc v3.5.0 with []\n";
        let selected = "ring v0.17.0 with [alloc]\nlibc v0.2.0 with [std]\n";
        assert_eq!(missing(workspace, selected), ["ring v0.17.0 with [alloc,std]"]);
    }
}
