//! Decides how an Ingress path is matched. As in ingress-nginx, this depends on the host: once one of its Ingresses
//! uses regular expressions, all of its paths are case-insensitive patterns that match the start of the request path.

use xebec_model::certificates::acme::CHALLENGE_PATH;

use crate::table::paths::{PathRule, case_insensitive, has_top_level_alternative, is_pattern, literal_rank};

/// Whether and why paths are regular expressions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RegexMode {
    Unused,
    /// The Ingress itself enables them.
    EnabledByIngress,
    /// Another Ingress of the same host enables them.
    EnabledByHost,
}

/// Builds the rule for a path that is not of type `Exact`.
pub(super) fn rule(text: &str, regexes: RegexMode) -> Result<PathRule, regex::Error> {
    let (rank, source) = match regexes {
        RegexMode::Unused => return Ok(PathRule::Prefix(text.to_owned())),
        _ if !is_pattern(text) => {
            let source = text.strip_suffix('/').map_or_else(|| text.to_owned(), |stem| format!("{stem}(?:/|$)"));
            (literal_rank(text), source)
        }
        RegexMode::EnabledByIngress => (text.to_owned(), text.to_owned()),
        // The author may have meant the characters literally, as in `/c++`.
        RegexMode::EnabledByHost => (text.to_owned(), format!("(?:{text})|{}", regex::escape(text))),
    };
    case_insensitive(&source).map(|regex| PathRule::Pattern(rank, regex))
}

/// Whether the path of a rule matches only ACME challenges.
pub(super) fn is_acme_challenge(text: &str) -> bool {
    text.starts_with(CHALLENGE_PATH.trim_end_matches('/')) && !has_top_level_alternative(text)
}
