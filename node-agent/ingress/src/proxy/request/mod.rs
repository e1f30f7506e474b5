//! The handling of one HTTP request, from routing and access checks to the end of the response body.

pub(super) mod admission;
pub(super) mod attempts;
pub(super) mod auth;
pub(super) mod cors;
pub(super) mod download;
pub(super) mod error_page;
pub(super) mod exchange;
pub(super) mod forward;
pub(super) mod headers;
pub(super) mod mirror;
pub(super) mod mirror_body;
pub(super) mod redirect;
pub(super) mod rejection;
pub(super) mod target;
pub(super) mod upload;
