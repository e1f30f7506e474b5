//! The `rewrite-target` annotation, which replaces the path and query sent to the pod, or redirects to a URL.

use super::request_path::escaped;
use super::template::{Template, Variables};

/// A replacement target, with references to the capture groups of the matched pattern, such as `/$2`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rewrite {
    text: String,
    /// The part before the query.
    base: Template,
    is_url: bool,
    /// Empty, or starts with the question mark.
    query: Template,
}

impl Rewrite {
    /// Parses the annotation value. Returns `None` if it is neither a path nor a URL, or has an unsupported variable.
    pub(super) fn parse(text: &str) -> Option<Rewrite> {
        let is_url = Template::parse_url(text).is_some();
        let target = text.strip_suffix('?').unwrap_or(text);
        let (base, query) = target.split_at(target.find('?').unwrap_or(target.len()));
        let is_path = text.starts_with(['/', '$']) && !query.contains([' ', '"', '#', '<', '>']);
        let rewrite =
            Rewrite { text: text.to_owned(), base: Template::parse(base)?, is_url, query: Template::parse(query)? };
        (is_url || is_path).then_some(rewrite)
    }

    /// Whether the target equals the rule's path. Such a rewrite has no effect, as in ingress-nginx.
    pub(super) fn is_noop(&self, path: &str) -> bool {
        self.text == path
    }

    /// Returns the location to redirect to, if the target is a URL.
    pub(super) fn location(&self, variables: Variables<'_>) -> Option<String> {
        self.is_url.then(|| self.base.fill(variables) + &self.query(variables))
    }

    /// Returns the rewritten path, unless the target is a URL. Unmatched groups expand to the empty string.
    pub(super) fn path(&self, variables: Variables<'_>) -> Option<String> {
        let path = (!self.is_url).then(|| escaped(&self.base.fill_unescaped(variables)))?;
        Some(if path.starts_with('/') { path } else { format!("/{path}") })
    }

    /// Returns the new query with its question mark. The client's query follows it, unless the target ends with `?`.
    pub(super) fn query(&self, variables: Variables<'_>) -> String {
        let query = self.query.fill(variables);
        match variables.url.uri.query().filter(|sent| !sent.is_empty() && !self.text.ends_with('?')) {
            Some(sent) if query.is_empty() => format!("?{sent}"),
            Some(sent) => format!("{query}&{sent}"),
            None => query,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_that_are_neither_paths_nor_urls_are_rejected() {
        for text in ["", "a", "ftp://a.example/", "/a?b=$1 last", "/$geoip_city", "/$"] {
            assert_eq!(Rewrite::parse(text), None, "{text}");
        }
    }
}
