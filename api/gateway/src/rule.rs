//! Checks whether a route rule is supported. An unsupported rule responds with an error instead of being dropped,
//! because its requests could otherwise fall through to a more permissive rule.

use std::time::Duration;

use regex::bytes::{Regex, RegexBuilder};

use super::Rejection;
use super::spec::{HeaderChanges, Match, PathChange, Redirect, RouteFilter, RouteRule, ValueMatch};

/// Maximum size of a compiled pattern. Typical patterns take a few hundred bytes.
const MAX_PATTERN_BYTES: usize = 256 * 1024;
const REDIRECT_STATUSES: [u16; 5] = [301, 302, 303, 307, 308];
/// Headers that control routing and message framing, which filters may not modify.
const PROTECTED_HEADERS: [&str; 6] = ["connection", "content-length", "host", "te", "transfer-encoding", "upgrade"];

impl RouteRule {
    /// Returns why the rule is not supported.
    pub fn rejection(&self) -> Option<Rejection> {
        let filters = || self.backend_refs.iter().map(|backend| &backend.filters).chain([&self.filters]);
        let timeouts = [&self.timeouts.request, &self.timeouts.backend_request];
        let backoff = self.retry.as_ref().and_then(|retry| retry.backoff.as_ref());
        let invalid_duration = timeouts.into_iter().flatten().chain(backoff).find(|text| duration(text).is_none());
        self.matches
            .iter()
            .find_map(Match::rejection)
            .or_else(|| filters().find_map(|filters| incompatible(filters)))
            .or_else(|| filters().flatten().find_map(|filter| filter.rejection(&self.matches)))
            .or_else(|| self.session_persistence.as_ref().map(|_| unsupported("sessionPersistence")))
            .or_else(|| invalid_duration.map(|text| unsupported(&format!("the duration {text}"))))
    }
}

impl Match {
    /// Returns why the match is not supported.
    fn rejection(&self) -> Option<Rejection> {
        let path = match self.path.of.as_str() {
            "" | "Exact" | "PathPrefix" => None,
            "RegularExpression" => invalid_pattern(&self.path.value),
            other => Some(unsupported(&format!("a path match of type {other}"))),
        };
        path.or_else(|| self.headers.iter().chain(&self.query_params).find_map(ValueMatch::rejection))
    }
}

impl ValueMatch {
    fn rejection(&self) -> Option<Rejection> {
        match self.of.as_str() {
            "" | "Exact" => None,
            "RegularExpression" => invalid_pattern(&self.value),
            other => Some(unsupported(&format!("a match of type {other}"))),
        }
    }
}

impl RouteFilter {
    fn rejection(&self, matches: &[Match]) -> Option<Rejection> {
        match self.of.as_str() {
            "RequestHeaderModifier" => self.request_header_modifier.rejection(),
            "ResponseHeaderModifier" => self.response_header_modifier.rejection(),
            "RequestMirror" | "CORS" => None,
            "URLRewrite" => self.url_rewrite.path.as_ref().and_then(|path| path.rejection(matches)),
            "RequestRedirect" => self.request_redirect.rejection(matches),
            other => Some(unsupported(&format!("filter {other}"))),
        }
    }
}

impl HeaderChanges {
    fn rejection(&self) -> Option<Rejection> {
        let is_bad = |value: &str| value.bytes().any(|byte| (byte < b' ' && byte != b'\t') || byte == 0x7f);
        let written_headers = || self.set.iter().chain(&self.add);
        let mut names = written_headers().map(|header| &header.name).chain(&self.remove);
        let protected = names.find(|name| PROTECTED_HEADERS.contains(&name.to_ascii_lowercase().as_str()));
        let bad = written_headers().find(|header| is_bad(&header.value));
        protected.map(|name| unsupported(&format!("modifying header {name}"))).or_else(|| {
            bad.map(|header| unsupported(&format!("a value with control characters for header {}", header.name)))
        })
    }
}

impl Redirect {
    fn rejection(&self, matches: &[Match]) -> Option<Rejection> {
        let scheme = self.scheme.as_ref().filter(|scheme| !matches!(scheme.as_str(), "http" | "https"));
        let status = self.status_code.filter(|status| !REDIRECT_STATUSES.contains(status));
        scheme
            .map(|scheme| unsupported(&format!("a redirect to scheme {scheme}")))
            .or_else(|| status.map(|status| unsupported(&format!("a redirect with status {status}"))))
            .or_else(|| self.path.as_ref()?.rejection(matches))
    }
}

impl PathChange {
    fn rejection(&self, matches: &[Match]) -> Option<Rejection> {
        let is_prefix = |route_match: &Match| matches!(route_match.path.of.as_str(), "" | "PathPrefix");
        match self.of.as_str() {
            "ReplaceFullPath" => None,
            "ReplacePrefixMatch" if matches.iter().all(is_prefix) => None,
            "ReplacePrefixMatch" => Some(unsupported("ReplacePrefixMatch without a PathPrefix match")),
            other => Some(unsupported(&format!("a path change of type {other}"))),
        }
    }
}

/// A request cannot be both redirected and forwarded to a backend.
fn incompatible(filters: &[RouteFilter]) -> Option<Rejection> {
    let has_filter = |filter_type: &str| filters.iter().any(|filter| filter.of == filter_type);
    let message = "the filters URLRewrite and RequestRedirect are mutually exclusive";
    (has_filter("URLRewrite") && has_filter("RequestRedirect")).then(|| Rejection::new("IncompatibleFilters", message))
}

fn invalid_pattern(text: &str) -> Option<Rejection> {
    let detail = regex_error_summary(&pattern(text).err()?);
    Some(Rejection::new("UnsupportedValue", format!("{text} is not a valid regular expression: {detail}")))
}

