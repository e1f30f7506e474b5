//! Deterministic names for new objects, derived from the existing state.
//!
//! The alphabet has no vowels (to avoid accidental words) and no look-alike characters. It has 27 characters, so five
//! of them encode 27⁵ values.

use std::collections::BTreeSet;

use xebec_model::encoding::fnv;

const ALPHABET: &[u8; 27] = b"bcdfghjklmnpqrstvwxz2456789";
const SUFFIX_LENGTH: usize = 5;
/// The maximum length of a DNS label, and therefore of most names.
const MAX_NAME_LEN: usize = 63;
/// 27⁵.
const SUFFIXES: u64 = 14_348_907;

/// Encodes a number as its last `length` digits in the alphabet.
pub(crate) fn encode(mut number: u64, length: usize) -> String {
    let mut text = vec![0; length];
    for slot in text.iter_mut().rev() {
        *slot = ALPHABET[usize::try_from(number % 27).expect("less than 27")];
        number /= 27;
    }
    String::from_utf8(text).expect("the alphabet is ASCII")
}

/// Truncates an owner's name so that a suffix of `length` characters fits after it.
pub(crate) fn stem(owner: &str, length: usize) -> &str {
    let end = owner.floor_char_boundary(MAX_NAME_LEN - 1 - length);
    owner[..end].trim_end_matches(|last: char| !last.is_ascii_alphanumeric())
}

/// Returns the name of a child that is identified by `key`, such as a DaemonSet's pod for one node. The same state
/// always gives the same name; taken names are skipped.
pub(crate) fn child_for(owner: &str, uid: &str, key: &str, taken: &dyn Fn(&str) -> bool) -> String {
    let stem = stem(owner, SUFFIX_LENGTH);
    let name = |attempt: u64| {
        let number = fnv::of_words([uid.as_bytes(), key.as_bytes(), &attempt.to_le_bytes()]);
        format!("{stem}-{}", encode(number, SUFFIX_LENGTH))
    };
    (0..).map(name).find(|name| !taken(name)).expect("there are more names than objects")
}

fn decode(text: &str) -> Option<u64> {
    if text.len() != SUFFIX_LENGTH {
        return None;
    }
    text.bytes().try_fold(0, |number, byte| {
        let digit = ALPHABET.iter().position(|c| *c == byte)?;
        Some(number * 27 + u64::try_from(digit).expect("less than 27"))
    })
}

/// Numbers the children of one object and maps each number to a name of the form `<base>-xxxxx`.
///
/// Numbering continues from the highest existing child, so a name is reused only after all later children are deleted.
/// The suffix looks random (each owner permutes the numbers differently) but can be decoded. So no counter has to be
/// stored, and the same children always lead to the same next name.
pub(crate) struct ChildNames {
    base: String,
    shift: u64,
    next: u64,
}

/// The distance between the first child numbers of two consecutive generations.
const GENERATION_STRIDE: u64 = 1000;

/// Coprime to 27⁵, so that multiplying by it permutes the suffixes.
const FACTOR: u64 = 8_868_101;

impl ChildNames {
    /// Continues after the existing children of the object with this uid.
    pub(crate) fn after<'a>(base: &str, uid: &str, children: impl Iterator<Item = &'a str>) -> Self {
        let base = stem(base, SUFFIX_LENGTH).to_owned();
        let shift = fnv::of_words([uid.as_bytes()]) % SUFFIXES;
        let unshuffle = inverse(FACTOR, SUFFIXES);
        let number = |name: &str| {
            let suffix = decode(name.strip_prefix(base.as_str())?.strip_prefix('-')?)?;
            Some((suffix + SUFFIXES - shift) % SUFFIXES * unshuffle % SUFFIXES)
        };
        let next = children.filter_map(number).max().map_or(0, |highest| highest + 1);
        Self { base, shift, next }
    }

    /// Gives the children of each owner generation new names, even if the earlier children are deleted, so that log
    /// collectors keyed by name do not confuse them.
    #[must_use]
    pub(crate) fn of_generation(self, generation: i64) -> Self {
        let before = u64::try_from(generation.saturating_sub(1)).unwrap_or(0);
        Self { next: self.next.max(before.saturating_mul(GENERATION_STRIDE) % SUFFIXES), ..self }
    }

    /// Returns the next `count` names, skipping those that are taken.
    pub(crate) fn take(mut self, count: usize, taken: &dyn Fn(&str) -> bool) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        while names.len() < count {
            let suffix = (self.next % SUFFIXES * FACTOR + self.shift) % SUFFIXES;
            self.next += 1;
            let name = format!("{}-{}", self.base, encode(suffix, SUFFIX_LENGTH));
            if !taken(&name) {
                names.insert(name);
            }
        }
        names
    }
}

