//! The rules of one host, and the choice among them for a path.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::table::paths::{Matched, Paths};
use crate::table::route::Route;

#[derive(Debug, Default)]
pub(super) struct Host {
    pub(super) paths: Paths<Arc<Route>>,
    /// For paths that match no rule: the default backend of an Ingress that has rules for this host.
    pub(super) fallback: Option<Arc<Route>>,
    /// The redirect of `/` by `app-root`, whichever Ingress has that path.
    pub(super) app_root: Option<Arc<Route>>,
    /// The rule that gets whole TLS connections.
    pub(super) passthrough: Option<Arc<Route>>,
    /// The namespaces that have rules for this host.
    pub(super) namespaces: BTreeSet<String>,
}

impl Host {
    pub(super) fn find(&self, path: &[u8], is_allowed: impl Fn(&Arc<Route>) -> bool) -> Option<(&Arc<Route>, Matched)> {
        if let Some(route) = self.app_root.as_ref().filter(|route| path == b"/" && is_allowed(route)) {
            return Some((route, Matched::Exact));
        }
        let (found, length) = match self.paths.find(path, &is_allowed) {
            found @ Some((_, Matched::Prefix(length))) => (found, length),
            None => (self.fallback.as_ref().filter(|route| is_allowed(route)).map(|route| (route, Matched::Exact)), 0),
            found => return found,
        };
        if found.is_some_and(|(route, _)| route.options.is_restricted()) {
            return found;
        }
        let applies = |route: &Arc<Route>| route.ingress_path.is_string_prefix && is_allowed(route);
        self.paths.find_string_prefix(path, length, applies).or(found)
    }
}
