//! Maps API errors to gRPC: the closest gRPC code, with the full Kubernetes Status as JSON in the details.

use bytes::Bytes;
use tonic::{Code, ConnectError, Status};

use crate::causes::causes;
pub use crate::compat::deprecated_status_aliases::*;

/// gRPC sends details in a header, which peers truncate if it is too long, so longer details are omitted.
const MAX_DETAILS: usize = 6 * 1024;

/// Returns a gRPC status for an HTTP status, with the JSON of the Status as its details.
pub fn to_tonic(http_status: u16, status_json: Bytes, message: impl Into<String>) -> Status {
    let details = if status_json.len() <= MAX_DETAILS { status_json } else { Bytes::new() };
    Status::with_details(code(http_status), message, details)
}

/// Returns the JSON of the Status, if the peer sent one.
pub fn details_json(status: &Status) -> Option<&[u8]> {
    let details = status.details();
    (details.first() == Some(&b'{')).then_some(details)
}

/// Whether the connection could not be established, so the request was certainly not executed.
pub fn is_connect_failure(status: &Status) -> bool {
    causes(status).any(|cause| cause.is::<ConnectError>())
}

/// Returns the closest gRPC code for an HTTP status.
pub fn code(http_status: u16) -> Code {
    match http_status {
        400 | 413 | 415 | 422 => Code::InvalidArgument,
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 => Code::NotFound,
        405 | 501 => Code::Unimplemented,
        409 => Code::Aborted,
        410 => Code::OutOfRange,
        429 | 507 => Code::ResourceExhausted,
        503 => Code::Unavailable,
        504 => Code::DeadlineExceeded,
        500..=599 => Code::Internal,
        _ => Code::Unknown,
    }
}

/// Returns the closest HTTP status for a gRPC code, for audit logs and metrics.
pub fn http_code(code: Code) -> u16 {
    match code {
        Code::Ok => 200,
        Code::InvalidArgument | Code::FailedPrecondition => 400,
        Code::Unauthenticated => 401,
        Code::PermissionDenied => 403,
        Code::NotFound => 404,
        Code::Aborted | Code::AlreadyExists => 409,
        Code::OutOfRange => 410,
        Code::ResourceExhausted => 429,
        Code::Cancelled => 499,
        Code::Unimplemented => 501,
        Code::Unavailable => 503,
        Code::DeadlineExceeded => 504,
        Code::Unknown | Code::Internal | Code::DataLoss => 500,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_json_is_sent_in_the_details() {
        let status = to_tonic(404, Bytes::from_static(b"{\"code\":404}"), "pods \"a\" not found");
        assert_eq!(status.code(), Code::NotFound);
        assert_eq!(details_json(&status), Some(&b"{\"code\":404}"[..]));
        assert_eq!(details_json(&Status::not_found("x")), None);
    }

    #[test]
    fn oversized_details_are_omitted() {
        let status = to_tonic(422, Bytes::from(vec![b'{'; MAX_DETAILS + 1]), "long");
        assert_eq!((status.code(), status.message()), (Code::InvalidArgument, "long"));
        assert_eq!(details_json(&status), None);
    }
}
