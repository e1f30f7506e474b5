//! Generates the CA and the peer certificate of one cluster.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use anyhow::{Context, Result};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, SanType};
use xebec_proto::member::uri;

/// Writes `ca.pem`, `leaf.pem` and `key.pem`. The leaf is valid for 127.0.0.1, as client and server, and for members 1
/// to `size`.
pub fn write_certificates(dir: &Path, size: usize) -> Result<()> {
    write_certificates_for(dir, vec!["127.0.0.1".to_owned()], size)
}

/// Like [`write_certificates`], for other names or addresses.
pub(crate) fn write_certificates_for(dir: &Path, names: Vec<String>, size: usize) -> Result<()> {
    let ca_key = xebec_proto::key::generate()?;
    let mut params = CertificateParams::new(Vec::new())?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = params.self_signed(&ca_key)?;
    let issuer = Issuer::new(params, ca_key);
    let key = xebec_proto::key::generate()?;
    let mut params = CertificateParams::new(names)?;
    for member in 1..=size as u64 {
        params.subject_alt_names.push(SanType::URI(uri(member).as_str().try_into()?));
    }
    let leaf = params.signed_by(&key, &issuer)?;
    let files = [("ca.pem", ca.pem()), ("leaf.pem", leaf.pem()), ("key.pem", key.serialize_pem())];
    files.iter().try_for_each(|(name, text)| write_private(&dir.join(name), text))
}

/// Writes a file that only its owner can read.
pub(crate) fn write_private(path: &Path, text: &str) -> Result<()> {
    let file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).with_context(|| format!("write {}", path.display()))
}
