//! The pods, the proxy and the nginx that serve the sites of the table.

use std::path::Path;
use std::process::{Child, Command};

use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, BufReader};
use tokio::net::UnixStream;
use xebec_test_support::{skip, wait};

use super::*;

/// `cargo xtask test` unpacks the first.
const NGINX_PATHS: [&str; 2] =
    [concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/nginx/usr/sbin/nginx"), "/usr/sbin/nginx"];
const TIMEOUT: Duration = Duration::from_secs(60);
/// The headers that ingress-nginx sets in every location.
const NGINX_HEADERS: [&str; 6] = [
    "Host $http_host",
    "X-Request-ID $id",
    "X-Scheme $scheme",
    "X-Forwarded-Scheme $scheme",
    "X-Forwarded-For $remote_addr",
    "X-Original-Forwarded-For $http_x_forwarded_for",
];

pub(super) struct Servers {
    proxy: RunningProxy,
    /// The same sites for the `http` block of nginx.
    nginx_sites: String,
}

impl Servers {
    pub(super) async fn start(table: &str) -> Servers {
        let file = k8s_openapi::ByteString(b"jane:{SHA}x".to_vec());
        let mut objects = service("empty", None, &[]);
        objects.extend([
            json!({"kind": "IngressClass", "metadata": {"name": "nginx"}, "spec": {"controller": "xebec.io/ingress"}}),
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "people", "namespace": "shop"}, "data": {"auth": file}}),
        ]);
        let mut nginx_sites = String::new();
        let mut table = table.to_owned();
        for name in ["a", "b", "c", "errors"] {
            let pod = start_pod(name).await;
            objects.extend(service(name, None, &[pod]));
            nginx_sites += &format!("upstream {name} {{ server {pod}; }}\n");
            table = table.replace("POD_PORT", &pod.port().to_string());
        }
        let headers = NGINX_HEADERS.map(|header| format!("proxy_set_header {header};")).join(" ");
        for site in table.split("\nhost ").skip(1) {
            let host = site.lines().next().unwrap();
            let lines = |kind: &'static str| site.lines().filter_map(move |line| line.strip_prefix(kind));
            objects.extend(lines("ingress ").enumerate().map(|(number, line)| site_ingress(host, number, line)));
            let directives = lines("nginx ").collect::<Vec<_>>().join("\n");
            let directives = directives.replace(" pass ", &format!(" {headers} proxy_pass http://"));
            nginx_sites += &format!("server {{ listen unix:socket; server_name {host}; {directives} }}\n");
        }
        Servers { proxy: RunningProxy::start(&objects).await, nginx_sites }
    }

    pub(super) async fn send(&self, request: &[u8]) -> String {
        exchange(TcpStream::connect(self.proxy.http).await.unwrap(), request).await
    }
}

fn site_ingress(host: &str, number: usize, line: &str) -> Value {
    let words: Vec<&str> = line.split(' ').collect();
    let pairs = words[3..].iter().map(|word| word.split_once('=').unwrap());
    let annotations = pairs.map(|(name, value)| (format!("nginx.ingress.kubernetes.io/{name}"), value)).collect();
    let rule = json!({"host": host, "http": {"paths": [path(words[0], words[1], words[2])]}});
    let mut object = ingress(&format!("{host}-{number}"), "", &annotations, json!({"rules": [rule]}));
    object["spec"]["ingressClassName"] = json!("nginx");
    object
}

pub(super) struct Nginx {
    process: Child,
    directory: TempDir,
}

impl Nginx {
    /// Reports the test as skipped if nginx is not installed.
    pub(super) async fn start(servers: &Servers) -> Option<Nginx> {
        let Some(program) = NGINX_PATHS.into_iter().find(|path| Path::new(path).exists()) else {
            skip::because("nginx");
            return None;
        };
        let directory = TempDir::new().unwrap();
        let paths =
            ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path {kind};"));
        let config = format!(
            "daemon off; master_process off; pid pid; error_log stderr crit; events {{}}\n\
             http {{ access_log off; {} map $http_x_request_id $id {{ '' $request_id; default $http_x_request_id; }}\n{} }}",
            paths.join(" "),
            servers.nginx_sites
        );
        std::fs::write(directory.path().join("nginx.conf"), config).unwrap();
        let mut command = Command::new(program);
        command.args(["-e", "stderr", "-p", ".", "-c", "nginx.conf"]).current_dir(&directory);
        let nginx = Nginx { process: command.spawn().unwrap(), directory };
        // nginx writes its pid after it starts to listen.
        let is_listening = || nginx.directory.path().join("pid").exists();
        assert!(wait::becomes_true_async(TIMEOUT, is_listening).await, "nginx did not start");
        Some(nginx)
    }

    pub(super) async fn send(&self, request: &[u8]) -> String {
        exchange(UnixStream::connect(self.directory.path().join("socket")).await.unwrap(), request).await
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

/// Sends bytes and reads until the server closes the connection. Bytes that are not UTF-8 are returned as `\xff`.
pub(super) async fn exchange(mut server: impl AsyncRead + AsyncWrite + Unpin, request: &[u8]) -> String {
    server.write_all(request).await.unwrap();
    let mut response = Vec::new();
    tokio::time::timeout(TIMEOUT, server.read_to_end(&mut response)).await.unwrap().unwrap();
    response
        .utf8_chunks()
        .flat_map(|chunk| [chunk.valid().to_owned(), chunk.invalid().escape_ascii().to_string()])
        .collect()
}

async fn start_pod(service: &'static str) -> SocketAddr {
    let listener = listener().await;
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((tcp, _)) = listener.accept().await {
            tokio::spawn(serve(service, BufReader::new(tcp)));
        }
    });
    address
}

async fn serve(service: &str, mut client: BufReader<TcpStream>) {
    while client.fill_buf().await.is_ok_and(|bytes| !bytes.is_empty()) {
        echo(service, &mut client).await;
    }
}

/// Responds with the bytes of the request head, whose headers choose the status and the number of extra headers.
async fn echo(service: &str, client: &mut BufReader<TcpStream>) {
    let mut body = format!("pod {service}\n").into_bytes();
    while client.read_until(b'\n', &mut body).await.unwrap() > 2 {}
    let text = String::from_utf8_lossy(&body).to_lowercase();
    let number = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)?.parse::<u16>().ok());
    let status = number(if service == "errors" { "x-code: " } else { "x-status: " }).unwrap_or(200);
    let mut head = format!("HTTP/1.1 {status} Echo\r\nX-POD: yes\r\nSet-Cookie: state=1\r\n");
    head.extend((0..number("x-headers: ").unwrap_or(0)).map(|number| format!("X-{number}: 1\r\n")));
    head += &format!("Content-Length: {}\r\n\r\n", body.len());
    client.write_all(&[head.into_bytes(), body].concat()).await.unwrap();
}
