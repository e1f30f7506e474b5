//! Validation of the `clientConfig` of admission and conversion webhooks.

use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::value::text;

/// The review versions that the API server supports, in order of preference.
pub const REVIEW_VERSIONS: [&str; 2] = ["v1", "v1beta1"];

/// Returns the first of the webhook's versions that the API server supports, or the preferred version if there is none.
pub fn negotiate_version(offered: &[Value]) -> &'static str {
    offered
        .iter()
        .find_map(|version| REVIEW_VERSIONS.into_iter().find(|supported| version == supported))
        .unwrap_or(REVIEW_VERSIONS[0])
}

/// Validates the webhook's address: either a Service or a URL.
pub fn validate(client: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let value = text(client, "/url");
    errors.require(value.is_some() != client.get("service").is_some(), || {
        FieldError::required(path, "exactly one of url or service is required")
    });
    if let Some(value) = value {
        url(value, &path.child("url"), errors);
    }
    if let Some(value) = text(client, "/service/path") {
        service_path(value, &path.child("service").child("path"), errors);
    }
}

fn url(url: &str, path: &FieldPath, errors: &mut FieldErrors) {
    let rest = url.strip_prefix("https://");
    errors.require(rest.is_some(), || FieldError::invalid(path, url, "'https' is the only allowed URL scheme"));
    let host = rest.unwrap_or(url).split(['/', ':', '?', '#']).next().unwrap_or_default();
    errors.require(rest.is_none() || !host.is_empty(), || FieldError::invalid(path, url, "host must be specified"));
    let forbidden_parts = [
        ('@', "user information is not permitted in the URL"),
        ('?', "query parameters are not permitted in the URL"),
        ('#', "fragments are not permitted in the URL"),
    ];
    for (delimiter, detail) in forbidden_parts {
        errors.require(!url.contains(delimiter), || FieldError::invalid(path, url, detail));
    }
    let is_plain = url.bytes().all(|byte| byte.is_ascii_graphic());
    errors.require(is_plain, || {
        FieldError::invalid(
            path,
            url,
            "must contain only printable ASCII without spaces; percent-encode other characters",
        )
    });
}

/// Each path segment must be a DNS subdomain. A trailing slash is allowed.
fn service_path(value: &str, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(rest) = value.strip_prefix('/') else {
        return errors.push(FieldError::invalid(path, value, "must start with a '/'"));
    };
    let segments = rest.strip_suffix('/').unwrap_or(rest);
    for (index, segment) in segments.split('/').enumerate().filter(|_| !segments.is_empty()) {
        if let Err(reason) = names::dns_subdomain(segment) {
            errors.push(FieldError::invalid(path, value, format!("segment[{index}]: {reason}")));
        }
    }
}

/// Requires at least one supported review version and no duplicates.
pub fn versions(listed: &[Value], path: &FieldPath, errors: &mut FieldErrors) {
    let known =
        listed.is_empty() || listed.iter().any(|version| REVIEW_VERSIONS.iter().any(|supported| version == supported));
    errors.require(known, || {
        FieldError::invalid(
            path,
            listed.to_vec(),
            format!("must include at least one of {}", REVIEW_VERSIONS.join(", ")),
        )
    });
    for (index, version) in listed.iter().enumerate() {
        errors
            .require(!listed[..index].contains(version), || FieldError::duplicate(&path.index(index), version.clone()));
    }
}
