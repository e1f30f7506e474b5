//! The contents of a leaf certificate: subject, alternative names and purpose.

use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use rcgen::{CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyUsagePurpose, SanType};

use super::PkiError;
pub use crate::compat::deprecated_pki_leaf_aliases::*;

/// Validity period of a leaf certificate.
pub const LEAF_LIFETIME: SignedDuration = SignedDuration::from_hours(365 * 24);
/// Certificates are backdated to tolerate joining nodes whose clocks are behind by this much.
const BACKDATED: SignedDuration = SignedDuration::from_hours(1);

/// Which end of a connection a certificate is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A client of the API.
    Client,
    /// The API server.
    Serving,
    /// A Raft peer, which is both client and server.
    Peer,
    /// A master that proxies users' requests to aggregated API servers.
    FrontProxy,
}

impl Purpose {
    /// The name used in file names, listings and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Serving => "serving",
            Self::Peer => "peer",
            Self::FrontProxy => "front-proxy",
        }
    }
}

/// The contents of a certificate, all chosen by the signer and none by the requester.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leaf {
    /// The user, or the master's name.
    pub common_name: String,
    /// The user's group.
    pub organization: Option<String>,
    /// IP addresses and DNS names. Empty for clients.
    pub addresses: Vec<String>,
    /// The store member id in a peer certificate. `None` while a joining master has not started its store.
    pub member: Option<u64>,
    /// Client, server or both.
    pub purpose: Purpose,
}

impl Leaf {
    pub(super) fn params(&self, now: Timestamp) -> Result<CertificateParams, PkiError> {
        let mut params = lifetime(now, LEAF_LIFETIME);
        params.distinguished_name = subject(&self.common_name, self.organization.as_deref());
        let addresses = self.addresses.iter().map(|name| alternative_name(name));
        params.subject_alt_names = addresses.chain(self.member.map(member_name)).collect::<Result<_, _>>()?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = match self.purpose {
            Purpose::Client | Purpose::FrontProxy => vec![ExtendedKeyUsagePurpose::ClientAuth],
            Purpose::Serving => vec![ExtendedKeyUsagePurpose::ServerAuth],
            Purpose::Peer => vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
        };
        Ok(params)
    }
}

pub(super) fn subject(common_name: &str, organization: Option<&str>) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    if let Some(organization) = organization {
        subject.push(DnType::OrganizationName, organization);
    }
    subject.push(DnType::CommonName, common_name);
    subject
}

pub(super) fn lifetime(now: Timestamp, validity: SignedDuration) -> CertificateParams {
    backdated(now, BACKDATED, validity)
}

pub(super) fn backdated(now: Timestamp, backdate: SignedDuration, validity: SignedDuration) -> CertificateParams {
    let epoch = rcgen::date_time_ymd(1970, 1, 1);
    let at = |time: Timestamp| epoch + std::time::Duration::from_secs(time.as_second().max(0).unsigned_abs());
    let mut params = CertificateParams::default();
    params.not_before = at(now.checked_sub(backdate).unwrap_or(now));
    params.not_after = at(now.checked_add(validity).unwrap_or(Timestamp::MAX));
    params
}

/// Caps the expiry at this Unix time.
pub(super) fn cap_expiry(mut params: CertificateParams, second: i64) -> CertificateParams {
    let end = rcgen::date_time_ymd(1970, 1, 1) + std::time::Duration::from_secs(second.max(0).unsigned_abs());
    params.not_after = params.not_after.min(end);
    params
}

fn alternative_name(name: &str) -> Result<SanType, PkiError> {
    if let Ok(address) = name.parse::<IpAddr>() {
        return Ok(SanType::IpAddress(address));
    }
    let invalid = || PkiError::Name { name: name.to_owned() };
    rustls::pki_types::DnsName::try_from(name).map_err(|_| invalid())?;
    Ok(SanType::DnsName(name.try_into().map_err(|_| invalid())?))
}

fn member_name(member: u64) -> Result<SanType, PkiError> {
    let name = xebec_proto::member::uri(member);
    Ok(SanType::URI(name.as_str().try_into().map_err(|_| PkiError::Name { name: name.clone() })?))
}
