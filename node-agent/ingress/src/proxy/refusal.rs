//! The answers that are the proxy's own.

use http::header::{CONTENT_TYPE, LOCATION, WWW_AUTHENTICATE};
use http::{HeaderValue, Response, StatusCode};

use super::download::Download;

/// Why a request got no answer of a pod.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    #[error("the request names no host, or a path that leads nowhere")]
    Malformed,
    #[error("no Ingress or route has a rule for this request")]
    NoRule,
    #[error("{1}")]
    Elsewhere(StatusCode, String),
    #[error("the rule for this request leads to nobody who can be asked; the status of its route says why")]
    NoBackend(StatusCode),
    #[error("requests from this address are not let in")]
    Forbidden,
    #[error("the Ingress asks for a protection that is not there; its events say which")]
    Closed,
    /// With what the client is asked for.
    #[error("only who has logged in is let in")]
    Unauthorized(Option<HeaderValue>),
    #[error("this client or namespace has too many requests in progress")]
    Overloaded,
    #[error("this client exceeds the rate limit of the Ingress")]
    RateLimited,
    #[error("too many log in at once")]
    TooManyLogins,
    #[error("the Ingress' authentication service does not let this request in")]
    Denied,
    #[error("the Ingress' authentication service does not say whom it lets in")]
    AuthFailed,
    #[error("the request is larger than the Ingress allows")]
    TooLarge,
    #[error("the rest of the request did not come in time")]
    ClientSilent,
    #[error("no pod of the Service is ready")]
    NoEndpoints,
    #[error("no pod of the Service can be reached")]
    Unreachable,
    #[error("the pod ended the connection instead of answering")]
    Lost,
    #[error("no pod of the Service answered in time")]
    Late,
}

impl Refusal {
    pub(super) fn status(&self) -> StatusCode {
        match self {
            Refusal::Malformed => StatusCode::BAD_REQUEST,
            Refusal::NoRule => StatusCode::NOT_FOUND,
            Refusal::Elsewhere(status, _) | Refusal::NoBackend(status) => *status,
            Refusal::Unauthorized(_) => StatusCode::UNAUTHORIZED,
            Refusal::Forbidden | Refusal::Denied => StatusCode::FORBIDDEN,
            Refusal::AuthFailed => StatusCode::INTERNAL_SERVER_ERROR,
            Refusal::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Refusal::ClientSilent => StatusCode::REQUEST_TIMEOUT,
            Refusal::Closed
            | Refusal::TooManyLogins
            | Refusal::Overloaded
            | Refusal::RateLimited
            | Refusal::NoEndpoints => StatusCode::SERVICE_UNAVAILABLE,
            Refusal::Unreachable | Refusal::Lost => StatusCode::BAD_GATEWAY,
            Refusal::Late => StatusCode::GATEWAY_TIMEOUT,
        }
    }

    /// A line of plain text.
    pub(super) fn answer(&self) -> Response<Download> {
        let status = self.status();
        let mut answer = Response::new(Download::text(format!("{}: {self}\n", status.as_u16())));
        *answer.status_mut() = status;
        answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        if let Refusal::Elsewhere(_, place) = self
            && let Ok(place) = HeaderValue::from_bytes(place.as_bytes())
        {
            answer.headers_mut().insert(LOCATION, place);
        }
        if let Refusal::Unauthorized(Some(challenge)) = self {
            answer.headers_mut().insert(WWW_AUTHENTICATE, challenge.clone());
        }
        answer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_sent_elsewhere_is_told_where() {
        let place = "https://a.example/caf\u{e9}?x=1";
        let answer = Refusal::Elsewhere(StatusCode::FOUND, place.to_owned()).answer();
        assert_eq!((answer.status().as_u16(), answer.headers()[LOCATION].as_bytes()), (302, place.as_bytes()));
    }
}
