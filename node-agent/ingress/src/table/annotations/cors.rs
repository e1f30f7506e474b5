//! The CORS annotations `enable-cors` and `cors-…`.

use xebec_gateway::spec::Cors;

use crate::table::filters::CorsPolicy;
use crate::table::values::{ValueError, boolean};

/// Defaults for annotations that are not set.
const DEFAULT_METHODS: &str = "GET, PUT, POST, DELETE, PATCH, OPTIONS";
const DEFAULT_HEADERS: &str =
    "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization";
const DEFAULT_MAX_AGE: u32 = 1_728_000;

#[derive(Clone, Debug, PartialEq)]
pub(in crate::table) struct CorsOptions {
    is_enabled: bool,
    cors: Cors,
}

impl Default for CorsOptions {
    fn default() -> CorsOptions {
        let cors = Cors {
            allow_origins: vec!["*".to_owned()],
            allow_credentials: true,
            allow_methods: list(DEFAULT_METHODS),
            allow_headers: list(DEFAULT_HEADERS),
            expose_headers: Vec::new(),
            max_age: DEFAULT_MAX_AGE,
        };
        CorsOptions { is_enabled: false, cors }
    }
}

impl CorsOptions {
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), ValueError> {
        let cors = &mut self.cors;
        match name {
            "enable-cors" => self.is_enabled = boolean(value)?,
            "cors-allow-origin" => {
                let (valid, invalid): (Vec<String>, Vec<String>) =
                    list(&value.to_ascii_lowercase()).into_iter().partition(|entry| is_origin(entry));
                cors.allow_origins = valid;
                if !invalid.is_empty() || cors.allow_origins.is_empty() {
                    return Err(ValueError::Expected(
                        "* or a comma-separated list of origins such as https://*.shop.example",
                    ));
                }
            }
            "cors-allow-methods" | "cors-allow-headers" if value.is_empty() => {}
            "cors-allow-methods" => cors.allow_methods = list(value),
            "cors-allow-headers" => cors.allow_headers = list(value),
            "cors-expose-headers" => cors.expose_headers = list(value),
            "cors-allow-credentials" => cors.allow_credentials = boolean(value)?,
            "cors-max-age" => cors.max_age = value.parse().map_err(|_| ValueError::Expected("a number of seconds"))?,
            _ => return Err(ValueError::Unknown),
        }
        Ok(())
    }

    /// Returns the CORS policy, if CORS is enabled.
    pub(super) fn policy(&self) -> Option<CorsPolicy> {
        let mut cors = self.is_enabled.then(|| self.cors.clone())?;
        // In this case ingress-nginx responds with the origin `*`, for which browsers send no credentials.
        cors.allow_credentials &= !cors.allow_origins.iter().any(|origin| origin == "*");
        Some(CorsPolicy { cors, is_by_label: true })
    }
}

fn list(value: &str) -> Vec<String> {
    value.split(',').map(str::trim).filter(|entry| !entry.is_empty()).map(str::to_owned).collect()
}

fn is_origin(text: &str) -> bool {
    let is_scheme = |scheme: &str| {
        !scheme.is_empty() && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
    };
    let host = text.split_once("://").filter(|(scheme, _)| is_scheme(scheme)).map(|(_, host)| host);
    text == "*" || text == "null" || host.is_some_and(|host| !host.is_empty() && !host.contains('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(annotations: &[(&str, &str)]) -> Option<Cors> {
        let mut options = CorsOptions::default();
        annotations.iter().for_each(|(name, value)| assert_eq!(options.set(name, value), Ok(()), "{name}"));
        options.policy().map(|policy| policy.cors)
    }

    #[test]
    fn cors_policy_applies_only_when_enabled() {
        assert_eq!(policy(&[("cors-allow-origin", "https://a.example")]), None);
        let any_origin = policy(&[("enable-cors", "true")]).unwrap();
        assert_eq!(
            (any_origin.allow_origins, any_origin.allow_credentials, any_origin.max_age),
            (vec!["*".to_owned()], false, DEFAULT_MAX_AGE)
        );
        assert_eq!(any_origin.allow_methods, ["GET", "PUT", "POST", "DELETE", "PATCH", "OPTIONS"]);
        let listed_origins =
            policy(&[("enable-cors", "true"), ("cors-allow-origin", "https://a.example, http://*.b.example:8080")]);
        let listed_origins = listed_origins.unwrap();
        assert_eq!((listed_origins.allow_origins.len(), listed_origins.allow_credentials), (2, true));
    }

    #[test]
    fn invalid_origin_does_not_fall_back_to_the_wildcard() {
        let mut options = CorsOptions::default();
        assert!(options.set("cors-allow-origin", "a.example").is_err());
        assert_eq!(options.cors.allow_origins, [""; 0]);
    }
}
