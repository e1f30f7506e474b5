//! Compiles the matches of a route's rules. This is done once, when the route is received, because regular expressions
//! are slow to compile.

use std::sync::Arc;

use xebec_gateway::RouteKind;
use xebec_gateway::rule::pattern;
use xebec_gateway::spec::{Match, PathMatch, RouteRule};

use crate::table::conditions::Conditions;
use crate::table::paths::PathRule;
use crate::table::request_path::unescaped;

/// One compiled match of a rule.
#[derive(Debug)]
pub(super) struct RouteMatch {
    pub(super) path: PathRule,
    pub(super) conditions: Arc<Conditions>,
}

/// Compiles all matches of a rule. An invalid match covers every request that it might be meant for: its rule is
/// rejected and returns an error, whereas another rule might admit those requests.
pub(super) fn compile(rule: &RouteRule, kind: RouteKind) -> Vec<RouteMatch> {
    let any = [Match::default()];
    let matches = if rule.matches.is_empty() { &any[..] } else { &rule.matches };
    let route_match = |spec: &Match| {
        let conditions = Conditions::new(spec, kind == RouteKind::Grpc)?;
        Some(RouteMatch { path: path(&spec.path), conditions: Arc::new(conditions) })
    };
    matches.iter().filter_map(route_match).collect()
}

fn path(path: &PathMatch) -> PathRule {
    let text = if path.value.is_empty() { "/".to_owned() } else { path.value.clone() };
    match path.of.as_str() {
        "" | "PathPrefix" => PathRule::Prefix(decoded(text)),
        "Exact" => PathRule::Exact(decoded(text)),
        "RegularExpression" => match pattern(&text) {
            Ok(regex) => PathRule::Pattern(text, regex),
            Err(_) => PathRule::covering(&text),
        },
        _ => PathRule::covering(&text),
    }
}

/// Requests are matched in decoded form, but a route must escape characters such as spaces.
fn decoded(text: String) -> String {
    unescaped(text.as_bytes()).and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or(text)
}
