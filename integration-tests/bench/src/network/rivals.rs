//! The programs of others, each on a host that the benchmark has made, or in a pod.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::hosts::Host;
use xebec_integration_tests::process::Process;

/// Where nginx answers with a page, and where it is a proxy over TLS.
pub(super) const PAGE: u16 = 9080;
pub(super) const SECURE: u16 = 9443;
/// Bytes of the page.
pub(super) const SIZE: usize = 1024;
const NGINX: &str = "/usr/sbin/nginx";
const PATIENCE: Duration = Duration::from_secs(10);

/// nginx is needed last, so its absence is told before anything is measured.
pub(super) fn require_nginx() -> Result<()> {
    ensure!(Path::new(NGINX).exists(), "{NGINX} is missing: apt-get install nginx");
    Ok(())
}

/// Programs that are compared with ours.
#[derive(Clone, Debug)]
pub struct Rivals {
    /// kube-proxy.
    pub kube_proxy: PathBuf,
    /// CoreDNS.
    pub coredns: PathBuf,
}

/// A program that runs until it is dropped.
pub(super) struct Running(pub(super) Process);

impl Running {
    pub(super) fn id(&self) -> Result<u32> {
        u32::try_from(self.0.pid()).context("a process id")
    }

    /// Its log stands beside those of masters and agents.
    fn start(host: &Host, program: &Path, arguments: &[&str], log: &Path) -> Result<Running> {
        let arguments: Vec<String> = arguments.iter().map(|word| (*word).to_owned()).collect();
        Process::start(host, program, &arguments, &[], log).map(Running)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Err(error) = self.0.end(PATIENCE) {
            tracing::warn!(error = format!("{error:#}"), "a program could not be ended");
        }
    }
}

/// kube-proxy in its nftables mode. It takes itself for the first node, and leaves the kernel's limits as they are.
pub(super) fn kube_proxy(host: &Host, program: &Path, kubeconfig: &Path, directory: &Path) -> Result<Running> {
    let kubeconfig = format!("--kubeconfig={}", kubeconfig.display());
    let arguments = [
        "--proxy-mode=nftables",
        &kubeconfig,
        "--hostname-override=w1",
        "--cluster-cidr=10.42.0.0/16",
        "--conntrack-max-per-core=0",
        "--conntrack-tcp-timeout-established=0s",
        "--conntrack-tcp-timeout-close-wait=0s",
    ];
    Running::start(host, program, &arguments, &directory.join("kube-proxy.log"))
}

/// CoreDNS as clusters have it by default.
pub(super) fn coredns(host: &Host, program: &Path, kubeconfig: &Path, directory: &Path) -> Result<Running> {
    let corefile = directory.join("Corefile");
    let (address, kubeconfig) = (host.address, kubeconfig.display());
    let text = format!(
        ".:53 {{
  bind {address}
  errors
  kubernetes cluster.local in-addr.arpa ip6.arpa {{
    kubeconfig {kubeconfig}
    pods insecure
    ttl 30
  }}
  cache 30
  loadbalance
}}
"
    );
    std::fs::write(&corefile, text).with_context(|| format!("write {}", corefile.display()))?;
    Running::start(host, program, &["-conf", &corefile.display().to_string()], &directory.join("coredns.log"))
}

/// nginx with a page to give.
pub(super) fn page(host: &Host, directory: &Path) -> Result<Running> {
    let address = SocketAddr::new(host.address, PAGE);
    let server = format!("server {{ listen {address}; location / {{ return 200 \"{}\"; }} }}", "x".repeat(SIZE));
    let config = configure(&directory.join("page"), &server)?;
    Running::start(host, Path::new(NGINX), &["-e", "stderr", "-c", &config], &directory.join("page.log"))
}

/// A pod in which nginx is a proxy over TLS, with the certificate in this directory. Like ours it is behind a port of its node,
/// requests as much, and tells the pod who asks. Its program is the machine's.
pub(super) fn proxy(node: &str, certificates: &Path, pod: SocketAddr) -> Result<Value> {
    let at = certificates.display().to_string();
    let server = format!(
        "upstream pods {{ server {pod}; keepalive 64; keepalive_requests 1000000000; }}
  server {{
    listen {SECURE} ssl http2;
    ssl_certificate {at}/leaf.pem;
    ssl_certificate_key {at}/key.pem;
    location / {{
      proxy_pass http://pods;
      proxy_http_version 1.1;
      proxy_set_header Connection \"\";
      proxy_set_header Host $http_host;
      proxy_set_header X-Forwarded-For $remote_addr;
      proxy_set_header X-Forwarded-Host $http_host;
      proxy_set_header X-Forwarded-Port $server_port;
      proxy_set_header X-Forwarded-Proto $scheme;
      proxy_set_header X-Real-IP $remote_addr;
    }}
  }}"
    );
    let config = configure(&certificates.join("proxy"), &server)?;
    let shared =
        ["/usr", "/lib", "/lib64", "/etc/group", &at].into_iter().filter(|path| Path::new(path).exists()).enumerate();
    let volume = |(index, path): (usize, &str)| {
        let name = format!("v{index}");
        (
            json!({"name": name, "hostPath": {"path": path}}),
            json!({"name": name, "mountPath": path, "readOnly": path != at}),
        )
    };
    let (volumes, mounts): (Vec<Value>, Vec<Value>) = shared.map(volume).unzip();
    let mut proxy = super::pods::pod("nginx", node, "nginx");
    proxy["spec"]["volumes"] = json!(volumes);
    let container = &mut proxy["spec"]["containers"][0];
    container["command"] = json!([NGINX, "-e", "stderr", "-c", config]);
    container["volumeMounts"] = json!(mounts);
    container["ports"] = json!([{"containerPort": SECURE, "hostPort": SECURE}]);
    container["resources"] = json!({"requests": {"cpu": "50m"}});
    Ok(proxy)
}

/// Writes a configuration with a worker for each core, and gives its path. Whatever nginx writes is in that directory.
fn configure(directory: &Path, server: &str) -> Result<String> {
    std::fs::create_dir_all(directory).with_context(|| format!("make {}", directory.display()))?;
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    let temporary = temporary.map(|kind| format!("  {kind}_temp_path {}/{kind};\n", directory.display())).concat();
    let text = format!(
        "daemon off;\nuser root;\npid {}/pid;\nworker_processes auto;\nevents {{ worker_connections 4096; }}\nhttp {{\n  access_log off;\n  \
         keepalive_requests 1000000000;\n{temporary}  {server}\n}}\n",
        directory.display()
    );
    let config = directory.join("nginx.conf");
    std::fs::write(&config, text).with_context(|| format!("write {}", config.display()))?;
    Ok(config.display().to_string())
}
