//! Annotation values with nginx variables that refer to the request, such as `https://new.example$request_uri`.

use http::Uri;
use http::uri::Authority;

/// A parsed string with variables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Template(Vec<Piece>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Text(String),
    Variable(Variable),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Variable {
    Scheme,
    /// The host without a port.
    Host,
    HttpHost,
    /// Path and query.
    RequestUri,
    EscapedRequestUri,
    Path,
    Query,
    /// A question mark, if there is a query.
    QuestionMark,
}

/// The URL of a request.
#[derive(Clone, Copy, Debug)]
pub struct RequestUrl<'a> {
    /// Whether the request uses HTTPS.
    pub is_secure: bool,
    /// The host, with a port if the client sent one.
    pub authority: &'a Authority,
    /// Path and query.
    pub uri: &'a Uri,
}

impl Variable {
    fn read(name: &str) -> Option<Variable> {
        Some(match name {
            "scheme" | "pass_access_scheme" => Variable::Scheme,
            "host" => Variable::Host,
            "http_host" | "best_http_host" => Variable::HttpHost,
            "request_uri" => Variable::RequestUri,
            "escaped_request_uri" => Variable::EscapedRequestUri,
            "uri" => Variable::Path,
            "args" | "query_string" => Variable::Query,
            "is_args" => Variable::QuestionMark,
            _ => return None,
        })
    }

    fn value(self, requested: RequestUrl<'_>) -> String {
        let uri = requested.uri;
        let request_uri = || uri.path_and_query().map_or("/", |rest| rest.as_str());
        match self {
            Variable::Scheme => requested.scheme().to_owned(),
            Variable::Host => requested.authority.host().to_ascii_lowercase(),
            Variable::HttpHost => requested.authority.to_string(),
            Variable::RequestUri => request_uri().to_owned(),
            Variable::EscapedRequestUri => escape_query_value(request_uri()),
            Variable::Path => uri.path().to_owned(),
            Variable::Query => uri.query().unwrap_or_default().to_owned(),
            Variable::QuestionMark => uri.query().map(|_| "?".to_owned()).unwrap_or_default(),
        }
    }
}

impl RequestUrl<'_> {
    pub fn scheme(self) -> &'static str {
        if self.is_secure { "https" } else { "http" }
    }

    /// Returns the whole URL, escaped for use as a query parameter value.
    pub(super) fn escaped(self) -> String {
        format!("{}://{}{}", self.scheme(), self.authority, Variable::EscapedRequestUri.value(self))
    }
}

impl Template {
    /// Returns `None` if the text has an unsupported variable.
    pub(super) fn parse(text: &str) -> Option<Template> {
        let mut parts = text.split('$');
        let mut pieces = vec![Piece::Text(parts.next()?.to_owned())];
        for part in parts {
            let is_letter = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
            let (name, rest) = match part.strip_prefix('{') {
                Some(part) => part.split_once('}')?,
                None => part.split_at(part.find(|letter: char| !is_letter(letter)).unwrap_or(part.len())),
            };
            pieces.extend([Piece::Variable(Variable::read(name)?), Piece::Text(rest.to_owned())]);
        }
        Some(Template(pieces))
    }

    /// Like `parse`, for an absolute URL. The scheme is required.
    pub(super) fn parse_url(text: &str) -> Option<Template> {
        let is_url = ["https://", "http://", "$scheme://"].iter().any(|start| text.starts_with(start));
        Template::parse(text).filter(|_| is_url)
    }

    /// Expands the variables for a request.
    pub(super) fn fill(&self, requested: RequestUrl<'_>) -> String {
        let fill = |piece: &Piece| match piece {
            Piece::Text(text) => text.clone(),
            Piece::Variable(variable) => variable.value(requested),
        };
        self.0.iter().map(fill).collect()
    }
}

/// Percent-encodes text for use as a query parameter value.
fn escape_query_value(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => escaped.push(char::from(byte)),
            byte => escaped.push_str(&format!("%{byte:02X}")),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_expand_to_parts_of_the_request() {
        let (authority, uri) = (Authority::from_static("A.example:8443"), Uri::from_static("/x/y?a=b"));
        let check = |text: &str, expected: &str| {
            let requested = RequestUrl { is_secure: true, authority: &authority, uri: &uri };
            assert_eq!(Template::parse(text).expect(text).fill(requested), expected);
        };
        check("https://b.example/", "https://b.example/");
        check("https://b.example$request_uri", "https://b.example/x/y?a=b");
        check("$scheme://$http_host$uri$is_args$args", "https://A.example:8443/x/y?a=b");
        check("https://${host}/start?rd=$escaped_request_uri", "https://a.example/start?rd=%2Fx%2Fy%3Fa%3Db");
    }

    #[test]
    fn unknown_variables_and_invalid_urls_are_rejected() {
        for text in ["$remote_addr", "$", "${host", "a$-"] {
            assert_eq!(Template::parse(text), None, "{text}");
        }
        for text in ["/path", "b.example", "ftp://b.example", "javascript:alert(1)"] {
            assert_eq!(Template::parse_url(text), None, "{text}");
        }
    }
}
