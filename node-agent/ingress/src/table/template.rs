//! Annotation values with nginx variables that refer to the request, such as `https://new.example$request_uri`.

use std::net::IpAddr;

use http::request::Parts;
use http::uri::Authority;
use http::{HeaderName, Uri};

use super::annotations::cookie;
use super::request_path::{escaped, escaped_except, escaped_for_query, normalize};
use super::route::Route;

/// Limits how much larger than a request an expanded value can be.
const MAX_VARIABLES: usize = 64;

/// A parsed string with variables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Template(Vec<Piece>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Text(String),
    Variable(Variable),
}

#[derive(Clone, Debug, PartialEq, Eq)]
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
    /// A capture group of the rule's path.
    Group(usize),
    Method,
    ClientAddress,
    /// The host of the rule, even for a request to an alias.
    ServerName,
    ServerPort,
    Header(HeaderName),
    Cookie(String),
    Parameter(String),
    Namespace,
    IngressName,
    ServiceName,
    ServicePort,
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

/// What variables refer to. A variable whose source is missing is empty.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Variables<'a> {
    pub(crate) url: RequestUrl<'a>,
    pub(crate) request: Option<&'a Parts>,
    pub(crate) client: Option<IpAddr>,
    pub(crate) route: Option<&'a Route>,
}

impl<'a> From<RequestUrl<'a>> for Variables<'a> {
    fn from(url: RequestUrl<'a>) -> Variables<'a> {
        Variables { url, request: None, client: None, route: None }
    }
}

impl Variable {
    fn read(name: &str) -> Option<Variable> {
        Some(match name {
            "scheme" | "pass_access_scheme" => Variable::Scheme,
            "host" => Variable::Host,
            "http_host" | "best_http_host" => Variable::HttpHost,
            "request_uri" => Variable::RequestUri,
            "escaped_request_uri" => Variable::EscapedRequestUri,
            "uri" | "document_uri" => Variable::Path,
            "args" | "query_string" => Variable::Query,
            "is_args" => Variable::QuestionMark,
            "request_method" => Variable::Method,
            "remote_addr" | "binary_remote_addr" => Variable::ClientAddress,
            "server_name" => Variable::ServerName,
            "server_port" => Variable::ServerPort,
            "req_id" | "request_id" => Variable::Header(HeaderName::from_static("x-request-id")),
            "namespace" => Variable::Namespace,
            "ingress_name" => Variable::IngressName,
            "service_name" => Variable::ServiceName,
            "service_port" => Variable::ServicePort,
            _ => match name.split_once('_') {
                Some(("http", header)) => Variable::Header(header.replace('_', "-").parse().ok()?),
                Some(("cookie", cookie)) => Variable::Cookie(cookie.to_owned()),
                Some(("arg", parameter)) => Variable::Parameter(parameter.to_owned()),
                _ => Variable::Group(name.parse().ok()?),
            },
        })
    }

    fn value(&self, variables: Variables<'_>) -> Option<Vec<u8>> {
        let Variables { url, request, client, route } = variables;
        let query = url.uri.query().filter(|query| !query.is_empty());
        Some(match self {
            Variable::Scheme => url.scheme().into(),
            Variable::Host => url.authority.host().to_ascii_lowercase().into(),
            Variable::HttpHost => url.authority.as_str().into(),
            Variable::RequestUri => url.target().into(),
            Variable::EscapedRequestUri => escape_query_value(url.target()).into(),
            Variable::Path => normalize(url.uri.path())?,
            Variable::Query => query?.into(),
            Variable::QuestionMark => query.map(|_| "?")?.into(),
            Variable::Group(number) => {
                let path = normalize(url.uri.path())?;
                route?.ingress_path.pattern.as_ref()?.captures(&path)?.get(*number)?.as_bytes().into()
            }
            Variable::Method => request?.method.as_str().into(),
            Variable::ClientAddress => client?.to_string().into(),
            Variable::Header(name) => request?.headers.get(name)?.as_bytes().into(),
            Variable::Cookie(name) => cookie(request?, name)?.into(),
            Variable::Parameter(name) => {
                let mut pairs = query?.split('&').filter_map(|pair| pair.split_once('='));
                pairs.find(|(key, _)| key.eq_ignore_ascii_case(name))?.1.into()
            }
            Variable::ServerName => route?.ingress_path.host.as_str().into(),
            Variable::ServerPort => if url.is_secure { "443" } else { "80" }.into(),
            Variable::Namespace => route?.owner.name.namespace.as_str().into(),
            Variable::IngressName => route?.owner.name.name.as_str().into(),
            Variable::ServiceName => route?.ingress_path.service_name.as_str().into(),
            Variable::ServicePort => route?.ingress_path.service_port.as_str().into(),
        })
    }

