//! Runs the command lines of `lines.sh` with kubectl and with `xebec`, each against its own master, and compares
//! standard output (except for spaces at the end of a line) and exit codes.

use std::path::Path;
use std::process::{Command, Stdio};

use regex::Regex;
use xebec_integration_tests::clients::{self, KUBECTL};
use xebec_test_support::skip;

use crate::harness::{CommandResult, Masters};

const DIFFERENCES: &str = include_str!("../../../../docs/differences/kubectl.md");

/// What differs between two clusters: UIDs, times, resource versions and ages.
const VARIABLE: &str = r#"(?m)[0-9a-f-]{36}|[0-9-]{10}T[0-9:]{8}Z|resourceVersion"?: "\d+"|\bAGE *|\b(\d+[ms])+( +|$)"#;

#[test]
fn command_lines_give_the_output_and_exit_code_of_kubectl() {
    let lines: Vec<&str> =
        include_str!("lines.sh").lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    let kubectl = match clients::ensure(KUBECTL) {
        Ok(kubectl) => kubectl,
        Err(missing) => return skip::because(missing.what()),
    };
    let (expected, actual) = std::thread::scope(|scope| {
        let expected = scope.spawn(|| run_all(&kubectl, &lines));
        let actual = run_all(Path::new(env!("CARGO_BIN_EXE_xebec")), &lines);
        (expected.join().expect("kubectl's lines run"), actual)
    });
    let show = |result: &CommandResult| format!("exit code {:?}\n{}{}", result.code, result.stdout, result.stderr);
    let mut report = String::new();
    for ((line, kubectl), xebec) in lines.iter().zip(&expected).zip(&actual) {
        if let Some(problem) = problem(line, kubectl, xebec) {
            report += &format!("\n=== {problem}: {line}\n=== kubectl: {}\n=== xebec: {}", show(kubectl), show(xebec));
        }
    }
    assert!(report.is_empty(), "{report}");
}

fn problem(line: &str, kubectl: &CommandResult, xebec: &CommandResult) -> Option<&'static str> {
    let is_same = kubectl.code == xebec.code
        && kubectl.stdout.split('\n').map(str::trim_end).eq(xebec.stdout.split('\n').map(str::trim_end));
    match line.split_once(" # differs: ") {
        Some(_) if is_same => Some("no longer differs"),
        Some((_, row)) => (!DIFFERENCES.contains(&format!("\n| {row} |"))).then_some("not in the manual"),
        None if kubectl.success == line.ends_with(" # fails") => Some("unexpected exit code of kubectl"),
        None => (!is_same).then_some("differs"),
    }
}

fn run_all(client: &Path, lines: &[&str]) -> Vec<CommandResult> {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    let variable = Regex::new(VARIABLE).expect("a valid pattern");
    let run = |line: &&str| {
        let output = Command::new("timeout")
            .args(["90", "bash", "-o", "pipefail", "-c", &format!("k() {{ \"$CLIENT\" \"$@\"; }}; {line}")])
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .env("HOME", masters.path(""))
            .env("KUBECONFIG", masters.dir("m1").join("admin.kubeconfig"))
            .env("CLIENT", client)
            .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/operators/kubectl_parity"))
            .stdin(Stdio::null())
            .output()
            .expect("bash starts");
        CommandResult {
            success: output.status.success(),
            code: output.status.code(),
            stdout: variable.replace_all(&String::from_utf8_lossy(&output.stdout), "…").into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    };
    lines.iter().map(run).collect()
}
