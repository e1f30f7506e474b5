//! Extends access-restricted rules to every request that the controller which they were written for would match.
//! Otherwise those requests would fall through to a public rule.

use super::patterns::{self, RegexMode};
use super::{IngressBuilder, path_text};
use crate::table::paths::{PathRule, case_insensitive, has_top_level_alternative, is_pattern, unanchored};

impl IngressBuilder<'_> {
    /// On a host with regular expressions, ingress-nginx treats exact paths as patterns too. This is replicated only
    /// for access-restricted rules, and only if no other rule has the path.
    pub(super) fn widen_exact_paths(&mut self) {
        let ingress = self.ingress;
        let paths = if self.options.is_restricted() { ingress.paths(&self.routes.access) } else { Vec::new() };
        for (host, path) in paths.into_iter().filter(|(_, path)| path.path_type == "Exact") {
            let (text, options) = (path_text(path), self.options_for(&host));
            let (rule, options) = match patterns::rule(text, self.regexes(&host, text)) {
                Ok(rule @ PathRule::Pattern(..)) => (rule, options),
                Ok(_) => continue,
                Err(_) => (PathRule::covering(text), options.failing_closed()),
            };
            let route = self.route(&host, &path.backend, Some((path, &rule)), options);
            let routes = self.routes.hosts.entry(host).or_default().paths.rules_mut(&rule);
            if routes.is_empty() {
                routes.extend(route);
            }
        }
    }

    pub(super) fn widen_patterns(&mut self) {
        for (host, path) in self.ingress.paths(&self.routes.access) {
            let text = path_text(path);
            let regexes = self.regexes(&host, text);
            let options = self.options_for(&host);
            if !options.is_restricted() && regexes == RegexMode::Unused && text.contains('*') {
                let fix = "remove it and use pathType Prefix, or set use-regex";
                self.report("BadPath", format!("the * in {host}{text} is not a wildcard: {fix}"));
            }
            if !options.is_restricted() {
                continue;
            }
            let may_be_foreign = options.is_closed || path.path_type == "ImplementationSpecific";
            let rule = if regexes != RegexMode::Unused && has_top_level_alternative(text) {
                // ingress-nginx anchors only the first alternative.
                unanchored(&format!("^{text}")).ok().map(|regex| PathRule::Pattern(rank(text), regex))
            } else if regexes != RegexMode::EnabledByIngress && may_be_foreign {
                foreign_rule(text)
            } else {
                None
            };
            let Some(rule) = rule else { continue };
            let route = self.route(&host, &path.backend, Some((path, &rule)), options);
            self.routes.hosts.entry(host).or_default().paths.rules_mut(&rule).extend(route);
        }
    }
}

/// Returns a text that orders the wider rule directly after the rule as written, and is not taken for it.
fn rank(text: &str) -> String {
    text.replacen('/', "$", 1)
}

/// Returns the rule for a path with wildcards (ALB, GKE), parameters (Skipper) or a regular expression (Kong, Traefik,
/// HAProxy), or `None` for a plain path.
fn foreign_rule(text: &str) -> Option<PathRule> {
    if !is_pattern(text) && !text.contains("/:") {
        return None;
    }
    // Kong marks a regular expression with `/~`.
    let text = text.strip_prefix("/~").unwrap_or(text);
    let is_regex = text.contains(".*") || is_pattern(&text.replace(['*', '?'], ""));
    let source = if is_regex { text.to_owned() } else { wildcard_source(text) };
    Some(
        case_insensitive(&source)
            .map_or_else(|_| PathRule::covering(text), |regex| PathRule::Pattern(rank(text), regex)),
    )
}

fn wildcard_source(text: &str) -> String {
    let segment_source = |segment: &str| {
        if segment.starts_with(':') {
            return "[^/]+".to_owned();
        }
        regex::escape(segment).replace(r"\*", ".*").replace(r"\?", ".")
    };
    let stem = text.strip_suffix("/*").or_else(|| text.strip_suffix('/')).unwrap_or(text);
    format!("(?s){}(?:/|$)", stem.split('/').map(segment_source).collect::<Vec<_>>().join("/"))
}
