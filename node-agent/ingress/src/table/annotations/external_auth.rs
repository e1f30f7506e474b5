//! `auth-url` and what belongs to it: another service says who is let in.

use http::uri::Authority;
use http::{HeaderName, Method, Uri};

use crate::table::template::{RequestUrl, Template};
use crate::table::values::ValueError;

/// Who says it, and what becomes of its answer.
#[derive(Clone, Debug, PartialEq)]
pub struct ExternalAuth {
    url: Option<Template>,
    /// Absent: GET, and the service is told less.
    pub method: Option<Method>,
    signin: Option<Template>,
    signin_parameter: String,
    redirect: Option<Template>,
    /// Headers of its answer that the pod gets.
    pub response_headers: Vec<HeaderName>,
}

impl Default for ExternalAuth {
    fn default() -> ExternalAuth {
        let signin_parameter = "rd".to_owned();
        ExternalAuth {
            url: None,
            method: None,
            signin: None,
            signin_parameter,
            redirect: None,
            response_headers: Vec::new(),
        }
    }
}

impl ExternalAuth {
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), ValueError> {
        let url =
            || Template::parse_url(value).ok_or(ValueError::Value("an address such as https://login.example/auth"));
        match name {
            "auth-url" => self.url = Some(url()?),
            "auth-signin" => self.signin = Some(url()?),
            "auth-signin-redirect-param" => self.signin_parameter = value.to_owned(),
            "auth-method" => {
                let method = value.to_ascii_uppercase().parse().map_err(|_| ValueError::Value("a method of HTTP"))?;
                self.method = Some(method);
            }
            "auth-request-redirect" => {
                let known = Template::parse(value);
                self.redirect =
                    Some(known.ok_or(ValueError::Value("a text with no other variables than redirects have"))?);
            }
            "auth-response-headers" => {
                let names = value.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::parse);
                let names: Result<Vec<HeaderName>, _> = names.collect();
                self.response_headers =
                    names.map_err(|_| ValueError::Value("names of headers, with commas between them"))?;
            }
            // Each request is asked about, so there is nothing to keep.
            "auth-cache-key" | "auth-cache-duration" => {}
            name if name.starts_with("auth-keepalive") => {}
            _ => return Err(ValueError::Unknown),
        }
        Ok(())
    }

    /// Whether there is a service to ask.
    pub fn is_wanted(&self) -> bool {
        self.url.is_some()
    }

    /// The service's host. Where it depends on the request, this is a name that does not exist.
    pub(in crate::table) fn host(&self) -> Option<String> {
        let (authority, uri) = (Authority::from_static("any.host.invalid"), Uri::from_static("/"));
        let url = self.url(RequestUrl { is_secure: false, authority: &authority, uri: &uri })?;
        url.parse::<Uri>().ok()?.host().map(str::to_owned)
    }

    /// Whom to ask about a request, if anybody.
    pub fn url(&self, requested: RequestUrl<'_>) -> Option<String> {
        Some(self.url.as_ref()?.fill(requested))
    }

    /// Where the client is to come to once it has logged in, as the service is told.
    pub fn redirect(&self, requested: RequestUrl<'_>) -> String {
        match &self.redirect {
            Some(redirect) => redirect.fill(requested),
            None => requested.uri.path_and_query().map_or("/", |rest| rest.as_str()).to_owned(),
        }
    }

    /// Where a client is sent to log in. It is told there by a parameter where to come back to, unless the address has that already.
    pub fn signin(&self, requested: RequestUrl<'_>) -> Option<String> {
        let place = self.signin.as_ref()?.fill(requested);
        let parameter = &self.signin_parameter;
        let query = place.split_once('?').map(|(_, query)| query);
        if query.is_some_and(|query| query.split('&').any(|pair| pair.split('=').next() == Some(parameter.as_str()))) {
            return Some(place);
        }
        let joint = if query.is_some() { '&' } else { '?' };
        let back = requested.escaped();
        Some(format!("{place}{joint}{parameter}={back}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_comes_back_from_its_login() {
        let (authority, uri) = (Authority::from_static("a.example"), Uri::from_static("/x?y=z"));
        let requested = RequestUrl { is_secure: true, authority: &authority, uri: &uri };
        let check = |annotations: &[(&str, &str)], expected: Option<&str>| {
            let mut auth = ExternalAuth::default();
            annotations.iter().for_each(|(name, value)| assert_eq!(auth.set(name, value), Ok(()), "{name}"));
            assert_eq!(auth.signin(requested).as_deref(), expected);
        };
        let back = "https://a.example%2Fx%3Fy%3Dz";
        check(&[], None);
        check(
            &[("auth-signin", "https://login.example/start")],
            Some(&format!("https://login.example/start?rd={back}")),
        );
        check(&[("auth-signin", "https://login.example/?a=b")], Some(&format!("https://login.example/?a=b&rd={back}")));
        let own = "https://$host/start?rd=$escaped_request_uri";
        check(&[("auth-signin", own)], Some("https://a.example/start?rd=%2Fx%3Fy%3Dz"));
        let named = [("auth-signin", "https://login.example"), ("auth-signin-redirect-param", "to")];
        check(&named, Some(&format!("https://login.example?to={back}")));
    }

    #[test]
    fn what_cannot_be_asked_is_refused() {
        let mut auth = ExternalAuth::default();
        for (name, value) in
            [("auth-url", "/auth"), ("auth-url", "http://$remote_addr/"), ("auth-response-headers", "a b")]
        {
            assert!(matches!(auth.set(name, value), Err(ValueError::Value(_))), "{name}: {value}");
        }
        assert_eq!(auth.set("auth-tls-secret", "x"), Err(ValueError::Unknown));
    }
}
