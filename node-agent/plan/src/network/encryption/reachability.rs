//! Decides which peers get encrypted traffic, and which encryption status the node reports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{DevicePeers, Peer, device};
use crate::unix_millis::UnixMillis;

/// A node that joins or rotates its key normally responds within seconds, so it is reported as unresponsive only after
/// this time.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);

/// How each peer is reached.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Reachability {
    /// The device index for each peer that gets encrypted traffic, by node name. All others are reached unencrypted.
    pub encrypted: BTreeMap<String, usize>,
    /// The peers that have not completed a handshake with their newest key.
    pub unanswered: BTreeSet<String>,
}

/// Selects for each peer the newest key with a completed handshake. Peers that have ever completed one are in `pinned`
/// and never get unencrypted traffic again, so that an attacker cannot force a downgrade by blocking handshakes.
pub fn reachability(
    peers: &[Peer],
    epochs: [u64; 2],
    devices: &[DevicePeers; 2],
    pinned: &BTreeSet<String>,
) -> Reachability {
    let mut reachability = Reachability::default();
    for peer in peers.iter().filter(|peer| !peer.keys.is_empty()) {
        let common: Vec<u64> = epochs.into_iter().rev().filter(|epoch| peer.keys.contains_key(epoch)).collect();
        let has_handshake = |epoch: &u64| {
            let state = peer.keys.get(epoch).and_then(|key| devices[device(*epoch)].get(key));
            state.is_some_and(|state| state.handshake.is_some())
        };
        if !common.first().is_some_and(has_handshake) {
            reachability.unanswered.insert(peer.name.clone());
        }
        let answered = common.iter().copied().find(has_handshake);
        let pinned = common.first().copied().filter(|_| pinned.contains(&peer.name));
        reachability.encrypted.extend(answered.or(pinned).map(|epoch| (peer.name.clone(), device(epoch))));
    }
    reachability
}

/// The status of a node on which encryption is enabled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EncryptionStatus {
    /// Traffic to all peers that have keys is encrypted.
    Encrypted,
    /// These peers do not respond.
    Silent(Vec<String>),
    /// The node cannot encrypt, for this reason.
    Refused(String),
}

/// Tracks since when each peer has been unresponsive.
#[derive(Debug, Default)]
pub struct HandshakeTracker(BTreeMap<String, UnixMillis>);

impl HandshakeTracker {
    /// Returns the status to report, or `None` while some peers are still within the timeout and none has exceeded it.
    pub fn update(&mut self, unanswered: BTreeSet<String>, now: UnixMillis) -> Option<EncryptionStatus> {
        self.0.retain(|name, _| unanswered.contains(name));
        unanswered.into_iter().for_each(|name| _ = self.0.entry(name).or_insert(now));
        let unresponsive = self.0.iter().filter(|(_, since)| now.since(**since) >= HANDSHAKE_TIMEOUT);
        let unresponsive: Vec<String> = unresponsive.map(|(name, _)| name.clone()).collect();
        match (unresponsive.is_empty(), self.0.is_empty()) {
            (false, _) => Some(EncryptionStatus::Silent(unresponsive)),
            (true, true) => Some(EncryptionStatus::Encrypted),
            (true, false) => None,
        }
    }

    /// Whether any peer has not responded yet.
    pub fn has_pending(&self) -> bool {
        !self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::super::{PeerState, PublicKeys};
    use super::*;
    use crate::network::routes;

    const EPOCHS: [u64; 2] = [6, 7];

    fn peer(name: &str, keys: &[u64]) -> Peer {
        let subnet = "10.42.2.0/24".parse().unwrap();
        let route_peer = routes::Peer { underlay: Ipv4Addr::LOCALHOST.into(), subnet, subnet_v6: None };
        let keys: PublicKeys = keys.iter().map(|epoch| (*epoch, [u8::try_from(*epoch).unwrap(); 32])).collect();
        Peer { name: name.to_owned(), at: route_peer, keys }
    }

    /// Returns devices with completed handshakes for the keys of these epochs.
    fn answered(epochs: &[u8]) -> [DevicePeers; 2] {
        let mut devices = <[DevicePeers; 2]>::default();
        for epoch in epochs {
            let state = PeerState { handshake: Some(UnixMillis(1)), ..PeerState::default() };
            devices[device((*epoch).into())].insert([*epoch; 32], state);
        }
        devices
    }

    fn names(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    fn check(keys: &[u64], answered_to: &[u8], pinned: &[&str], expect: (Option<usize>, bool)) {
        let reachability = reachability(&[peer("n2", keys)], EPOCHS, &answered(answered_to), &names(pinned));
        assert_eq!((reachability.encrypted.get("n2").copied(), reachability.unanswered.contains("n2")), expect);
    }

    #[test]
    fn newest_key_with_a_handshake_is_used() {
        check(&[6, 7], &[6, 7], &[], (Some(1), false));
        check(&[6, 7], &[6], &[], (Some(0), true));
        check(&[5, 6], &[6], &[], (Some(0), false));
        check(&[7, 8], &[], &[], (None, true));
    }

    #[test]
    fn traffic_is_unencrypted_only_without_a_common_key_or_any_handshake() {
        check(&[], &[], &["n2"], (None, false));
        check(&[6, 7], &[], &["n3"], (None, true));
        check(&[6, 7], &[], &["n2"], (Some(1), true));
        check(&[8, 9], &[], &["n2"], (None, true));
    }

    #[test]
    fn peer_is_reported_only_after_the_handshake_timeout() {
        let mut tracker = HandshakeTracker::default();
        assert_eq!(tracker.update(names(&["n2"]), UnixMillis(0)), None);
        assert!(tracker.has_pending());
        assert_eq!(tracker.update(names(&[]), UnixMillis(5_000)), Some(EncryptionStatus::Encrypted));
        assert_eq!(tracker.update(names(&["n2"]), UnixMillis(10_000)), None);
        assert_eq!(tracker.update(names(&["n2", "n3"]), UnixMillis(39_999)), None);
        assert_eq!(
            tracker.update(names(&["n2", "n3"]), UnixMillis(40_000)),
            Some(EncryptionStatus::Silent(vec!["n2".to_owned()]))
        );
    }
}