fn unsupported(feature: &str) -> Rejection {
    Rejection::new("UnsupportedValue", format!("{feature} is not supported"))
}

/// Formats a regex error as a single line.
pub fn regex_error_summary(error: &regex::Error) -> String {
    // The preceding lines only show the pattern.
    error.to_string().lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned()
}

/// Compiles a pattern that must match a whole path or value.
pub fn pattern(text: &str) -> Result<Regex, regex::Error> {
    // Paths are not necessarily UTF-8.
    RegexBuilder::new(&format!("^(?:{text})$")).unicode(false).size_limit(MAX_PATTERN_BYTES).build()
}

/// Parses a duration such as `1m30s` or `500ms`.
pub fn duration(text: &str) -> Option<Duration> {
    let mut total = Duration::ZERO;
    let mut rest = text;
    while !rest.is_empty() {
        let digits = rest.find(|letter: char| !letter.is_ascii_digit())?;
        let units = rest[digits..].find(|letter: char| letter.is_ascii_digit()).unwrap_or(rest.len() - digits);
        let count: u32 = rest[..digits].parse().ok()?;
        let unit = match &rest[digits..digits + units] {
            "h" => Duration::from_secs(3600),
            "m" => Duration::from_secs(60),
            "s" => Duration::from_secs(1),
            "ms" => Duration::from_millis(1),
            _ => return None,
        };
        total = total.checked_add(unit.checked_mul(count)?)?;
        rest = &rest[digits + units..];
    }
    (!text.is_empty()).then_some(total)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn check(rule: Value, expected: Option<(&str, &str)>) {
        let read: RouteRule = serde_json::from_value(rule.clone()).unwrap();
        let rejection = read.rejection();
        let summary = rejection.as_ref().map(|rejection| (rejection.reason, rejection.message.as_str()));
        assert_eq!(summary, expected, "{rule}");
    }

    #[test]
    fn supported_rule_is_accepted() {
        let change = json!({"type": "ReplacePrefixMatch", "replacePrefixMatch": "/"});
        check(
            json!({
                "matches": [{"path": {"type": "PathPrefix", "value": "/a"}, "headers": [{"name": "v", "value": "1"}], "method": "GET"}],
                "filters": [
                    {"type": "URLRewrite", "urlRewrite": {"path": change}}, {"type": "CORS"},
                    {"type": "RequestHeaderModifier", "requestHeaderModifier": {"add": [{"name": "a", "value": "b\tc"}]}},
                ],
                "backendRefs": [{"name": "web", "port": 80, "weight": 2, "filters": [{"type": "RequestMirror"}]}],
                "timeouts": {"request": "1m30s", "backendRequest": "0s"}, "retry": {"attempts": 1, "backoff": "5ms"},
            }),
            None,
        );
        check(json!({}), None);
    }

    #[test]
    fn unsupported_rule_is_rejected_with_message() {
        let cases = [
            (json!({"filters": [{"type": "ExternalAuth"}]}), "filter ExternalAuth is not supported"),
            (json!({"backendRefs": [{"filters": [{"type": "ExtensionRef"}]}]}), "filter ExtensionRef is not supported"),
            (json!({"matches": [{"path": {"type": "Glob"}}]}), "a path match of type Glob is not supported"),
            (json!({"matches": [{"headers": [{"type": "Glob"}]}]}), "a match of type Glob is not supported"),
            (
                json!({"filters": [{"type": "ResponseHeaderModifier", "responseHeaderModifier": {"remove": ["Content-Length"]}}]}),
                "modifying header Content-Length is not supported",
            ),
            (json!({"sessionPersistence": {}}), "sessionPersistence is not supported"),
            (json!({"timeouts": {"request": "1 day"}}), "the duration 1 day is not supported"),
            (
                json!({"filters": [{"type": "RequestRedirect", "requestRedirect": {"scheme": "ftp"}}]}),
                "a redirect to scheme ftp is not supported",
            ),
            (
                json!({"filters": [{"type": "RequestRedirect", "requestRedirect": {"statusCode": 200}}]}),
                "a redirect with status 200 is not supported",
            ),
        ];
        cases.into_iter().for_each(|(rule, message)| check(rule, Some(("UnsupportedValue", message))));
        let exact = json!([{"path": {"type": "Exact", "value": "/a"}}]);
        let rewrite = json!({"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplacePrefixMatch"}}});
        check(
            json!({"matches": exact, "filters": [rewrite]}),
            Some(("UnsupportedValue", "ReplacePrefixMatch without a PathPrefix match is not supported")),
        );
        check(
            json!({"filters": [{"type": "URLRewrite"}, {"type": "RequestRedirect"}]}),
            Some(("IncompatibleFilters", "the filters URLRewrite and RequestRedirect are mutually exclusive")),
        );
        let rule: RouteRule = serde_json::from_value(json!({
            "matches": [{"path": {"type": "RegularExpression", "value": "/(?!a)"}}],
        }))
        .unwrap();
        assert!(rule.rejection().unwrap().message.starts_with("/(?!a) is not a valid regular expression: look-around"));
    }

    #[test]
    fn parses_durations() {
        let milliseconds = |text: &str| duration(text).map(|time| time.as_millis());
        for (text, expected) in [
            ("0s", Some(0)),
            ("500ms", Some(500)),
            ("1m30s", Some(90_000)),
            ("1h", Some(3_600_000)),
            ("", None),
            ("1", None),
            ("s", None),
            ("1d", None),
            ("1.5s", None),
        ] {
            assert_eq!(milliseconds(text), expected, "{text}");
        }
    }
}
