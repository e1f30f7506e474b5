//! Tests of commands that finish before contacting a master: version output, usage errors, and kuberc policies that
//! forbid credential plugins.

use std::path::Path;

use super::harness::xebec_command;

const EXEC_KUBECONFIG: &str = "\
current-context: home
contexts: [{name: home, context: {cluster: home, user: me}}]
clusters: [{name: home, cluster: {server: 'https://127.0.0.1:1', insecure-skip-tls-verify: true}}]
users: [{name: me, user: {exec: {apiVersion: client.authentication.k8s.io/v1, command: touch, args: [ran]}}}]
";

/// Runs a command and returns its exit code and standard error.
fn run(home: &Path, line: &str) -> (Option<i32>, String) {
    let output = xebec_command(home).args(line.split(' ')).output().expect("the binary starts");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn version_is_shown_with_its_commit() {
    let (version, commit) = (env!("CARGO_PKG_VERSION"), env!("XEBEC_COMMIT"));
    let home = tempfile::tempdir().expect("a temporary directory");
    let printed = |line: &str| {
        let output = xebec_command(home.path()).args(line.split(' ')).output().expect("the binary starts");
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    assert_eq!(printed("-V"), format!("xebec {version}\n"));
    assert_eq!(printed("--version"), format!("xebec {version} ({commit})\n"));
    assert_eq!(printed("version --client"), format!("Client Version: v1.35.0+xebec.{version}\nCommit: {commit}\n"));
    let document: serde_json::Value = serde_json::from_str(&printed("version --client -o json")).expect("it is JSON");
    assert_eq!(document["clientVersion"]["gitCommit"], commit);
    let yaml = printed("version --client -o yaml");
    assert!(yaml.lines().any(|line| line.contains("gitCommit:") && line.contains(commit)), "{yaml}");
}

#[test]
fn usage_errors_exit_with_code_2() {
    let home = tempfile::tempdir().expect("create a temporary directory");
    for (line, named) in [("auth can-i --nope", "--nope"), ("nope", "nope"), ("diff --kuberc gone", "gone")] {
        let (code, errors) = run(home.path(), line);
        assert!(code == Some(2) && errors.contains(named), "{line} exited with {code:?}: {errors}");
    }
}

#[test]
fn invalid_credential_plugin_policy_runs_no_plugin() {
    let home = tempfile::tempdir().expect("create a temporary directory");
    std::fs::create_dir(home.path().join(".kube")).expect("create the .kube directory");
    std::fs::write(home.path().join("config"), EXEC_KUBECONFIG).expect("write the kubeconfig");
    let plugin_runs = |policy: &str| {
        let kuberc =
            format!("apiVersion: kubectl.config.k8s.io/v1beta1\nkind: Preference\ncredentialPluginPolicy: {policy}\n");
        std::fs::write(home.path().join(".kube/kuberc"), kuberc).expect("write the kuberc");
        let (_, errors) = run(home.path(), "get pods --kubeconfig config");
        assert!(errors.contains("cannot get credentials"), "{errors}");
        home.path().join("ran").exists()
    };
    assert!(!plugin_runs("denyAll"), "a misspelled DenyAll must not allow plugins");
    assert!(plugin_runs("AllowAll"));
}
