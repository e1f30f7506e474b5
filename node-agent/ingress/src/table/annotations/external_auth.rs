//! External authentication: `auth-url` and related annotations.

use http::uri::Authority;
use http::{HeaderName, Method, Uri};

use crate::table::template::{RequestUrl, Template, Variables};
use crate::table::values::ValueError;

/// External authentication settings.
#[derive(Clone, Debug, PartialEq)]
pub struct ExternalAuth {
    url: Option<Template>,
    /// If unset, GET is used and the service gets fewer headers.
    pub method: Option<Method>,
    signin: Option<Template>,
    signin_parameter: String,
    redirect: Option<Template>,
    /// Headers copied from the service's response into the request to the pod.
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
        let url = || Template::parse_url(value).ok_or(ValueError::Expected("a URL such as https://login.example/auth"));
        match name {
            "auth-url" => self.url = Some(url()?),
            "auth-signin" => self.signin = Some(Template::parse_location(value).map_or_else(url, Ok)?),
            "auth-signin-redirect-param" => self.signin_parameter = value.to_owned(),
            "auth-method" => {
                let method = value.to_ascii_uppercase().parse().map_err(|_| ValueError::Expected("an HTTP method"))?;
                self.method = Some(method);
            }
            "auth-request-redirect" => {
                let template = Template::parse(value);
                self.redirect = Some(
                    template
                        .ok_or(ValueError::Expected("a string that uses only the variables supported in redirects"))?,
                );
            }
            "auth-response-headers" => {
                let names = value.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::parse);
                let names: Result<Vec<HeaderName>, _> = names.collect();
                self.response_headers =
                    names.map_err(|_| ValueError::Expected("a comma-separated list of header names"))?;
            }
            // Ignored: every request is authenticated, and nothing is cached.
            "auth-cache-key" | "auth-cache-duration" => {}
            name if name.starts_with("auth-keepalive") => {}
            _ => return Err(ValueError::Unknown),
        }
        Ok(())
    }

    /// Whether `auth-url` is set.
    pub fn is_enabled(&self) -> bool {
        self.url.is_some()
    }

    /// Returns the service's host. If it depends on the request, the result is a name that does not exist.
    pub(in crate::table) fn host(&self) -> Option<String> {
        let (authority, uri) = (Authority::from_static("any.host.invalid"), Uri::from_static("/"));
        let url = self.url(RequestUrl { is_secure: false, authority: &authority, uri: &uri })?;
        url.parse::<Uri>().ok()?.host().map(str::to_owned)
    }

    /// Returns the URL that authenticates this request, if there is one.
    pub fn url(&self, requested: RequestUrl<'_>) -> Option<String> {
        self.url_with(requested.into())
    }

    pub(crate) fn url_with(&self, variables: Variables<'_>) -> Option<String> {
        Some(self.url.as_ref()?.fill(variables))
    }

    /// Returns the post-login redirect target that is passed to the service.
    pub fn redirect(&self, requested: RequestUrl<'_>) -> String {
        self.redirect_with(requested.into())
    }

    pub(crate) fn redirect_with(&self, variables: Variables<'_>) -> String {
        match &self.redirect {
            Some(redirect) => redirect.fill(variables),
            None => variables.url.uri.path_and_query().map_or("/", |rest| rest.as_str()).to_owned(),
        }
    }

    /// Returns the sign-in URL. A query parameter with the return URL is appended unless it is already present.
    pub fn signin(&self, requested: RequestUrl<'_>) -> Option<String> {
        self.signin_with(requested.into())
    }

    pub(crate) fn signin_with(&self, variables: Variables<'_>) -> Option<String> {
        let location = variables.url.absolute(self.signin.as_ref()?.fill(variables));
        let parameter = &self.signin_parameter;
        let query = location.split_once('?').map(|(_, query)| query);
        if query.is_some_and(|query| query.split('&').any(|pair| pair.split('=').next() == Some(parameter.as_str()))) {
            return Some(location);
        }
        let separator = if query.is_some() { '&' } else { '?' };
        let return_url = variables.url.escaped();
        Some(format!("{location}{separator}{parameter}={return_url}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signin_url_includes_the_return_url() {
        let (authority, uri) = (Authority::from_static("a.example"), Uri::from_static("/x?y=z"));
        let requested = RequestUrl { is_secure: true, authority: &authority, uri: &uri };
        let check = |annotations: &[(&str, &str)], expected: Option<&str>| {
            let mut auth = ExternalAuth::default();
            annotations.iter().for_each(|(name, value)| assert_eq!(auth.set(name, value), Ok(()), "{name}"));
            assert_eq!(auth.signin(requested).as_deref(), expected);
        };
        let return_url = "https://a.example%2Fx%3Fy%3Dz";
        check(&[], None);
        check(
            &[("auth-signin", "https://login.example/start")],
            Some(&format!("https://login.example/start?rd={return_url}")),
        );
        check(
            &[("auth-signin", "https://login.example/?a=b")],
            Some(&format!("https://login.example/?a=b&rd={return_url}")),
        );
        let with_parameter = "https://$host/start?rd=$escaped_request_uri";
        check(&[("auth-signin", with_parameter)], Some("https://a.example/start?rd=%2Fx%3Fy%3Dz"));
        let named = [("auth-signin", "https://login.example"), ("auth-signin-redirect-param", "to")];
        check(&named, Some(&format!("https://login.example?to={return_url}")));
    }

    #[test]
    fn invalid_values_are_rejected() {
        let mut auth = ExternalAuth::default();
        for (name, value) in
            [("auth-url", "/auth"), ("auth-url", "http://$geoip_city/"), ("auth-response-headers", "a b")]
        {
            assert!(matches!(auth.set(name, value), Err(ValueError::Expected(_))), "{name}: {value}");
        }
        assert_eq!(auth.set("auth-tls-secret", "x"), Err(ValueError::Unknown));
    }
}
