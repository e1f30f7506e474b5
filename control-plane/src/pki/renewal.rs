//! Decides from a certificate's contents whether it must be renewed.

use std::net::IpAddr;

use jiff::Timestamp;
use rustls::pki_types::CertificateDer;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};
use xebec_proto::member::PeerIdentity;
use xebec_proto::validity::Validity;

use super::{Leaf, PkiError};

/// Whether the certificate is not yet valid, has less than a third of its lifetime left, lacks a required name, or is
/// for another member.
pub fn is_due(certificate: &CertificateDer<'_>, desired: &Leaf, now: Timestamp) -> Result<bool, PkiError> {
    let unreadable = || PkiError::Unreadable { what: "certificate to be renewed" };
    let (_, parsed) = X509Certificate::from_der(certificate).map_err(|_| unreadable())?;
    let is_aged = Validity::of(certificate).map_err(|_| unreadable())?.time_until_renewal(now.as_second()).is_zero();
    let members = PeerIdentity::from_certificate(certificate).members;
    Ok(is_aged || !has_all_names(&parsed, &desired.addresses) || members != Vec::from_iter(desired.member))
}

fn has_all_names(certificate: &X509Certificate<'_>, addresses: &[String]) -> bool {
    let names = certificate.subject_alternative_name().ok().flatten();
    let names = names.map(|extension| extension.value.general_names.as_slice()).unwrap_or_default();
    addresses.iter().all(|address| names.iter().any(|name| is_name(name, address)))
}

fn is_name(name: &GeneralName<'_>, address: &str) -> bool {
    match name {
        GeneralName::DNSName(dns) => dns.eq_ignore_ascii_case(address),
        GeneralName::IPAddress(bytes) => match address.parse() {
            Ok(IpAddr::V4(ip)) => ip.octets() == *bytes,
            Ok(IpAddr::V6(ip)) => ip.octets() == *bytes,
            Err(_) => false,
        },
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;

    use super::super::{Ca, Leaf, Purpose};
    use super::*;

    fn leaf(names: &[&str], member: Option<u64>) -> Leaf {
        let addresses = names.iter().map(|name| (*name).to_owned()).collect();
        Leaf { common_name: "m1".into(), organization: None, addresses, member, purpose: Purpose::Peer }
    }

    #[test]
    fn certificate_is_due_with_a_third_of_its_lifetime_left_or_a_new_name() {
        let created_at = "2026-01-01T00:00:00Z".parse::<Timestamp>().unwrap();
        let ca = Ca::create("test", created_at).unwrap();
        let chain = ca.issue(&leaf(&["m1", "10.0.0.1", "fd00::1"], Some(7)), created_at).unwrap().chain;
        let certificate = xebec_proto::tls::certificates(chain.as_bytes()).unwrap().remove(0);
        let is_due = |days: i64, desired: &Leaf| {
            is_due(&certificate, desired, created_at + SignedDuration::from_hours(24 * days)).unwrap()
        };
        let due = |days, names: &[&str]| is_due(days, &leaf(names, Some(7)));
        assert!(!due(1, &["m1", "10.0.0.1", "fd00::1"]));
        assert!(!due(240, &["M1"]));
        assert!(due(250, &["m1"]));
        assert!(due(1, &["m2"]));
        assert!(due(1, &["10.0.0.2"]));
        assert!(due(400, &[]));
        assert!(due(-1, &[]), "it is not valid yet");
        assert!(is_due(1, &leaf(&["m1"], Some(8))), "the master has a new member id");
        assert!(is_due(1, &leaf(&["m1"], None)));
    }
}
