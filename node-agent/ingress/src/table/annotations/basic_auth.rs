//! Basic authentication: `auth-type: basic` and related annotations.

use http::HeaderValue;

use crate::table::state::Name;
use crate::table::values::ValueError;

/// Basic authentication settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BasicAuth {
    /// Whether a password is required.
    pub is_wanted: bool,
    secret: String,
    /// Whether the Secret has one key per user (`auth-map`) instead of one htpasswd file.
    pub(in crate::table) is_auth_map: bool,
    realm: String,
}

impl BasicAuth {
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), ValueError> {
        match (name, value) {
            ("auth-type", "basic") => self.is_wanted = true,
            ("auth-type", _) => return Err(ValueError::Expected("basic")),
            // Naming a Secret implies that authentication is required.
            ("auth-secret", _) => (self.secret, self.is_wanted) = (value.to_owned(), true),
            ("auth-secret-type", "auth-file") => self.is_auth_map = false,
            ("auth-secret-type", "auth-map") => self.is_auth_map = true,
            ("auth-secret-type", _) => return Err(ValueError::Expected("auth-file or auth-map")),
            ("auth-realm", _) => self.realm = value.replace(['"', '\\'], ""),
            _ => return Err(ValueError::Unknown),
        }
        Ok(())
    }

    /// Returns the name of the password Secret for an Ingress in `namespace`.
    pub(in crate::table) fn secret(&self, namespace: &str) -> Name {
        let (namespace, name) = self.secret.split_once('/').unwrap_or((namespace, self.secret.as_str()));
        Name::new(namespace, name)
    }

    /// Returns the `WWW-Authenticate` header value.
    pub fn challenge(&self) -> Option<HeaderValue> {
        HeaderValue::try_from(format!("Basic realm=\"{}\"", self.realm)).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(annotations: &[(&str, &str)]) -> BasicAuth {
        let mut login = BasicAuth::default();
        annotations.iter().for_each(|(name, value)| assert_eq!(login.set(name, value), Ok(()), "{name}"));
        login
    }

    #[test]
    fn secret_and_realm_are_parsed() {
        let auth = login(&[("auth-type", "basic"), ("auth-secret", "people"), ("auth-realm", "the \"shop\"")]);
        assert_eq!((auth.is_wanted, auth.secret("shop")), (true, Name::new("shop", "people")));
        assert_eq!(auth.challenge().unwrap(), "Basic realm=\"the shop\"");
        assert_eq!(login(&[("auth-secret", "till/people")]).secret("shop"), Name::new("till", "people"));
        assert!(login(&[("auth-secret-type", "auth-map")]).is_auth_map);
        assert!(!login(&[("auth-realm", "x")]).is_wanted);
        assert_eq!(BasicAuth::default().set("auth-type", "digest"), Err(ValueError::Expected("basic")));
    }
}
