//! The FNV-1a hash. It is stable across machines and releases, so names can be derived from it. Not cryptographic.

/// Hashes a byte sequence.
pub fn of_bytes(bytes: impl IntoIterator<Item = u8>) -> u64 {
    let start = 0xcbf2_9ce4_8422_2325_u64;
    bytes.into_iter().fold(start, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3))
}

/// Hashes a sequence of words with separators, so that word boundaries affect the result.
pub fn of_words<'a>(words: impl IntoIterator<Item = &'a [u8]>) -> u64 {
    of_bytes(words.into_iter().flat_map(|word| word.iter().copied().chain([0xff])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_published_test_vectors() {
        assert_eq!(of_bytes(*b""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(of_bytes(*b"a"), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(of_bytes(*b"foobar"), 0x8594_4171_f739_67e8);
        assert_ne!(of_words([&b"ab"[..], b"c"]), of_words([&b"a"[..], b"bc"]));
    }
}
