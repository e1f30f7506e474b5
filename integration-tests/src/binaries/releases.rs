//! Builds earlier versions of `xebec` from the repository's history, and caches them in `target/releases/`.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::artifacts::{self, Profile, workspace};
use crate::command;

/// A built version of `xebec`.
#[derive(Clone, Debug)]
pub struct Release {
    /// The display name.
    pub name: String,
    pub program: PathBuf,
}

/// Builds `xebec` at a revision: a commit, tag or branch.
pub fn build(revision: &str, profile: Profile) -> Result<Release> {
    let commit = git(&["rev-parse", "--verify", "--quiet", &format!("{revision}^{{commit}}")]).with_context(|| {
        format!("{revision} is not in this repository's history; a shallow clone contains only the latest commits")
    })?;
    let name: String = commit.chars().take(12).collect();
    let dir = workspace().join("target/releases").join(&name);
    // An existing optimised build is used for both profiles.
    let optimised = dir.join("xebec-release");
    let binary = if profile == Profile::Release || optimised.exists() { optimised } else { dir.join("xebec") };
    if !binary.exists() {
        let (sources, target) = (dir.join("sources"), dir.join("target"));
        check_out(commit.trim(), &sources)?;
        copy_atomically(&artifacts::xebec_from_sources(&sources, &target, profile)?, &binary)?;
        git(&["worktree", "remove", "--force", &sources.display().to_string()])?;
        remove(&target)?;
    }
    Ok(Release { name, program: binary })
}

/// Removes any sources left by an interrupted build first. Its compiled artifacts are reused.
fn check_out(commit: &str, sources: &Path) -> Result<()> {
    remove(sources)?;
    git(&["worktree", "add", "--quiet", "--force", "--detach", &sources.display().to_string(), commit]).map(drop)
}

/// Copies a binary atomically.
fn copy_atomically(built: &Path, binary: &Path) -> Result<()> {
    let partial = binary.with_extension("partial");
    std::fs::copy(built, &partial).with_context(|| format!("write {}", partial.display()))?;
    std::fs::rename(&partial, binary).with_context(|| format!("write {}", binary.display()))
}

fn remove(dir: &Path) -> Result<()> {
    match std::fs::remove_dir_all(dir) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("remove {}", dir.display()))
        }
        _ => Ok(()),
    }
}

fn git(arguments: &[&str]) -> Result<String> {
    let workspace = workspace().display().to_string();
    command::run("git", &[&["-C", workspace.as_str()][..], arguments].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_names_unknown_revision() {
        let error = build("no-such-release", Profile::Dev).expect_err("the revision does not exist");
        assert!(error.to_string().contains("no-such-release"), "{error}");
    }
}
