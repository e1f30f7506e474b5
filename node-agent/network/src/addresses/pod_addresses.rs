//! The addresses that CNI plugins have assigned to pods. The rules identify pods by these, so a pod's addresses are
//! programmed before anything runs in it.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;
use xebec_node_plan::network::addresses::Addresses;

use crate::NetworkError;

/// Programming the rules is quick; a node that cannot program them reports that elsewhere.
const PROGRAMMING_TIMEOUT: Duration = Duration::from_secs(10);

/// The addresses by pod UID, and a change counter.
#[derive(Clone, Debug, Default)]
pub(crate) struct KnownAddresses {
    pub(crate) changes: u64,
    pub(crate) pods: BTreeMap<String, Addresses>,
}

pub(crate) struct PodAddresses {
    known: watch::Sender<KnownAddresses>,
    /// The latest change that the rules include.
    programmed: watch::Sender<u64>,
}

impl Default for PodAddresses {
    fn default() -> PodAddresses {
        PodAddresses { known: watch::Sender::new(KnownAddresses::default()), programmed: watch::Sender::new(0) }
    }
}

impl PodAddresses {
    pub(crate) fn subscribe(&self) -> watch::Receiver<KnownAddresses> {
        self.known.subscribe()
    }

    pub(crate) fn has(&self, pod_uid: &str) -> bool {
        self.known.borrow().pods.contains_key(pod_uid)
    }

    /// Sets or removes a pod's addresses. Returns the number of the change.
    pub(crate) fn change(&self, pod_uid: &str, addresses: Option<Addresses>) -> u64 {
        self.known.send_if_modified(|known| {
            let before = match addresses {
                Some(addresses) => known.pods.insert(pod_uid.to_owned(), addresses),
                None => known.pods.remove(pod_uid),
            };
            let is_new = before != addresses;
            known.changes += u64::from(is_new);
            is_new
        });
        self.known.borrow().changes
    }

    /// Records that the rules include this change.
    pub(crate) fn confirm(&self, change: u64) {
        self.programmed.send_if_modified(|known| std::mem::replace(known, change) != change);
    }

    /// Waits until the rules include this change.
    pub(crate) async fn programmed(&self, change: u64) -> Result<(), NetworkError> {
        let mut known = self.programmed.subscribe();
        let waiting = known.wait_for(|known| *known >= change);
        match timeout(PROGRAMMING_TIMEOUT, waiting).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(NetworkError::Unprogrammed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn address_change_is_awaited_until_it_is_programmed() {
        let pod_addresses = PodAddresses::default();
        let addresses = Some([10, 42, 1, 2].into());
        assert_eq!(
            [
                pod_addresses.change("a", addresses),
                pod_addresses.change("a", addresses),
                pod_addresses.change("b", None)
            ],
            [1, 1, 1]
        );
        assert!(timeout(Duration::ZERO, pod_addresses.programmed(1)).await.is_err());
        pod_addresses.confirm(1);
        pod_addresses.programmed(1).await.unwrap();
        assert!(pod_addresses.has("a"));
        assert_eq!(pod_addresses.change("a", None), 2);
        assert!(!pod_addresses.has("a"));
    }
}
