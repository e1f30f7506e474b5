//! The WireGuard key rotation schedule, and the text format of public keys.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ipnetwork::Ipv4Network;
use serde::{Deserialize, Serialize};

use super::Key;
use crate::unix_millis::UnixMillis;

const MINUTE: i64 = 60_000;
/// The length of a key epoch: one week, in minutes. A key is generated when its epoch starts and is retained through
/// the next one.
const EPOCH_MINUTES: i64 = 7 * 24 * 60;

/// A private key. Its `Debug` output is redacted.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrivateKey(pub Key);

impl PrivateKey {
    /// Clamps random bytes into a Curve25519 key. The kernel would clamp them too, and then report a different key from
    /// the one it was given.
    pub fn new(mut random: Key) -> PrivateKey {
        random[0] &= 0b1111_1000;
        random[31] = (random[31] & 0b0111_1111) | 0b0100_0000;
        PrivateKey(random)
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("PrivateKey(..)")
    }
}

/// A node's public keys, by epoch.
pub type PublicKeys = BTreeMap<u64, Key>;

/// The key state that a node persists across restarts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedKeys {
    /// The node's private keys, by epoch.
    pub keys: BTreeMap<u64, PrivateKey>,
    /// The public keys as published to the other nodes.
    pub told: String,
    /// The nodes that never get unencrypted traffic again, as long as they publish keys.
    pub sworn: BTreeSet<String>,
}

impl SavedKeys {
    /// Retains keys for exactly these epochs, using `fresh` for any that is missing.
    pub fn rotate(&mut self, epochs: [u64; 2], fresh: [PrivateKey; 2]) {
        let mut known = std::mem::take(&mut self.keys);
        let keys = epochs.into_iter().zip(fresh);
        self.keys = keys.map(|(epoch, fresh)| (epoch, known.remove(&epoch).unwrap_or(fresh))).collect();
    }
}

/// Returns the two key epochs that the node with this subnet currently uses, older first.
///
/// Nodes rotate at different minutes, spread over half an epoch, so that they do not all publish new keys at once. Two
/// nodes are thus at most one epoch apart, even if their clocks differ by hours, and always have an epoch in common.
pub fn epochs(now: UnixMillis, subnet: Ipv4Network) -> [u64; 2] {
    let subnet_index = subnet.network().to_bits().checked_shr(32 - u32::from(subnet.prefix())).unwrap_or_default();
    let minutes = now.0 / MINUTE + i64::from(subnet_index) % (EPOCH_MINUTES / 2);
    let newest = u64::try_from(minutes / EPOCH_MINUTES).unwrap_or_default().max(1);
    [newest - 1, newest]
}

/// Formats public keys for `NetworkNode.wireguard_keys`.
pub fn format_public_keys(keys: &PublicKeys) -> String {
    let keys: Vec<String> = keys.iter().map(|(epoch, key)| format!("{epoch}={}", STANDARD.encode(key))).collect();
    keys.join(" ")
}

/// Parses public keys. Invalid entries, and any beyond the first two, are ignored.
pub fn parse_public_keys(text: &str) -> PublicKeys {
    let key = |entry: &str| -> Option<(u64, Key)> {
        let (epoch, key) = entry.split_once('=')?;
        Some((epoch.parse().ok()?, STANDARD.decode(key).ok()?.try_into().ok()?))
    };
    text.split_ascii_whitespace().take(2).filter_map(key).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epochs_at(days: i64, subnet: &str) -> [u64; 2] {
        epochs(UnixMillis(days * 24 * 60 * MINUTE), subnet.parse().unwrap())
    }

    #[test]
    fn nodes_are_at_most_one_epoch_apart() {
        assert_eq!(epochs_at(0, "10.42.1.0/24"), [0, 1]);
        let subnets = ["10.42.1.0/24", "10.42.2.0/24", "10.42.200.0/24", "0.0.0.0/0", "10.42.0.7/32"];
        for day in 700..730 {
            let newest: BTreeSet<u64> = subnets.iter().map(|subnet| epochs_at(day, subnet)[1]).collect();
            assert!(newest.last().unwrap() - newest.first().unwrap() <= 1, "day {day}: {newest:?}");
        }
        assert_eq!(epochs_at(707, "10.42.1.0/24")[1], epochs_at(700, "10.42.1.0/24")[1] + 1);
    }

    #[test]
    fn key_is_retained_for_two_epochs() {
        let fresh = |number: u8| [PrivateKey([number; 32]), PrivateKey([number + 1; 32])];
        let mut state = SavedKeys::default();
        let mut keys = |epochs, number| {
            state.rotate(epochs, fresh(number));
            state.keys.iter().map(|(epoch, key)| (*epoch, key.0[0])).collect::<Vec<_>>()
        };
        assert_eq!(keys([6, 7], 10), [(6, 10), (7, 11)]);
        assert_eq!(keys([6, 7], 20), [(6, 10), (7, 11)]);
        assert_eq!(keys([7, 8], 30), [(7, 11), (8, 31)]);
    }

    #[test]
    fn public_keys_round_trip_through_text() {
        let keys = PublicKeys::from([(6, [1; 32]), (7, [2; 32])]);
        let text = format_public_keys(&keys);
        assert!(text.starts_with("6=AQEBAQ") && text.contains(" 7=AgICAg"), "{text}");
        assert_eq!(parse_public_keys(&text), keys);
        assert_eq!(parse_public_keys("x=AQ== 7 8=%"), PublicKeys::new());
        assert_eq!(
            parse_public_keys(&format!("{text} {}", text.replace("6=", "9="))),
            keys,
            "a node has at most two keys"
        );
        assert_eq!(parse_public_keys(""), PublicKeys::new());
    }

    #[test]
    fn private_keys_are_saved_and_not_printed() {
        let PrivateKey(key) = PrivateKey::new([255; 32]);
        assert_eq!((key[0], key[1], key[31]), (248, 255, 127));
        let mut state = SavedKeys::default();
        state.rotate([6, 7], [PrivateKey([1; 32]), PrivateKey([2; 32])]);
        let saved = serde_json::to_string(&state).unwrap();
        assert_eq!(serde_json::from_str::<SavedKeys>(&saved).unwrap(), state);
        assert!(format!("{state:?}").contains("PrivateKey(..)"));
    }
}
