//! Computes the UID of a static pod.

use sha2::{Digest, Sha256};

use crate::token::hex;

/// Returns a short hash of a manifest.
pub fn hash(manifest: &str) -> String {
    hex(&Sha256::digest(manifest)[..16])
}

/// Derives the UID from the node name and the manifest hash. Masters compute it too, so a node cannot give its pod the
/// UID of another node's pod.
pub fn uid(node: &str, hash: &str) -> String {
    self::hash(&format!("{node}/{hash}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uid_is_stable_and_unique_per_node_and_manifest() {
        let uids = [uid("n1", "a"), uid("n1", "b"), uid("n2", "a")];
        assert!(uids.iter().all(|uid| uid.len() == 32) && uids[0] != uids[1] && uids[0] != uids[2], "{uids:?}");
        assert_eq!(uids[0], uid("n1", "a"));
    }
}
