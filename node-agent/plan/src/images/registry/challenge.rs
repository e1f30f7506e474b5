//! Parses a registry's authentication challenge.

use http_auth::{ChallengeRef, parse_challenges};

/// The authentication scheme that a registry requires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Challenge {
    /// User name and password.
    Basic,
    /// A bearer token from a token service.
    Bearer {
        /// The URL of the token service.
        realm: String,
        /// The service that the token is for.
        service: Option<String>,
        /// The access that the token grants.
        scope: Option<String>,
    },
}

/// Parses `WWW-Authenticate` headers. If several schemes are offered, `Bearer` is preferred.
pub fn challenge<'a>(headers: impl IntoIterator<Item = &'a str>) -> Option<Challenge> {
    let challenges = headers.into_iter().filter_map(|header| parse_challenges(header).ok()).flatten();
    let mut found: Vec<Challenge> = challenges.filter_map(|offered| parse_one(&offered)).collect();
    found.sort_by_key(|offered| *offered == Challenge::Basic);
    found.into_iter().next()
}

fn parse_one(offered: &ChallengeRef<'_>) -> Option<Challenge> {
    let parameter = |name: &str| {
        let found = offered.params.iter().find(|(key, _)| key.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.to_unescaped()).filter(|value| !value.is_empty())
    };
    if offered.scheme.eq_ignore_ascii_case("basic") {
        return Some(Challenge::Basic);
    }
    let is_bearer = offered.scheme.eq_ignore_ascii_case("bearer");
    let realm = parameter("realm").filter(|_| is_bearer)?;
    Some(Challenge::Bearer { realm, service: parameter("service"), scope: parameter("scope") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bearer_is_preferred_over_basic() {
        let basic = "Basic realm=\"Registry\"";
        let bearer = "Bearer realm=\"https://auth.example.com/token\",service=\"r\"";
        let expect = Challenge::Bearer {
            realm: "https://auth.example.com/token".to_owned(),
            service: Some("r".to_owned()),
            scope: None,
        };
        assert_eq!(challenge([basic, bearer]), Some(expect));
        assert_eq!(challenge([basic]), Some(Challenge::Basic));
        for unsupported in ["Bearer service=\"r\"", "Negotiate", "\"", ""] {
            assert_eq!(challenge([unsupported]), None, "{unsupported}");
        }
    }
}
