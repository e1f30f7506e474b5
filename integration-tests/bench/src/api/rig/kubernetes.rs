//! Starts kube-apiserver with its defaults, connected to etcd over mutual TLS as kubeadm would set it up.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use super::{Ca, CertAndKey, Servers};
use crate::rig::{Process, free_address, write_private as write};

/// etcd's default quota of 2 GiB is too small for a long run.
const QUOTA: u64 = 8 << 30;

/// Starts etcd and kube-apiserver in `dir`.
pub(super) fn start(apiserver: &Path, flags: &[&str], etcd: &Path, dir: &Path) -> Result<Servers> {
    let ca = Ca::create()?;
    let files = PkiFiles::write(&ca, dir)?;
    let (clients, peers, secure) = (free_address()?, free_address()?, free_address()?);
    let etcd = Process::start(&files.etcd(etcd, clients, peers), &dir.join("etcd.log"))?;
    let mut apiserver = files.apiserver(apiserver, clients, secure);
    let apiserver = Process::start(apiserver.args(flags), &dir.join("kube-apiserver.log"))?;
    let serving = ca.certificate.clone();
    Ok(Servers { processes: vec![apiserver, etcd], addresses: vec![secure], client_ca: ca, serving_ca: serving })
}

/// Certificates and keys on disk.
struct PkiFiles {
    dir: PathBuf,
    ca: PathBuf,
    certificate: PathBuf,
    key: PathBuf,
    account_key: PathBuf,
    account_public_key: PathBuf,
}

impl PkiFiles {
    fn write(ca: &Ca, dir: &Path) -> Result<PkiFiles> {
        let path_of = |name: &str| dir.join(name);
        let files = PkiFiles {
            dir: dir.to_owned(),
            ca: path_of("ca.pem"),
            certificate: path_of("server.pem"),
            key: path_of("server-key.pem"),
            account_key: path_of("accounts-key.pem"),
            account_public_key: path_of("accounts.pem"),
        };
        let CertAndKey { certificate, key } = ca.sign("server", None)?;
        write(&files.ca, &ca.certificate)?;
        write(&files.certificate, &certificate)?;
        write(&files.key, &key)?;
        let accounts = xebec_proto::key::generate()?;
        write(&files.account_key, &accounts.serialize_pem())?;
        write(&files.account_public_key, &accounts.public_key_pem())?;
        Ok(files)
    }

    fn etcd(&self, binary: &Path, clients: SocketAddr, peers: SocketAddr) -> Command {
        let (clients, peers) = (format!("https://{clients}"), format!("http://{peers}"));
        let mut command = Command::new(binary);
        command.args(["--name", "m1", "--log-level", "error", "--quota-backend-bytes", &QUOTA.to_string()]);
        command.arg("--data-dir").arg(self.dir.join("etcd"));
        command.args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients]);
        command.args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers]);
        command.args(["--initial-cluster", &format!("m1={peers}"), "--client-cert-auth"]);
        command.arg("--trusted-ca-file").arg(&self.ca);
        command.arg("--cert-file").arg(&self.certificate).arg("--key-file").arg(&self.key);
        command
    }

    fn apiserver(&self, binary: &Path, etcd: SocketAddr, secure: SocketAddr) -> Command {
        let mut command = Command::new(binary);
        command.args(["--etcd-servers", &format!("https://{etcd}")]);
        command.arg("--etcd-cafile").arg(&self.ca);
        command.arg("--etcd-certfile").arg(&self.certificate).arg("--etcd-keyfile").arg(&self.key);
        command.args(["--bind-address", &secure.ip().to_string(), "--secure-port", &secure.port().to_string()]);
        // No client needs an address that pods can reach.
        command.args(["--endpoint-reconciler-type", "none", "--service-cluster-ip-range", "10.43.0.0/16"]);
        command.args(["--authorization-mode", "Node,RBAC", "--enable-admission-plugins", "NodeRestriction"]);
        command.arg("--client-ca-file").arg(&self.ca);
        command.arg("--tls-cert-file").arg(&self.certificate).arg("--tls-private-key-file").arg(&self.key);
        command.args(["--service-account-issuer", "https://kubernetes.default.svc.cluster.local"]);
        command.arg("--service-account-key-file").arg(&self.account_public_key);
        command.arg("--service-account-signing-key-file").arg(&self.account_key);
        command
    }
}
