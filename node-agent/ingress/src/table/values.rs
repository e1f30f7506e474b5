//! Parses the values of annotations and settings as ingress-nginx does.

use std::time::Duration;

use ipnetwork::IpNetwork;
use xebec_model::settings::network_settings;

use super::backends::Protocol;

/// An error in an annotation or a setting.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ValueError {
    /// The name is not supported.
    Unknown,
    /// The value is invalid. Holds a description of what is expected.
    Expected(&'static str),
}

/// Parses a boolean like Go's `strconv.ParseBool`.
pub(super) fn boolean(value: &str) -> Result<bool, ValueError> {
    match value {
        value if network_settings::is_true(value) => Ok(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Ok(false),
        _ => Err(ValueError::Expected("true or false")),
    }
}

pub(super) fn seconds(value: &str) -> Result<Duration, ValueError> {
    let seconds = value.parse::<u32>().ok().filter(|seconds| *seconds > 0);
    seconds.map(|seconds| Duration::from_secs(seconds.into())).ok_or(ValueError::Expected("a number of seconds"))
}

/// Parses an nginx size such as `8m`. Zero means unlimited.
pub(super) fn size(value: &str) -> Result<Option<u64>, ValueError> {
    let invalid = ValueError::Expected("a size such as 8m");
    let digits = value.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let unit: u64 = match &value[digits.len()..] {
        "" | "b" | "B" => 1,
        "k" | "K" => 1 << 10,
        "m" | "M" => 1 << 20,
        "g" | "G" => 1 << 30,
        _ => return Err(invalid),
    };
    match digits.parse::<u64>() {
        Ok(count) => Ok(Some(count.saturating_mul(unit)).filter(|size| *size > 0)),
        Err(_) => Err(invalid),
    }
}

/// For `HTTP`, returns `None`, so that the Service port determines the protocol.
pub(super) fn protocol(value: &str) -> Result<Option<Protocol>, ValueError> {
    match value.to_ascii_uppercase().as_str() {
        "HTTP" | "AUTO_HTTP" => Ok(None),
        "HTTPS" => Ok(Some(Protocol::Https)),
        "GRPC" => Ok(Some(Protocol::H2c)),
        "GRPCS" => Ok(Some(Protocol::H2)),
        _ => Err(ValueError::Expected("HTTP, HTTPS, GRPC or GRPCS")),
    }
}

/// Parses a list of host names into lower case.
pub(super) fn host_names(value: &str) -> Result<Vec<String>, ValueError> {
    let host_names = value.split(',').map(|name| name.trim().to_ascii_lowercase()).filter(|name| !name.is_empty());
    let is_host = |name: &String| {
        let name = name.strip_prefix("*.").unwrap_or(name);
        name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte))
    };
    let (valid, invalid): (Vec<String>, Vec<String>) = host_names.partition(is_host);
    if invalid.is_empty() { Ok(valid) } else { Err(ValueError::Expected("a comma-separated list of host names")) }
}

pub(super) fn ranges(value: &str) -> Result<Vec<IpNetwork>, ValueError> {
    let ranges = value.split(',').map(|range| range.trim().parse()).collect::<Result<Vec<IpNetwork>, _>>();
    ranges.map_err(|_| ValueError::Expected("a comma-separated list of CIDRs such as 10.0.0.0/8"))
}
