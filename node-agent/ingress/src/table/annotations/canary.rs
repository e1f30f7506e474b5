//! The `canary-…` annotations, which select the requests for a canary backend. As in ingress-nginx, the header is
//! checked first, then the cookie, then the weight.

use http::HeaderName;
use http::header::COOKIE;
use http::request::Parts;
use regex::bytes::{Regex, RegexBuilder};

use crate::table::route::Random;
use crate::table::values::{ValueError, boolean};

/// Maximum size of a compiled regular expression, in bytes.
const MAX_PATTERN_SIZE: usize = 256 * 1024;
/// Lower bound for `canary-weight-total`.
const MIN_WEIGHT_TOTAL: u32 = 100;

#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::table) struct CanaryOptions {
    /// Whether the Ingress is the canary of another Ingress.
    pub(in crate::table) is_canary: bool,
    header: Option<HeaderName>,
    value: Option<String>,
    pattern: Option<Pattern>,
    cookie: Option<String>,
    weight: u32,
    total: u32,
}

#[derive(Clone, Debug)]
struct Pattern(Regex);

impl PartialEq for Pattern {
    fn eq(&self, other: &Pattern) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}

impl CanaryOptions {
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), ValueError> {
        let number = || value.parse().map_err(|_| ValueError::Expected("a number"));
        match name {
            "canary" => self.is_canary = boolean(value)?,
            "canary-by-header" => {
                self.header = Some(value.parse().map_err(|_| ValueError::Expected("a header name"))?);
            }
            "canary-by-header-value" => self.value = Some(value.to_owned()).filter(|value| !value.is_empty()),
            "canary-by-header-pattern" => self.pattern = Some(pattern(value)?),
            "canary-by-cookie" => self.cookie = Some(value.to_owned()),
            "canary-weight" => self.weight = number()?,
            "canary-weight-total" => self.total = number()?,
            _ => return Err(ValueError::Unknown),
        }
        Ok(())
    }

    /// Whether the canary gets this request.
    pub(in crate::table) fn selects(&self, request: &Parts, random: Random<'_>) -> bool {
        let by_header = || self.match_header(request.headers.get(self.header.as_ref()?)?.as_bytes());
        let by_cookie = || parse_choice(cookie(request, self.cookie.as_ref()?)?);
        by_header().or_else(by_cookie).unwrap_or_else(|| random(self.total.max(MIN_WEIGHT_TOTAL)) < self.weight)
    }

    fn match_header(&self, header: &[u8]) -> Option<bool> {
        match (&self.value, &self.pattern) {
            (Some(value), _) => (value.as_bytes() == header).then_some(true),
            (None, Some(Pattern(regex))) => regex.is_match(header).then_some(true),
            (None, None) => parse_choice(header),
        }
    }
}

/// Parses the client's explicit choice, `always` or `never`.
fn parse_choice(value: &[u8]) -> Option<bool> {
    match value {
        b"always" => Some(true),
        b"never" => Some(false),
        _ => None,
    }
}

fn pattern(value: &str) -> Result<Pattern, ValueError> {
    let regex = RegexBuilder::new(value).unicode(false).size_limit(MAX_PATTERN_SIZE).build();
    regex.map(Pattern).map_err(|_| ValueError::Expected("a regular expression, without look-around"))
}

/// Returns the value of the named cookie.
pub(in crate::table) fn cookie<'a>(request: &'a Parts, name: &str) -> Option<&'a [u8]> {
    cookies(request, name).next()
}

/// Returns all values of a cookie, which a browser keeps once per path. As in nginx, the case of the name is ignored.
pub(super) fn cookies<'a>(request: &'a Parts, name: &str) -> impl Iterator<Item = &'a [u8]> {
    let cookies =
        request.headers.get_all(COOKIE).iter().flat_map(|header| header.as_bytes().split(|byte| *byte == b';'));
    cookies.map(<[u8]>::trim_ascii).filter_map(move |cookie| {
        let (start, rest) = cookie.split_at_checked(name.len())?;
        rest.strip_prefix(b"=").filter(|_| start.eq_ignore_ascii_case(name.as_bytes()))
    })
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    /// Checks whether the canary gets a request with these headers, with the random number fixed at 9 of 100.
    fn check(annotations: &[(&str, &str)], headers: &[(&str, &str)], expected: bool) {
        let mut options = CanaryOptions::default();
        annotations.iter().for_each(|(name, value)| assert_eq!(options.set(name, value), Ok(()), "{name}"));
        let request = headers.iter().fold(Request::get("/"), |request, (name, value)| request.header(*name, *value));
        let (request, ()) = request.body(()).unwrap().into_parts();
        assert_eq!(options.selects(&request, &mut |_| 9), expected, "{annotations:?} {headers:?}");
    }

    #[test]
    fn header_precedes_cookie_which_precedes_weight() {
        let (enough, too_low) = (("canary-weight", "10"), ("canary-weight", "9"));
        check(&[], &[], false);
        check(&[enough], &[], true);
        check(&[too_low], &[], false);
        let header = ("canary-by-header", "X-New");
        check(&[too_low, header], &[("x-new", "always")], true);
        check(&[enough, header], &[("x-new", "never")], false);
        check(&[enough, header], &[("x-new", "other")], true);
        let cookie = ("canary-by-cookie", "new");
        check(&[too_low, cookie], &[("cookie", "a=b; new=always")], true);
        check(&[enough, cookie], &[("cookie", "new=never")], false);
        check(&[enough, header, cookie], &[("x-new", "never"), ("cookie", "new=always")], false);
    }

    #[test]
    fn header_can_be_matched_by_value_or_pattern() {
        let header = ("canary-by-header", "region");
        check(&[header, ("canary-by-header-value", "eu")], &[("region", "eu")], true);
        check(&[header, ("canary-by-header-value", "eu")], &[("region", "always")], false);
        check(&[header, ("canary-by-header-pattern", "^(eu|us)$")], &[("region", "us")], true);
        check(&[header, ("canary-by-header-pattern", "^(eu|us)$")], &[("region", "usa")], false);
    }
}
