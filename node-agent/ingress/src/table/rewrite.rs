//! The `rewrite-target` annotation, which replaces the request path sent to the pod.

use regex::bytes::Captures;

use super::request_path::escaped;

/// A replacement path, with references to the capture groups of the matched pattern, such as `/$2`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rewrite {
    text: String,
    pieces: Vec<Piece>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Text(String),
    Group(usize),
}

impl Rewrite {
    /// Parses the annotation value. Returns `None` if it is not a path or uses an nginx variable.
    pub(super) fn parse(text: &str) -> Option<Rewrite> {
        if !text.starts_with(['/', '$']) || text.contains(['?', '#']) {
            return None;
        }
        let mut parts = text.split('$');
        let mut pieces = vec![Piece::Text(parts.next()?.to_owned())];
        for part in parts {
            let group = part.chars().next()?.to_digit(10)?;
            pieces.extend([Piece::Group(usize::try_from(group).ok()?), Piece::Text(part[1..].to_owned())]);
        }
        Some(Rewrite { text: text.to_owned(), pieces })
    }

    /// Whether the target equals the rule's path. Such a rewrite has no effect, as in ingress-nginx.
    pub(super) fn is_noop(&self, path: &str) -> bool {
        self.text == path
    }

    /// Returns the rewritten path. Unmatched groups expand to the empty string.
    pub(super) fn apply(&self, groups: Option<&Captures<'_>>) -> String {
        let mut path: Vec<u8> = Vec::new();
        for piece in &self.pieces {
            match piece {
                Piece::Text(text) => path.extend_from_slice(text.as_bytes()),
                Piece::Group(number) => {
                    let group = groups.and_then(|groups| groups.get(*number));
                    path.extend_from_slice(group.map(|group| group.as_bytes()).unwrap_or_default());
                }
            }
        }
        if !path.starts_with(b"/") {
            path.insert(0, b'/');
        }
        escaped(&path)
    }
}

#[cfg(test)]
mod tests {
    use regex::bytes::Regex;

    use super::*;

    #[test]
    fn capture_groups_are_substituted() {
        let pattern = Regex::new("^/shop(/|$)(.*)").unwrap();
        let check = |target: &str, path: &[u8], expected: &str| {
            let rewrite = Rewrite::parse(target).expect(target);
            assert_eq!(rewrite.apply(pattern.captures(path).as_ref()), expected, "{target}");
        };
        check("/$2", b"/shop/a b", "/a%20b");
        check("/$2", b"/shop", "/");
        check("$1x$2/$9", b"/shop/a", "/xa/");
        check("$2", b"/shop/a", "/a");
        check("/", b"/shop/a", "/");
    }

    #[test]
    fn targets_that_are_not_paths_are_rejected() {
        for text in ["", "a", "https://a.example/", "/a?b=$1", "/$host", "/$"] {
            assert_eq!(Rewrite::parse(text), None, "{text}");
        }
    }
}