    /// Whether the value may hold any byte. Other values are already fit for a URL.
    fn needs_escaping(&self) -> bool {
        matches!(
            self,
            Variable::Path | Variable::Group(_) | Variable::Method | Variable::Header(_) | Variable::Cookie(_)
        )
    }
}

impl RequestUrl<'_> {
    pub fn scheme(self) -> &'static str {
        if self.is_secure { "https" } else { "http" }
    }

    /// Returns the whole URL, escaped for use as a query parameter value.
    pub(super) fn escaped(self) -> String {
        format!("{}://{}{}", self.scheme(), self.authority, escape_query_value(self.target()))
    }

    /// Adds the scheme and host to a location that is only a path, so that a leading `//` cannot name another host.
    pub(super) fn absolute(self, location: String) -> String {
        if location.starts_with('/') { format!("{}://{}{location}", self.scheme(), self.authority) } else { location }
    }

    fn target(&self) -> &str {
        self.uri.path_and_query().map_or("/", |rest| rest.as_str())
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
                None if part.starts_with(|first: char| first.is_ascii_digit()) => part.split_at(1),
                None => part.split_at(part.find(|letter: char| !is_letter(letter)).unwrap_or(part.len())),
            };
            pieces.extend([Piece::Variable(Variable::read(name)?), Piece::Text(rest.to_owned())]);
        }
        (text.matches('$').count() <= MAX_VARIABLES).then_some(Template(pieces))
    }

    /// Like `parse`, for an absolute URL. The scheme is required.
    pub(super) fn parse_url(text: &str) -> Option<Template> {
        let is_url = ["https://", "http://", "$scheme://"].iter().any(|start| text.starts_with(start));
        Template::parse(text).filter(|_| is_url)
    }

    /// Like `parse`, for the target of a redirect: an absolute URL, or a path on the same host.
    pub(super) fn parse_location(text: &str) -> Option<Template> {
        if text.starts_with('/') { Template::parse(text) } else { Template::parse_url(text) }
    }

    /// Expands the variables for a request, escaping their values for their position in a URL.
    pub(super) fn fill<'a>(&self, variables: impl Into<Variables<'a>>) -> String {
        let variables = variables.into();
        let mut url = String::new();
        for piece in &self.0 {
            let value = piece.value(variables);
            match piece {
                Piece::Variable(variable) if variable.needs_escaping() && url.contains('?') => {
                    url += &escaped_for_query(&value)
                }
                Piece::Variable(variable) if variable.needs_escaping() => url += &escaped(&value),
                _ => url += &String::from_utf8_lossy(&value),
            }
        }
        url
    }

    pub(super) fn fill_unescaped(&self, variables: Variables<'_>) -> Vec<u8> {
        self.0.iter().flat_map(|piece| piece.value(variables)).collect()
    }
}

impl Piece {
    fn value(&self, variables: Variables<'_>) -> Vec<u8> {
        match self {
            Piece::Text(text) => text.as_str().into(),
            Piece::Variable(variable) => variable.value(variables).unwrap_or_default(),
        }
    }
}

/// Percent-encodes text for use as a query parameter value.
fn escape_query_value(text: &str) -> String {
    escaped_except(text.as_bytes(), b"-._~")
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
        for text in ["$geoip_city", "$", "${host", "a$-"] {
            assert_eq!(Template::parse(text), None, "{text}");
        }
        for text in ["/path", "b.example", "ftp://b.example", "javascript:alert(1)"] {
            assert_eq!(Template::parse_url(text), None, "{text}");
        }
    }
}
