//! `default-backend` and `custom-http-errors`, with which another Service answers for a failed one.

use http::StatusCode;

use crate::table::values::{ValueError, boolean};

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ErrorPages {
    /// A Service in the namespace of the Ingress.
    pub(in crate::table) service: Option<String>,
    codes: Vec<u16>,
    keeps_pod_responses: bool,
}

impl ErrorPages {
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), ValueError> {
        match name {
            "default-backend" if value.is_empty() || value.contains(['/', ':', '.']) => {
                return Err(ValueError::Expected("the name of a Service in the namespace of the Ingress"));
            }
            "default-backend" => self.service = Some(value.to_owned()),
            "custom-http-errors" => {
                let words = value.split(',').map(str::trim).filter(|word| !word.is_empty());
                let codes: Option<_> =
                    words.map(|word| word.parse().ok().filter(|code| (400..600).contains(code))).collect();
                self.codes =
                    codes.ok_or(ValueError::Expected("a comma-separated list of status codes from 400 to 599"))?;
            }
            "disable-proxy-intercept-errors" => self.keeps_pod_responses = boolean(value)?,
            _ => return Err(ValueError::Unknown),
        }
        Ok(())
    }

    pub(crate) fn is_enabled(&self) -> bool {
        !self.codes.is_empty()
    }

    pub(crate) fn replaces(&self, status: StatusCode, is_from_pod: bool) -> bool {
        self.codes.contains(&status.as_u16()) && !(is_from_pod && self.keeps_pod_responses)
    }
}
