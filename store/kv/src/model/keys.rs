//! Key ranges.

use bytes::Bytes;

/// The keys from `start` (inclusive) to `end` (exclusive). Empty if `end` is not after `start`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    start: Bytes,
    /// `None` means unbounded.
    end: Option<Bytes>,
}

impl KeyRange {
    /// Returns the range of all keys.
    pub fn all() -> KeyRange {
        KeyRange::from(Bytes::new())
    }

    /// Returns the range that contains only `key`.
    pub fn key(key: &[u8]) -> KeyRange {
        KeyRange { start: Bytes::copy_from_slice(key), end: Some(successor(key)) }
    }

    /// Returns the range of keys with the given prefix.
    pub fn prefix(prefix: impl Into<Bytes>) -> KeyRange {
        let start = prefix.into();
        let end = after_prefix(&start);
        KeyRange { start, end }
    }

    /// Returns the unbounded range from `start`.
    pub fn from(start: impl Into<Bytes>) -> KeyRange {
        KeyRange { start: start.into(), end: None }
    }

    /// Returns the range from `start` (inclusive) to `end` (exclusive).
    pub fn between(start: impl Into<Bytes>, end: impl Into<Bytes>) -> KeyRange {
        KeyRange { start: start.into(), end: Some(end.into()) }
    }

    /// Returns the part of the range after `key`, for fetching the next page.
    #[must_use]
    pub fn after(self, key: &[u8]) -> KeyRange {
        if *key < *self.start {
            return self;
        }
        KeyRange { start: successor(key), end: self.end }
    }

    /// Returns the inclusive start.
    pub fn start(&self) -> &Bytes {
        &self.start
    }

    /// Returns the exclusive end, or `None` if the range is unbounded.
    pub fn end(&self) -> Option<&Bytes> {
        self.end.as_ref()
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        *key >= *self.start && self.is_before_end(key)
    }

    pub(crate) fn is_before_end(&self, key: &[u8]) -> bool {
        self.end.as_ref().is_none_or(|end| *key < **end)
    }
}

/// Returns the next key in byte order.
fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// Returns the smallest key greater than all keys with this prefix, if there is one.
fn after_prefix(prefix: &[u8]) -> Option<Bytes> {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(end.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_range_ends_at_the_incremented_prefix() {
        assert_eq!(KeyRange::prefix("/a/").end().unwrap(), "/a0");
        assert_eq!(KeyRange::prefix(&b"a\xff\xff"[..]).end().unwrap(), "b");
        assert_eq!(KeyRange::prefix(&b"\xff"[..]).end(), None);
        assert_eq!(KeyRange::prefix(""), KeyRange::all());
    }

    #[test]
    fn range_includes_start_and_excludes_end() {
        let range = KeyRange::between("b", "d");
        let contained: Vec<&str> =
            ["a", "b", "bz", "c", "d"].into_iter().filter(|key| range.contains(key.as_bytes())).collect();
        assert_eq!(contained, ["b", "bz", "c"]);
        assert!(!KeyRange::between("d", "b").contains(b"c"), "a reversed range is empty");
        assert!(KeyRange::key(b"k").contains(b"k") && !KeyRange::key(b"k").contains(b"k0"));
    }

    #[test]
    fn next_page_starts_after_the_last_key() {
        assert!(!KeyRange::all().after(b"k").contains(b"k"));
        assert!(KeyRange::all().after(b"k").contains(b"k\0"));
        assert_eq!(
            KeyRange::from("k").after(b"a"),
            KeyRange::from("k"),
            "a key before the start does not change the range"
        );
    }
}
