//! What requests for the rules of a route are like. It is read once, when the route is heard: patterns take a while to compile.

use std::sync::Arc;

use xebec_api::gateway::RouteKind;
use xebec_api::gateway::rule::pattern;
use xebec_api::gateway::spec::{Match, PathMatch, Rule};

use crate::table::conditions::Conditions;
use crate::table::paths::PathRule;

/// One way in which requests come to a rule.
#[derive(Debug)]
pub(super) struct RouteMatch {
    pub(super) path: PathRule,
    pub(super) conditions: Arc<Conditions>,
}

/// All of a rule. A match that cannot be read fits every request that it might be meant for: its rule is refused and answers with an
/// error, whereas another rule might let those requests in.
pub(super) fn of(rule: &Rule, kind: RouteKind) -> Vec<RouteMatch> {
    let any = [Match::default()];
    let matches = if rule.matches.is_empty() { &any[..] } else { &rule.matches };
    let route_match = |one: &Match| {
        let conditions = Conditions::new(one, kind == RouteKind::Grpc)?;
        Some(RouteMatch { path: path(&one.path), conditions: Arc::new(conditions) })
    };
    matches.iter().filter_map(route_match).collect()
}

fn path(path: &PathMatch) -> PathRule {
    let text = if path.value.is_empty() { "/".to_owned() } else { path.value.clone() };
    match path.of.as_str() {
        "" | "PathPrefix" => PathRule::Prefix(text),
        "Exact" => PathRule::Exact(text),
        "RegularExpression" => match pattern(&text) {
            Ok(regex) => PathRule::Pattern(text, regex),
            Err(_) => PathRule::covering(&text),
        },
        _ => PathRule::covering(&text),
    }
}
