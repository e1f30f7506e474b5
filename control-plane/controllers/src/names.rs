//! Names for new objects, made from what is.
//!
//! The alphabet has no vowels (no words by accident) and no look-alikes; 27 characters, so five of them hold 27⁵ values.

use std::collections::BTreeSet;

use xebec_api::fnv;

const ALPHABET: &[u8; 27] = b"bcdfghjklmnpqrstvwxz2456789";
const SUFFIX_LENGTH: usize = 5;
/// What a label can hold, and so what most names may have.
const LONGEST: usize = 63;
/// 27⁵.
const SUFFIXES: u64 = 14_348_907;

/// The last `length` characters of a number in the alphabet.
pub(crate) fn encode(mut number: u64, length: usize) -> String {
    let mut text = vec![0; length];
    for slot in text.iter_mut().rev() {
        *slot = ALPHABET[usize::try_from(number % 27).expect("less than 27")];
        number /= 27;
    }
    String::from_utf8(text).expect("the alphabet is ASCII")
}

/// As much of an owner's name as a child's has room for in front of a suffix of `length` characters.
pub(crate) fn stem(owner: &str, length: usize) -> &str {
    let end = owner.floor_char_boundary(LONGEST - 1 - length);
    owner[..end].trim_end_matches(|last: char| !last.is_ascii_alphanumeric())
}

/// The name of a child that stands for one thing among many, as a DaemonSet's pod for its node. Whoever looks at the same world arrives
/// at the same name; those that are taken are passed over.
pub(crate) fn child_for(owner: &str, uid: &str, thing: &str, taken: &dyn Fn(&str) -> bool) -> String {
    let stem = stem(owner, SUFFIX_LENGTH);
    let name = |attempt: u64| {
        let number = fnv::of_words([uid.as_bytes(), thing.as_bytes(), &attempt.to_le_bytes()]);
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

/// Numbers the children of one object and gives each number a name of the form `<base>-xxxxx`.
///
/// The numbers count up from the highest among the children that exist, so a name comes back only after all later ones
/// have gone. The suffix looks random (each owner shuffles the numbers its own way) but can be read back, so the count
/// needs to be stored nowhere, and two who count from the same children arrive at the same name.
pub(crate) struct ChildNames {
    base: String,
    shift: u64,
    next: u64,
}

/// Numbers between the first children of two generations.
const A_GENERATION: u64 = 1000;

/// Coprime to 27⁵, so that multiplying by it shuffles the suffixes.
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

    /// The children of each generation of their owner have other names than those before, even if these are gone: who keeps logs by name
    /// does not mix them.
    #[must_use]
    pub(crate) fn of_generation(self, generation: i64) -> Self {
        let before = u64::try_from(generation.saturating_sub(1)).unwrap_or(0);
        Self { next: self.next.max(before.saturating_mul(A_GENERATION) % SUFFIXES), ..self }
    }

    /// The next `count` names, passing over those taken.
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

/// The number that undoes multiplication by `factor`: Euclid's algorithm, extended.
fn inverse(factor: u64, modulus: u64) -> u64 {
    let signed = |n: u64| i64::try_from(n).expect("27⁵ fits");
    let (mut r, mut next_r) = (signed(modulus), signed(factor % modulus));
    let (mut t, mut next_t) = (0, 1);
    while next_r != 0 {
        let quotient = r / next_r;
        (t, next_t) = (next_t, t - quotient * next_t);
        (r, next_r) = (next_r, r - quotient * next_r);
    }
    u64::try_from(t.rem_euclid(signed(modulus))).expect("not negative")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_count_on_from_the_children_that_exist() {
        let first = ChildNames::after("web", "u1", [].into_iter()).take(3, &|_| false);
        assert_eq!(first.len(), 3);
        let all = first.iter().map(String::as_str);
        let more = ChildNames::after("web", "u1", all).take(3, &|_| false);
        assert!(more.is_disjoint(&first));
    }

    #[test]
    fn the_same_children_give_the_same_names() {
        let of =
            |uid: &str, children: &[&str]| ChildNames::after("web", uid, children.iter().copied()).take(2, &|_| false);
        assert_eq!(of("u1", &["web-foreign", "web-bbbbb"]), of("u1", &["web-bbbbb"]));
        assert_ne!(of("u1", &[]), of("u2", &[]));
    }

    #[test]
    fn who_is_scaled_down_and_back_has_other_children() {
        let of = |generation: i64, children: &[&str]| {
            let names = ChildNames::after("web", "u1", children.iter().copied());
            names.of_generation(generation).take(3, &|_| false)
        };
        assert_eq!(of(0, &[]), of(1, &[]));
        assert!(of(3, &[]).is_disjoint(&of(1, &[])));
        let first = ChildNames::after("web", "u1", [].into_iter()).take(1, &|_| false).pop_first().unwrap();
        assert!(of(3, &[&first]).is_disjoint(&of(1, &[])), "one has stayed");
    }

    #[test]
    fn taken_names_are_passed_over() {
        let first = ChildNames::after("web", "u1", [].into_iter()).take(1, &|_| false);
        let next = ChildNames::after("web", "u1", [].into_iter()).take(1, &|name| first.contains(name));
        assert!(next.is_disjoint(&first));
    }

    #[test]
    fn a_child_of_one_thing_keeps_its_name_until_that_is_taken() {
        let first = child_for("log", "u1", "n1", &|_| false);
        assert_eq!(child_for("log", "u1", "n1", &|_| false), first);
        assert_ne!(child_for("log", "u1", "n2", &|_| false), first);
        assert_ne!(child_for("log", "u1", "n1", &|name| name == first), first);
    }

    #[test]
    fn a_long_name_is_cut_so_that_a_suffix_can_follow() {
        let long = format!("{}.example", "a".repeat(56));
        assert_eq!(stem(&long, SUFFIX_LENGTH), "a".repeat(56), "no part of a name ends with a dot and a dash");
        let name = child_for(&"b".repeat(80), "u1", "n1", &|_| false);
        assert_eq!(name.len(), LONGEST);
    }

    #[test]
    fn suffixes_read_back() {
        for number in [0, 1, 26, 27, SUFFIXES - 1] {
            assert_eq!(decode(&encode(number, SUFFIX_LENGTH)), Some(number));
        }
        assert_eq!(FACTOR * inverse(FACTOR, SUFFIXES) % SUFFIXES, 1);
    }
}
