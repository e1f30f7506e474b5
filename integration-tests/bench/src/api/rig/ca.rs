//! Issues server and client certificates.

use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::{Context, Result};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};

/// A CA certificate and its private key, in PEM.
pub(super) struct Ca {
    pub(super) certificate: String,
    pub(super) key: String,
}

/// A certificate and its key, in PEM.
pub(super) struct CertAndKey {
    pub(super) certificate: String,
    pub(super) key: String,
}

impl Ca {
    pub(super) fn create() -> Result<Ca> {
        let mut params = CertificateParams::new(Vec::new())?;
        params.distinguished_name = distinguished_name("bench-ca", None);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let key = xebec_proto::key::generate()?;
        Ok(Ca { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() })
    }

    /// Loads a CA that a server generated.
    pub(super) fn read(certificate: &Path, key: &Path) -> Result<Ca> {
        let read = |path: &Path| std::fs::read_to_string(path).with_context(|| format!("read {}", path.display()));
        Ok(Ca { certificate: read(certificate)?, key: read(key)? })
    }

    /// Issues a certificate for this user and group, valid both as a client and as a server on 127.0.0.1.
    pub(super) fn sign(&self, name: &str, group: Option<&str>) -> Result<CertAndKey> {
        let issuer = Issuer::from_ca_cert_pem(&self.certificate, KeyPair::from_pem(&self.key)?)?;
        let mut params = CertificateParams::new(vec![Ipv4Addr::LOCALHOST.to_string()])?;
        params.distinguished_name = distinguished_name(name, group);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
        let key = xebec_proto::key::generate()?;
        Ok(CertAndKey { certificate: params.signed_by(&key, &issuer)?.pem(), key: key.serialize_pem() })
    }
}

fn distinguished_name(name: &str, group: Option<&str>) -> DistinguishedName {
    let mut names = DistinguishedName::new();
    group.into_iter().for_each(|group| names.push(DnType::OrganizationName, group));
    names.push(DnType::CommonName, name);
    names
}