/// Returns the modular inverse of `factor`, by the extended Euclidean algorithm.
fn inverse(factor: u64, modulus: u64) -> u64 {
    let signed = |n: u64| i64::try_from(n).expect("27⁵ fits");
    let (mut r, mut next_r) = (signed(modulus), signed(factor % modulus));
    let (mut t, mut next_t) = (0, 1);
    while next_r != 0 {
        let quotient = r / next_r;
        (t, next_t) = (next_t, t - quotient * next_t);
        (r, next_r) = (next_r, r - quotient * next_r);
    }
    u64::try_from(t.rem_euclid(signed(modulus))).expect("rem_euclid is never negative")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_continue_after_existing_children() {
        let first = ChildNames::after("web", "u1", [].into_iter()).take(3, &|_| false);
        assert_eq!(first.len(), 3);
        let all = first.iter().map(String::as_str);
        let more = ChildNames::after("web", "u1", all).take(3, &|_| false);
        assert!(more.is_disjoint(&first));
    }

    #[test]
    fn generated_names_are_deterministic_for_the_same_children() {
        let next_names =
            |uid: &str, children: &[&str]| ChildNames::after("web", uid, children.iter().copied()).take(2, &|_| false);
        assert_eq!(next_names("u1", &["web-foreign", "web-bbbbb"]), next_names("u1", &["web-bbbbb"]));
        assert_ne!(next_names("u1", &[]), next_names("u2", &[]));
    }

    #[test]
    fn new_generation_does_not_reuse_names() {
        let next_names = |generation: i64, children: &[&str]| {
            let names = ChildNames::after("web", "u1", children.iter().copied());
            names.of_generation(generation).take(3, &|_| false)
        };
        assert_eq!(next_names(0, &[]), next_names(1, &[]));
        assert!(next_names(3, &[]).is_disjoint(&next_names(1, &[])));
        let first = ChildNames::after("web", "u1", [].into_iter()).take(1, &|_| false).pop_first().unwrap();
        assert!(next_names(3, &[&first]).is_disjoint(&next_names(1, &[])), "with one earlier child remaining");
    }

    #[test]
    fn taken_names_are_skipped() {
        let first = ChildNames::after("web", "u1", [].into_iter()).take(1, &|_| false);
        let next = ChildNames::after("web", "u1", [].into_iter()).take(1, &|name| first.contains(name));
        assert!(next.is_disjoint(&first));
    }

    #[test]
    fn keyed_child_name_is_stable_unless_taken() {
        let first = child_for("log", "u1", "n1", &|_| false);
        assert_eq!(child_for("log", "u1", "n1", &|_| false), first);
        assert_ne!(child_for("log", "u1", "n2", &|_| false), first);
        assert_ne!(child_for("log", "u1", "n1", &|name| name == first), first);
    }

    #[test]
    fn long_name_is_truncated_to_fit_the_suffix() {
        let long = format!("{}.example", "a".repeat(56));
        assert_eq!(stem(&long, SUFFIX_LENGTH), "a".repeat(56), "the suffix must not follow a dot");
        let name = child_for(&"b".repeat(80), "u1", "n1", &|_| false);
        assert_eq!(name.len(), MAX_NAME_LEN);
    }

    #[test]
    fn suffixes_round_trip() {
        for number in [0, 1, 26, 27, SUFFIXES - 1] {
            assert_eq!(decode(&encode(number, SUFFIX_LENGTH)), Some(number));
        }
        assert_eq!(FACTOR * inverse(FACTOR, SUFFIXES) % SUFFIXES, 1);
    }
}
