//! The errors of webhook calls.

use std::error::Error;

use xebec_proto::causes::chain;

/// Why a `clientConfig` cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum EndpointError {
    /// The URL or service reference is missing or malformed.
    #[error("{0}")]
    Address(&'static str),
    /// The CA bundle is invalid.
    #[error("unable to load root certificates: {0}")]
    Trust(Box<dyn Error + Send + Sync>),
}

/// Why a webhook call returned no usable response.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The deadline passed, at any stage of the call.
    #[error("context deadline exceeded")]
    TimedOut,
    /// The server is unreachable, failed TLS verification, closed the connection or does not speak HTTP.
    #[error("{}", describe_cause(.0.as_ref()))]
    Http(#[source] Box<dyn Error + Send + Sync>),
    /// The response has this unsuccessful status code.
    #[error("the server responded with the status code {0}")]
    Code(u16),
    /// The response is a redirect.
    #[error("the server responded with a redirect ({0}), which is not followed")]
    Redirect(u16),
    /// The response exceeds this many bytes.
    #[error("the response is larger than {0} bytes")]
    TooLarge(usize),
    /// The response is not JSON.
    #[error("the response cannot be decoded: {0}")]
    Malformed(String),
}

/// Formats the cause of an error, or the error itself if it has none. The HTTP client's own message only states that
/// the client failed.
fn describe_cause(error: &(dyn Error + Send + Sync + 'static)) -> String {
    chain(error.source().unwrap_or(error))
}
