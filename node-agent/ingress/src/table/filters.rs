//! Route filters, which modify requests and responses.

use std::sync::Arc;

use http::{HeaderMap, HeaderName, HeaderValue};
use xebec_gateway::spec::{Cors, HeaderChanges, PathChange, Redirect, RouteFilter};

use super::paths::Matched;
use super::request_path::suffix;

/// The combined filters of a rule, including request mirrors.
#[derive(Clone, Debug, Default)]
pub struct Filters {
    /// Changes to the request headers.
    pub request: Vec<HeaderChange>,
    /// Changes to the response headers.
    pub response: Vec<HeaderChange>,
    /// Replaces the host sent to the pod.
    pub host: Option<String>,
    /// Redirects the client instead of forwarding the request.
    pub redirect: Option<Redirect>,
    pub cors: Option<CorsPolicy>,
    pub(super) path: Option<PathChange>,
    pub(super) mirrors: Vec<Mirror>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct CorsPolicy {
    /// The allowed origins, methods and headers.
    pub cors: Cors,
    /// Whether a wildcard in an origin matches exactly one label rather than any number.
    pub is_by_label: bool,
}

/// A change to one header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HeaderChange {
    /// Replaces existing values.
    Set(HeaderName, HeaderValue),
    /// Appends to existing values.
    Add(HeaderName, HeaderValue),
    Remove(HeaderName),
}

/// A backend that gets copies of a fraction of the requests.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mirror {
    /// The backend's index.
    pub(super) backend: usize,
    /// Numerator of the fraction.
    pub(super) numerator: u32,
    /// Denominator of the fraction.
    pub(super) denominator: u32,
}

impl Filters {
    /// Returns `base` extended by `extra_filters`. For settings that can occur only once, the later filter wins.
    pub(super) fn with(
        base: Option<&Arc<Filters>>,
        extra_filters: &[RouteFilter],
        mut mirror: impl FnMut(&RouteFilter) -> Option<Mirror>,
    ) -> Option<Arc<Filters>> {
        if extra_filters.is_empty() {
            return base.cloned();
        }
        let mut filters = base.map(|base| (**base).clone()).unwrap_or_default();
        extra_filters.iter().for_each(|filter| filters.add(filter, &mut mirror));
        Some(Arc::new(filters))
    }

    fn add(&mut self, filter: &RouteFilter, mirror: &mut impl FnMut(&RouteFilter) -> Option<Mirror>) {
        match filter.of.as_str() {
            "RequestHeaderModifier" => self.request.extend(changes(&filter.request_header_modifier)),
            "ResponseHeaderModifier" => self.response.extend(changes(&filter.response_header_modifier)),
            "RequestMirror" => self.mirrors.extend(mirror(filter)),
            "CORS" => self.cors = Some(CorsPolicy { cors: filter.cors.clone(), is_by_label: false }),
            "URLRewrite" => {
                self.host = filter.url_rewrite.hostname.clone().or(self.host.take());
                self.path = filter.url_rewrite.path.clone().or(self.path.take());
            }
            "RequestRedirect" => {
                self.path = filter.request_redirect.path.clone();
                self.redirect = Some(filter.request_redirect.clone());
            }
            // A rule with any other filter is rejected.
            _ => {}
        }
    }

    /// Returns the rewritten path for the pod or the redirect, if any.
    pub(super) fn path(&self, sent: &str, path: &[u8], matched: Matched) -> Option<String> {
        let change = self.path.as_ref()?;
        let new = match matched {
            _ if change.of == "ReplaceFullPath" => change.replace_full_path.clone(),
            Matched::Prefix(length) => {
                let start = change.replace_prefix_match.trim_end_matches('/');
                format!("{start}{}", suffix(sent, path, length))
            }
            // Prefix replacement requires a prefix match.
            Matched::Exact | Matched::Pattern => return None,
        };
        Some(if new.starts_with('/') { new } else { format!("/{new}") })
    }
}

fn changes(changes: &HeaderChanges) -> impl Iterator<Item = HeaderChange> {
    let name = |name: &str| HeaderName::from_bytes(name.as_bytes()).ok();
    let value = |value: &str| HeaderValue::from_bytes(value.as_bytes()).ok();
    let set = changes
        .set
        .iter()
        .filter_map(move |header| Some(HeaderChange::Set(name(&header.name)?, value(&header.value)?)));
    let add = changes
        .add
        .iter()
        .filter_map(move |header| Some(HeaderChange::Add(name(&header.name)?, value(&header.value)?)));
    set.chain(add).chain(changes.remove.iter().filter_map(move |header| Some(HeaderChange::Remove(name(header)?))))
}

/// Applies the changes in order.
pub fn change_headers(headers: &mut HeaderMap, changes: &[HeaderChange]) {
    for change in changes {
        match change {
            HeaderChange::Set(name, value) => {
                headers.insert(name, value.clone());
            }
            HeaderChange::Add(name, value) => {
                headers.append(name, value.clone());
            }
            HeaderChange::Remove(name) => {
                headers.remove(name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn prefix_is_replaced_on_segment_boundaries() {
        let check = |prefix: &str, replacement: &str, path: &str, expected: &str| {
            let change = PathChange {
                of: "ReplacePrefixMatch".to_owned(),
                replace_prefix_match: replacement.to_owned(),
                ..PathChange::default()
            };
            let filters = Filters { path: Some(change), ..Filters::default() };
            let length = prefix.trim_end_matches('/').len();
            let new = filters.path(path, path.as_bytes(), Matched::Prefix(length));
            assert_eq!(new.as_deref(), Some(expected), "{path}: replacing {prefix} with {replacement}");
        };
        for prefix in ["/foo", "/foo/"] {
            check(prefix, "/xyz", "/foo/bar", "/xyz/bar");
            check(prefix, "/xyz/", "/foo/bar", "/xyz/bar");
            check(prefix, "/xyz", "/foo", "/xyz");
            check(prefix, "/xyz", "/foo/", "/xyz/");
            check(prefix, "", "/foo/bar", "/bar");
            check(prefix, "", "/foo", "/");
            check(prefix, "/", "/foo/", "/");
            check(prefix, "/", "/foo", "/");
        }
    }

    #[test]
    fn headers_are_set_added_and_removed() {
        let filter: RouteFilter = serde_json::from_value(json!({
            "type": "RequestHeaderModifier",
            "requestHeaderModifier": {
                "set": [{"name": "X-Set", "value": "new"}], "add": [{"name": "X-Add", "value": "2"}], "remove": ["X-Gone"],
            },
        }))
        .unwrap();
        let filters = Filters::with(None, &[filter], |_| None).unwrap();
        let mut headers = HeaderMap::new();
        for (name, value) in [("x-set", "old"), ("x-add", "1"), ("x-gone", "1"), ("x-other", "1")] {
            headers.insert(name, HeaderValue::from_static(value));
        }
        change_headers(&mut headers, &filters.request);
        let values_of =
            |name: &str| headers.get_all(name).iter().map(|value| value.to_str().unwrap()).collect::<Vec<_>>();
        assert_eq!(
            [values_of("x-set"), values_of("x-add"), values_of("x-gone"), values_of("x-other")],
            [vec!["new"], vec!["1", "2"], vec![], vec!["1"]]
        );
    }
}
