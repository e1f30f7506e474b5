//! Describes a node's certificate from what the masters know about it.

use xebec_apiserver::authn::credentials::NameRecord;
use xebec_proto::join;
use xebec_proto::v1::{Certificate, Role};

use super::NODE_PURPOSE;
use crate::agent_sessions::ReportedCertificate;

/// Prefers what the node reports. For a node that has not connected since this master started, uses the expiry recorded
/// at signing, because the certificate cannot be renewed while the node is down.
pub(super) fn certificate(
    node: &str,
    issuer: &str,
    reported: Option<ReportedCertificate>,
    record: Option<NameRecord>,
) -> Option<Certificate> {
    let (valid_until, renewed_from) = match (reported, record) {
        (Some(reported), _) => (reported.validity.until, reported.validity.renewal_time()),
        (None, Some(record)) => (record.until.map_or(0, |until| until.as_second()), 0),
        (None, None) => return None,
    };
    Some(Certificate {
        name: format!("{node}/{NODE_PURPOSE}"),
        purpose: NODE_PURPOSE.to_owned(),
        subject: join::user_name(Role::Agent, node),
        issuer: issuer.to_owned(),
        valid_until,
        renewed_from,
    })
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use xebec_proto::validity::Validity;

    use super::*;

    fn check(reported: Option<(i64, i64)>, recorded: Option<Option<i64>>, expected: Option<(i64, i64)>) {
        let reported = reported.map(|(from, until)| {
            let validity = Validity { from, until };
            ReportedCertificate { validity, sha256: [1; 32], authority: None, trusted: None, tokens_renewed: false }
        });
        let at = |second| Timestamp::from_second(second).unwrap();
        let record = recorded.map(|until| NameRecord { keys: Vec::new(), since: at(0), until: until.map(at) });
        let found = certificate("n1", "ca", reported, record);
        assert_eq!(found.as_ref().map(|cert| (cert.valid_until, cert.renewed_from)), expected);
        assert!(
            found.is_none_or(|cert| cert.name == "n1/node" && cert.subject == "system:node:n1" && cert.issuer == "ca")
        );
    }

    #[test]
    fn node_report_takes_precedence_over_record() {
        check(Some((0, 300)), Some(Some(900)), Some((300, 200)));
        check(None, Some(Some(900)), Some((900, 0)));
        check(None, Some(None), Some((0, 0)));
        check(None, None, None);
    }
}
