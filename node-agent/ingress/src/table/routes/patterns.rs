//! How the path of an Ingress is matched. As in ingress-nginx that depends on the host: once one of its Ingresses uses regular expressions,
//! all its paths are patterns, which ignore case and match the start of the request's path.

use crate::table::paths::{PathRule, case_insensitive, is_pattern, literal_rank};

/// Why paths are patterns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Regexes {
    /// They are not.
    Unused,
    /// The Ingress asks for it.
    OfIngress,
    /// Another Ingress of the host does.
    OfHost,
}

/// The rule for a path that is not of type `Exact`.
pub(super) fn rule(text: &str, regexes: Regexes) -> Result<PathRule, regex::Error> {
    let (rank, source) = match regexes {
        Regexes::Unused => return Ok(PathRule::Prefix(text.to_owned())),
        _ if !is_pattern(text) => {
            let source = text.strip_suffix('/').map_or_else(|| text.to_owned(), |stem| format!("{stem}(?:/|$)"));
            (literal_rank(text), source)
        }
        Regexes::OfIngress => (text.to_owned(), text.to_owned()),
        // Its author may have meant the characters themselves, as in `/c++`.
        Regexes::OfHost => (text.to_owned(), format!("(?:{text})|{}", regex::escape(text))),
    };
    case_insensitive(&source).map(|regex| PathRule::Pattern(rank, regex))
}
