//! A node's certificate, as far as masters know it.

use xebec_proto::join;
use xebec_proto::v1::{Certificate, Role};

use super::OF_NODE;
use crate::authn::credentials::NameRecord;
use crate::nodes::HeldCertificate;

/// By the node's own word. Of one that has not been heard since this master started, what was noted when it was signed counts: nobody
/// renews it while the node is off.
pub(super) fn certificate(
    node: &str,
    issuer: &str,
    held: Option<HeldCertificate>,
    record: Option<NameRecord>,
) -> Option<Certificate> {
    let (valid_until, renewed_from) = match (held, record) {
        (Some(held), _) => (held.validity.until, held.validity.due()),
        (None, Some(record)) => (record.until.map_or(0, |until| until.as_second()), 0),
        (None, None) => return None,
    };
    Some(Certificate {
        name: format!("{node}/{OF_NODE}"),
        purpose: OF_NODE.to_owned(),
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

    fn check(held: Option<(i64, i64)>, noted: Option<Option<i64>>, expected: Option<(i64, i64)>) {
        let held = held.map(|(from, until)| {
            let validity = Validity { from, until };
            HeldCertificate { validity, sha256: [1; 32], authority: None, trusted: None, tokens_renewed: false }
        });
        let at = |second| Timestamp::from_second(second).unwrap();
        let record = noted.map(|until| NameRecord { keys: Vec::new(), since: at(0), until: until.map(at) });
        let found = certificate("n1", "ca", held, record);
        assert_eq!(found.as_ref().map(|one| (one.valid_until, one.renewed_from)), expected);
        assert!(found.is_none_or(|one| one.name == "n1/node" && one.subject == "system:node:n1" && one.issuer == "ca"));
    }

    #[test]
    fn a_node_knows_best_and_a_silent_one_renews_nothing() {
        check(Some((0, 300)), Some(Some(900)), Some((300, 200)));
        check(None, Some(Some(900)), Some((900, 0)));
        check(None, Some(None), Some((0, 0)));
        check(None, None, None);
    }
}
