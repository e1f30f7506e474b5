//! Runs external commands to completion. Errors include the command line and the command's output.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use anyhow::{Context, Result, bail};

pub use crate::compat::deprecated_command_aliases::*;

/// The directories of root's tools, which `su` leaves out of the PATH.
const SBIN_DIRS: [&str; 2] = ["/usr/sbin", "/sbin"];

/// Runs `program` and returns its standard output. A non-zero exit code is an error that quotes the command's output.
pub fn run<S: AsRef<OsStr>>(program: &str, arguments: &[S]) -> Result<String> {
    let output = output(program, arguments)?;
    if !output.status.success() {
        bail!("`{}` failed ({}): {}", line(program, arguments), output.status, error_output(&output));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Runs `program` and returns its output and status, whether or not it succeeded.
pub fn output<S: AsRef<OsStr>>(program: &str, arguments: &[S]) -> Result<Output> {
    let path = search_path();
    let mut command = Command::new(program);
    command.args(arguments).envs(path.map(|path| ("PATH", path)));
    command
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("failed to start `{program}`; if it is not installed, run `cargo xtask setup`"))
}

/// Runs a command line split at whitespace. Only for fixed commands whose arguments contain no spaces.
pub fn run_line(command_line: &str) -> Result<String> {
    let mut words = command_line.split_ascii_whitespace();
    let program = words.next().context("the command line is empty")?;
    run(program, &words.collect::<Vec<_>>())
}

/// Whether an executable with this name is on the PATH.
pub fn is_installed(program: &str) -> bool {
    std::env::var_os("PATH").is_some_and(|path| dirs(&path).iter().any(|dir| dir.join(program).is_file()))
}

/// Returns the PATH with the directories of root's tools.
pub fn search_path() -> Option<OsString> {
    std::env::var_os("PATH").and_then(|path| std::env::join_paths(dirs(&path)).ok())
}

/// Returns the directories in `path`, followed by any missing sbin directories.
fn dirs(path: &OsStr) -> Vec<PathBuf> {
    let mut dirs: Vec<PathBuf> = std::env::split_paths(path).collect();
    let missing = SBIN_DIRS.map(PathBuf::from).into_iter().filter(|dir| !dirs.contains(dir));
    let missing: Vec<PathBuf> = missing.collect();
    dirs.extend(missing);
    dirs
}

fn line<S: AsRef<OsStr>>(program: &str, arguments: &[S]) -> String {
    let words = arguments.iter().map(|word| word.as_ref().to_string_lossy().into_owned());
    std::iter::once(program.to_owned()).chain(words).collect::<Vec<_>>().join(" ")
}

fn error_output(output: &Output) -> String {
    let error = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    if error.is_empty() { String::from_utf8_lossy(&output.stdout).trim().to_owned() } else { error }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sbin_directories_are_added_to_path() {
        let check = |path: &str, expect: &[&str]| {
            assert_eq!(dirs(OsStr::new(path)), expect.iter().map(PathBuf::from).collect::<Vec<_>>());
        };
        check("/usr/bin:/bin", &["/usr/bin", "/bin", "/usr/sbin", "/sbin"]);
        check("/sbin:/bin", &["/sbin", "/bin", "/usr/sbin"]);
        let child_path = run("sh", &["-c", "echo $PATH"]).unwrap();
        assert!(child_path.trim().split(':').any(|dir| dir == "/usr/sbin"), "{child_path}");
    }
}
