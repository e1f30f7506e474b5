//! Hostname matching. A pattern is an exact name, a wildcard such as `*.example.org` for all subdomains, or empty for
//! all hosts.

use std::borrow::Cow;

/// Whether a lowercase host matches a pattern.
pub fn matches(pattern: &str, host: &str) -> bool {
    match pattern.strip_prefix('*') {
        Some(end) => host.len() > end.len() && host.ends_with(end),
        None => pattern.is_empty() || pattern == host,
    }
}

/// Whether some host matches both patterns.
pub fn intersect(first: &str, other: &str) -> bool {
    // Treating `*` as an ordinary label works here: any name that it stands for matches the same wider patterns.
    matches(first, other) || matches(other, first)
}

/// Returns the patterns that match a host, most specific first.
pub fn patterns(host: &str) -> impl Iterator<Item = Cow<'_, str>> {
    let dots = host.match_indices('.').map(move |(at, _)| Cow::from(format!("*{}", &host[at..])));
    [Cow::from(host)].into_iter().chain(dots).chain([Cow::from("")])
}

/// The specificity of a pattern. Larger is more specific.
pub type Specificity = (bool, usize);

pub fn specificity(pattern: &str) -> Specificity {
    (!pattern.is_empty() && !pattern.starts_with('*'), pattern.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcard_matches_any_number_of_labels() {
        for (pattern, host, expected) in [
            ("a.example", "a.example", true),
            ("a.example", "b.example", false),
            ("*.example", "a.example", true),
            ("*.example", "b.a.example", true),
            ("*.example", "example", false),
            ("*.example", "anexample", false),
            ("", "a.example", true),
        ] {
            assert_eq!(matches(pattern, host), expected, "{pattern} {host}");
        }
    }

    #[test]
    fn patterns_intersect_where_a_host_matches_both() {
        for (first, other, expected) in [
            ("a.example", "a.example", true),
            ("a.example", "*.example", true),
            ("*.a.example", "*.example", true),
            ("*.example", "*.example", true),
            ("*.a.example", "*.b.example", false),
            ("*.example", "example", false),
            ("", "*.example", true),
            ("a.example", "", true),
            ("", "", true),
        ] {
            assert_eq!((intersect(first, other), intersect(other, first)), (expected, expected), "{first} {other}");
        }
    }

    #[test]
    fn most_specific_pattern_comes_first() {
        let found: Vec<_> = patterns("b.a.example").collect();
        assert_eq!(found, ["b.a.example", "*.a.example", "*.example", ""]);
        assert!(found.is_sorted_by_key(|pattern| std::cmp::Reverse(specificity(pattern))));
    }
}
