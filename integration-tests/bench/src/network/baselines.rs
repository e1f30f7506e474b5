//! Runs the baselines (kube-proxy, CoreDNS, nginx) on benchmark hosts or in a pod.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::hosts::Host;
use xebec_integration_tests::hosts::process::Process;

/// The port on which nginx serves a static page. [`NGINX_TLS_PORT`] is the port of the nginx TLS proxy.
pub(super) const PAGE_PORT: u16 = 9080;
pub(super) const NGINX_TLS_PORT: u16 = 9443;
/// Size of the page in bytes.
pub(super) const PAGE_BYTES: usize = 1024;
const NGINX: &str = "/usr/sbin/nginx";
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// nginx is needed last, so check for it before measuring anything.
pub(super) fn require_nginx() -> Result<()> {
    ensure!(Path::new(NGINX).exists(), "{NGINX} is missing: apt-get install nginx");
    Ok(())
}

/// Paths of the binaries that Xebec is compared with.
#[derive(Clone, Debug)]
pub struct Baselines {
    pub kube_proxy: PathBuf,
    pub coredns: PathBuf,
}

/// A process that runs until it is dropped.
pub(super) struct Running(pub(super) Process);

impl Running {
    pub(super) fn id(&self) -> Result<u32> {
        u32::try_from(self.0.pid()).context("invalid process id")
    }

    /// The log is stored next to those of the masters and agents.
    fn start(host: &Host, binary: &Path, arguments: &[&str], log: &Path) -> Result<Running> {
        let arguments: Vec<String> = arguments.iter().map(|word| (*word).to_owned()).collect();
        Process::start(host, binary, &arguments, &[], log).map(Running)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Err(error) = self.0.stop(STOP_TIMEOUT) {
            tracing::warn!(error = format!("{error:#}"), "failed to stop a process");
        }
    }
}

/// Starts kube-proxy in nftables mode, with the first node's name and without changing kernel limits.
pub(super) fn kube_proxy(host: &Host, binary: &Path, kubeconfig: &Path, directory: &Path) -> Result<Running> {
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
    Running::start(host, binary, &arguments, &directory.join("kube-proxy.log"))
}

/// Starts CoreDNS with the usual cluster configuration.
pub(super) fn coredns(host: &Host, binary: &Path, kubeconfig: &Path, directory: &Path) -> Result<Running> {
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
    Running::start(host, binary, &["-conf", &corefile.display().to_string()], &directory.join("coredns.log"))
}

/// Starts nginx serving a static page.
pub(super) fn page_server(host: &Host, directory: &Path) -> Result<Running> {
    let address = SocketAddr::new(host.address, PAGE_PORT);
    let server = format!("server {{ listen {address}; location / {{ return 200 \"{}\"; }} }}", "x".repeat(PAGE_BYTES));
    let config = configure(&directory.join("page"), &server)?;
    Running::start(host, Path::new(NGINX), &["-e", "stderr", "-c", &config], &directory.join("page.log"))
}

/// Returns a pod that runs the host's nginx binary as a TLS proxy, using the certificate in `certificates`. Like
/// Xebec's proxy, it uses a host port, has the same resource requests and forwards the client address.
pub(super) fn proxy(node: &str, certificates: &Path, pod: SocketAddr) -> Result<Value> {
    let cert_dir = certificates.display().to_string();
    let server = format!(
        "upstream pods {{ server {pod}; keepalive 64; keepalive_requests 1000000000; }}
  server {{
    listen {NGINX_TLS_PORT} ssl http2;
    ssl_certificate {cert_dir}/leaf.pem;
    ssl_certificate_key {cert_dir}/key.pem;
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
    let shared = ["/usr", "/lib", "/lib64", "/etc/group", &cert_dir]
        .into_iter()
        .filter(|path| Path::new(path).exists())
        .enumerate();
    let volume = |(index, path): (usize, &str)| {
        let name = format!("v{index}");
        (
            json!({"name": name, "hostPath": {"path": path}}),
            json!({"name": name, "mountPath": path, "readOnly": path != cert_dir}),
        )
    };
    let (volumes, mounts): (Vec<Value>, Vec<Value>) = shared.map(volume).unzip();
    let mut proxy = super::pods::pod("nginx", node, "nginx");
    proxy["spec"]["volumes"] = json!(volumes);
    let container = &mut proxy["spec"]["containers"][0];
    container["command"] = json!([NGINX, "-e", "stderr", "-c", config]);
    container["volumeMounts"] = json!(mounts);
    container["ports"] = json!([{"containerPort": NGINX_TLS_PORT, "hostPort": NGINX_TLS_PORT}]);
    container["resources"] = json!({"requests": {"cpu": "50m"}});
    Ok(proxy)
}

/// Writes an nginx configuration with one worker per core and returns its path. nginx writes only inside `directory`.
fn configure(directory: &Path, server: &str) -> Result<String> {
    std::fs::create_dir_all(directory).with_context(|| format!("create {}", directory.display()))?;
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
