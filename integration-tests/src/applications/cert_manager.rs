//! Tests cert-manager: CRDs, a webhook that issues its own serving certificate, and certificate issuance.
//!
//! From 1.12 on, its commands are unpublished modules, so this is the last release that can be built.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use x509_parser::extensions::GeneralName;
use x509_parser::pem::{Pem, parse_x509_pem};

use super::admin::AdminContext;
use super::build::BuiltApp;
use super::{AppRecipe, path_string};
use crate::wait;

pub(super) const RECIPE: AppRecipe = AppRecipe {
    name: "cert-manager",
    module: "github.com/cert-manager/cert-manager",
    commands: &[
        ("cmd/controller", "quay.io/jetstack/cert-manager-controller"),
        ("cmd/webhook", "quay.io/jetstack/cert-manager-webhook"),
        ("cmd/cainjector", "quay.io/jetstack/cert-manager-cainjector"),
    ],
    install_and_verify,
};

/// A self-signed CA and a certificate issued by it.
const CERTIFICATES: &str = include_str!("../../programs/cert-manager/certificates.yaml");
const HOST: &str = "quay.harbour.example.com";
/// A Certificate whose `renewBefore` exceeds its duration. Only the webhook detects this.
const INVALID_CERTIFICATE: &str = r#"{"apiVersion": "cert-manager.io/v1", "kind": "Certificate",
    "metadata": {"name": "wrong", "namespace": "harbour"},
    "spec": {"secretName": "wrong", "dnsNames": ["wrong.example.com"], "issuerRef": {"name": "harbour"},
        "duration": "2h", "renewBefore": "3h"}}"#;
/// Time for the webhook to create its certificate and for the CA bundle to reach the control plane.
const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(120);

fn install_and_verify(admin: &AdminContext, built: &BuiltApp) -> Result<()> {
    let chart = path_string(&chart(built)?);
    let namespace_flags = ["--namespace", "cert-manager", "--create-namespace"];
    // The chart's startup check needs another image, and the steps below do the same.
    let options = ["--set", "startupapicheck.enabled=false", "--wait", "--timeout", "4m"];
    admin.helm.run(&[&["install", "cert-manager", &chart], &namespace_flags[..], &options[..]].concat())?;
    admin.run_kubectl("create namespace harbour")?;
    wait::until("the webhook to admit Certificates", WEBHOOK_TIMEOUT, || {
        admin.kubectl.run_with_input(&["apply", "-f", "-"], CERTIFICATES)
    })?;
    admin.run_kubectl("wait certificates.cert-manager.io quay -n harbour --for=condition=Ready --timeout=120s")?;
    verify_issued(&admin.kubectl.get(&["secret", "quay", "-n", "harbour"])?)?;
    let result = admin.kubectl.try_run_with_input(&["apply", "-f", "-"], INVALID_CERTIFICATE)?;
    let is_rejected = result.code != 0 && result.errors.contains("webhook.cert-manager.io");
    ensure!(is_rejected, "the webhook did not reject an invalid Certificate: {result:?}");
    Ok(())
}

/// Assembles the chart as it is released. In the source tree, the CRDs are stored elsewhere and the version is missing.
fn chart(built: &BuiltApp) -> Result<PathBuf> {
    let (from, to) = (built.source.join("deploy/charts/cert-manager"), built.dir.join("chart"));
    let templates = to.join("templates");
    std::fs::create_dir_all(&templates).with_context(|| format!("create {}", templates.display()))?;
    copy(&from.join("values.yaml"), &to)?;
    copy_all(&from.join("templates"), &templates, &["yaml", "tpl", "txt"])?;
    copy_all(&built.source.join("deploy/crds"), &templates, &["yaml"])?;
    let version = &built.version;
    let chart_yaml = format!("apiVersion: v2\nname: cert-manager\nversion: {version}\nappVersion: {version}\n");
    let path = to.join("Chart.yaml");
    std::fs::write(&path, chart_yaml).with_context(|| format!("write {}", path.display()))?;
    Ok(to)
}

fn copy_all(from: &Path, to: &Path, extensions: &[&str]) -> Result<()> {
    for entry in std::fs::read_dir(from).with_context(|| format!("read {}", from.display()))? {
        let path = entry?.path();
        if path.extension().is_some_and(|kind| extensions.iter().any(|wanted| kind == *wanted)) {
            copy(&path, to)?;
        }
    }
    Ok(())
}

/// Copies only the content, not the permissions, because Go's module cache is read-only.
fn copy(file: &Path, dir: &Path) -> Result<()> {
    let bytes = std::fs::read(file).with_context(|| format!("read {}", file.display()))?;
    let to = dir.join(file.file_name().context("the path has no file name")?);
    std::fs::write(&to, bytes).with_context(|| format!("write {}", to.display()))
}

/// Checks that the certificate in a Secret is for the expected host and is signed by the CA in the same Secret.
fn verify_issued(secret: &Value) -> Result<()> {
    let (leaf, ca) = (pem(secret, "tls.crt")?, pem(secret, "ca.crt")?);
    let leaf = leaf.parse_x509().ok().context("tls.crt holds no certificate")?;
    let ca = ca.parse_x509().ok().context("ca.crt holds no certificate")?;
    let names =
        leaf.subject_alternative_name().ok().flatten().context("the certificate has no subject alternative names")?;
    let is_for_host = names.value.general_names.iter().any(|name| matches!(name, GeneralName::DNSName(HOST)));
    ensure!(is_for_host, "the certificate is for {:?}", names.value.general_names);
    leaf.verify_signature(Some(ca.public_key())).context("the certificate is not signed by the CA")
}

fn pem(secret: &Value, name: &str) -> Result<Pem> {
    let text = secret["data"][name].as_str().with_context(|| format!("the Secret has no {name}"))?;
    let bytes = STANDARD.decode(text).with_context(|| format!("{name} is not valid base64"))?;
    let (_, pem) = parse_x509_pem(&bytes).ok().with_context(|| format!("{name} is not valid PEM"))?;
    Ok(pem)
}
