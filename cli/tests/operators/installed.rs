//! Tests of masters that run with the configuration written by `xebec install`.

use super::harness::{Masters, until, xebec_command};

#[test]
fn installed_masters_form_a_cluster() {
    let mut masters = Masters::empty();
    masters.install("m1", &["--cluster-init"]);
    masters.start_installed("m1");
    masters.wait_for_voters("m1", 1);
    let token = masters.path("token");
    std::fs::write(&token, masters.run("m1", &["token", "create", "--role", "server"])).expect("write the token file");
    masters.install("m2", &["--server", &masters.api_url("m1"), "--token-file", &token.display().to_string()]);
    masters.start_installed("m2");
    masters.wait_for_voters("m1", 2);
}

#[test]
fn user_changes_to_the_installed_kubeconfig_survive_a_restart() {
    let mut masters = Masters::empty();
    masters.install("m1", &["--cluster-init"]);
    masters.start_installed("m1");
    masters.wait_for_voters("m1", 1);
    let (home, copy) = (masters.path("home"), masters.path("m1.kubeconfig"));
    std::fs::create_dir(&home).expect("create the home directory");
    let run = |args: &[&str]| {
        let result =
            xebec_command(&home).args(args).arg("--kubeconfig").arg(&copy).output().expect("the binary starts");
        let text =
            String::from_utf8_lossy(if result.status.success() { &result.stdout } else { &result.stderr }).into_owned();
        if result.status.success() { Ok(text) } else { Err(text) }
    };
    until("the kubeconfig copy reaches the master", || run(&["get", "namespaces"]));
    run(&["create", "namespace", "shop"]).expect("create the namespace");
    run(&["config", "set-context", "--current", "--namespace", "shop"]).expect("set the context's namespace");
    masters.kill("m1");
    masters.start_installed("m1");
    until("the kubeconfig copy reaches the restarted master", || run(&["get", "namespaces"]));
    run(&["create", "configmap", "log"]).expect("create the ConfigMap");
    run(&["get", "configmap", "log", "--namespace", "shop"]).expect("the ConfigMap is in the context's namespace");
}
