//! Records the Git commit for `xebec version`. Outside a Git checkout the commit is unknown, unless `XEBEC_COMMIT` is
//! set.

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-env-changed=XEBEC_COMMIT");
    let commit = env::var("XEBEC_COMMIT").ok().or_else(checked_out_commit);
    println!("cargo::rustc-env=XEBEC_COMMIT={}", commit.as_deref().unwrap_or("unknown"));
}

fn checked_out_commit() -> Option<String> {
    // An unpacked source archive may be inside an unrelated repository.
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    if env::var("PROFILE").is_ok_and(|profile| profile == "release") {
        rerun_on_commit();
    } else {
        // A commit alone must not recompile a debug build, so its record may lag until the CLI changes.
        println!("cargo::rerun-if-changed=src");
    }
    git(&["rev-parse", "--short=12", "HEAD"])
}

fn rerun_on_commit() {
    // The reflog changes with every commit and checkout, even if the branch is a packed ref.
    let files = ["HEAD", "logs/HEAD"].into_iter().filter_map(|name| git(&["rev-parse", "--git-path", name]));
    for file in files.filter(|file| Path::new(file).exists()) {
        println!("cargo::rerun-if-changed={file}");
    }
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
