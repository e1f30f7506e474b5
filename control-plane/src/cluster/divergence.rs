//! Describes which masters' states differ, and what to do.

use xebec_proto::v1;
use xebec_store::{Divergence, Side, Store};

/// In the data directory of a master that has stopped.
pub(crate) const SNAPSHOT_FILE: &str = "diverged.snap";

pub(crate) fn describe(own_name: &str, found: &Divergence) -> v1::Divergence {
    let mut others: Vec<String> = found.others.iter().map(|other| other.name.clone()).collect();
    others.sort();
    let masters = match found.side {
        Side::Majority => others,
        Side::Minority => vec![own_name.to_owned()],
        _ => {
            let message = format!(
                "the state of master {own_name} differs from that of {}, and no majority is known to agree. Start or \
                 upgrade the remaining masters; if there are none, stop all and run `xebec cluster recover` on the one to keep",
                others.join(" and ")
            );
            return v1::Divergence { masters: Vec::new(), message };
        }
    };
    let remedy = |name: &String| {
        format!(
            "master {name} has diverged from the majority and is shut out. It may have writes that the cluster has lost: \
             keep its data directory, with {SNAPSHOT_FILE}. On another master, run `xebec cluster remove-member {name}`; \
             then join {name} again with an empty directory, --server and --token, and without --cluster-init"
        )
    };
    v1::Divergence { message: masters.iter().map(remedy).collect::<Vec<_>>().join("; "), masters }
}

/// Returns why this master must not even serve stale reads.
pub(crate) fn refusal(store: &Store, own_name: &str) -> Option<String> {
    let found =
        store.divergence().filter(|found| found.side != Side::Majority && !store.is_in_contact_with_leader())?;
    Some(describe(own_name, &found).message)
}
