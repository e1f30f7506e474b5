//! The redirect annotations `permanent-redirect`, `temporal-redirect` and `app-root`.

use http::StatusCode;

use crate::table::template::{RequestUrl, Template, Variables};
use crate::table::values::ValueError;

/// Redirects for all requests, and for requests to the root path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redirects {
    permanent: Option<Template>,
    permanent_code: StatusCode,
    temporal: Option<Template>,
    temporal_code: StatusCode,
    app_root: Option<Template>,
}

impl Default for Redirects {
    fn default() -> Redirects {
        Redirects {
            permanent: None,
            permanent_code: StatusCode::MOVED_PERMANENTLY,
            temporal: None,
            temporal_code: StatusCode::FOUND,
            app_root: None,
        }
    }
}

impl Redirects {
    /// Permanently redirects all requests to `host`, keeping path and query.
    pub(in crate::table) fn to_host(host: &str) -> Redirects {
        let permanent = Template::parse(&format!("$scheme://{host}$request_uri"));
        Redirects { permanent, permanent_code: StatusCode::PERMANENT_REDIRECT, ..Redirects::default() }
    }

    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), ValueError> {
        match name {
            "permanent-redirect" => self.permanent = Some(url(value)?),
            "permanent-redirect-code" => self.permanent_code = code(value)?,
            "temporal-redirect" => self.temporal = Some(url(value)?),
            "temporal-redirect-code" => self.temporal_code = code(value)?,
            "app-root" if value.starts_with('/') => self.app_root = Some(url(value)?),
            "app-root" => return Err(ValueError::Expected("a path")),
            _ => return Err(ValueError::Unknown),
        }
        Ok(())
    }

    /// Returns the status and location if this request is redirected. `path` is the normalized path.
    pub fn find(&self, requested: RequestUrl<'_>, path: &[u8]) -> Option<(StatusCode, String)> {
        self.find_with(requested.into(), path)
    }

    pub(in crate::table) fn has_app_root(&self) -> bool {
        self.app_root.is_some()
    }

    pub(in crate::table) fn find_with(&self, variables: Variables<'_>, path: &[u8]) -> Option<(StatusCode, String)> {
        if let Some(root) = self.app_root.as_ref().filter(|_| path == b"/") {
            return Some((StatusCode::FOUND, variables.url.absolute(root.fill(variables))));
        }
        let temporal = self.temporal.as_ref().map(|location| (self.temporal_code, location));
        let (code, location) = temporal.or_else(|| Some((self.permanent_code, self.permanent.as_ref()?)))?;
        Some((code, variables.url.absolute(location.fill(variables))))
    }
}

fn url(value: &str) -> Result<Template, ValueError> {
    Template::parse_location(value).ok_or(ValueError::Expected(
        "a path or a URL with supported variables, such as https://shop.example$request_uri",
    ))
}

fn code(value: &str) -> Result<StatusCode, ValueError> {
    let code = value.parse().ok().and_then(|code| StatusCode::from_u16(code).ok());
    code.filter(|code| (300..=308).contains(&code.as_u16()))
        .ok_or(ValueError::Expected("a status code from 300 to 308"))
}

#[cfg(test)]
mod tests {
    use http::Uri;
    use http::uri::Authority;

    use super::*;

    fn check(annotations: &[(&str, &str)], path: &str, expected: Option<(u16, &str)>) {
        let mut redirects = Redirects::default();
        annotations.iter().for_each(|(name, value)| assert_eq!(redirects.set(name, value), Ok(()), "{name}"));
        let (authority, uri) = (Authority::from_static("a.example"), path.parse::<Uri>().unwrap());
        let requested = RequestUrl { is_secure: false, authority: &authority, uri: &uri };
        let found = redirects.find(requested, uri.path().as_bytes());
        let found = found.as_ref().map(|(code, location)| (code.as_u16(), location.as_str()));
        assert_eq!(found, expected, "{annotations:?} {path}");
    }

    #[test]
    fn redirects_follow_the_annotations() {
        let permanent = ("permanent-redirect", "https://b.example");
        check(&[], "/", None);
        check(&[permanent], "/x", Some((301, "https://b.example")));
        check(&[permanent, ("permanent-redirect-code", "308")], "/x", Some((308, "https://b.example")));
        check(
            &[permanent, ("temporal-redirect", "http://c.example$request_uri")],
            "/x?y",
            Some((302, "http://c.example/x?y")),
        );
        check(&[("app-root", "/app")], "/", Some((302, "http://a.example/app")));
        check(&[("app-root", "/app")], "/app", None);
    }

    #[test]
    fn invalid_redirect_values_are_rejected() {
        for (name, value) in [
            ("permanent-redirect", "b.example"),
            ("temporal-redirect", "https://b.example$geoip_city"),
            ("permanent-redirect-code", "200"),
            ("permanent-redirect-code", "many"),
            ("app-root", "app"),
        ] {
            assert!(matches!(Redirects::default().set(name, value), Err(ValueError::Expected(_))), "{name}: {value}");
        }
    }
}
