//! Commands that run longer than their credentials last.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

use serde_json::json;

use super::rig::{Masters, program, until};

/// Killed with the test.
struct Proxy(Child);

impl Drop for Proxy {
    fn drop(&mut self) {
        drop(self.0.kill().and_then(|()| self.0.wait()));
    }
}

fn status_line(socket: &Path) -> std::io::Result<String> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(Duration::from_secs(60)))?;
    stream.write_all(b"GET /api HTTP/1.1\r\nhost: localhost\r\n\r\n")?;
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).map(|_| line)
}

#[test]
fn the_proxy_runs_its_plugin_again_after_a_401() {
    let mut masters = Masters::none();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.write("m1", "ready");
    masters.run("m1", &["create", "serviceaccount", "dashboard"]);
    let [answer, kubeconfig, socket] = ["answer", "config", "socket"].map(|name| masters.path(name));
    let give = |token: &str| std::fs::write(&answer, json!({"status": {"token": token}}).to_string()).expect("written");
    let exec = json!({"apiVersion": "client.authentication.k8s.io/v1", "command": "cat", "args": [&answer]});
    let config = json!({
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": masters.api_of("m1"), "insecure-skip-tls-verify": true}}],
        "users": [{"name": "u", "user": {"exec": exec}}],
    });
    std::fs::write(&kubeconfig, config.to_string()).expect("written");
    give("revoked");
    let mut command = program(&masters.path(""));
    command.arg("proxy").arg("--unix-socket").arg(&socket).arg("--kubeconfig").arg(&kubeconfig);
    let _proxy = Proxy(command.stdout(Stdio::null()).spawn().expect("the program starts"));
    let refused = until("the proxy answers", || status_line(&socket).map_err(|error| error.to_string()));
    assert!(refused.contains("401"), "{refused}");
    give(masters.run("m1", &["create", "token", "dashboard"]).trim());
    let accepted = status_line(&socket).expect("it answers");
    assert!(accepted.contains("200"), "{accepted}");
}
