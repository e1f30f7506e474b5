//! Tests of commands that outlive their credentials.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

use serde_json::json;

use super::harness::{Masters, until, xebec_command};

/// A proxy process that is killed when dropped.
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
fn proxy_runs_its_plugin_again_after_a_401() {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.create_config_map("m1", "ready");
    masters.run("m1", &["create", "serviceaccount", "dashboard"]);
    let [plugin_output, kubeconfig, socket] = ["answer", "config", "socket"].map(|name| masters.path(name));
    let set_token =
        |token: &str| std::fs::write(&plugin_output, json!({"status": {"token": token}}).to_string()).unwrap();
    let exec = json!({"apiVersion": "client.authentication.k8s.io/v1", "command": "cat", "args": [&plugin_output]});
    let config = json!({
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": masters.api_url("m1"), "insecure-skip-tls-verify": true}}],
        "users": [{"name": "u", "user": {"exec": exec}}],
    });
    std::fs::write(&kubeconfig, config.to_string()).unwrap();
    set_token("revoked");
    let mut command = xebec_command(&masters.path(""));
    command.arg("proxy").arg("--unix-socket").arg(&socket).arg("--kubeconfig").arg(&kubeconfig);
    let _proxy = Proxy(command.stdout(Stdio::null()).spawn().expect("the binary starts"));
    let rejected = until("the proxy responds", || status_line(&socket).map_err(|error| error.to_string()));
    assert!(rejected.contains("401"), "{rejected}");
    set_token(masters.run("m1", &["create", "token", "dashboard"]).trim());
    let accepted = status_line(&socket).expect("the proxy responds");
    assert!(accepted.contains("200"), "{accepted}");
}
