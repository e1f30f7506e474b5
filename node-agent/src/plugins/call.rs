//! gRPC calls to plugins, with timeouts.

use std::time::Duration;

use tonic::{Request, Response, Status};

/// Timeout for calls that involve no work. A plugin that does not return its info within it is retried.
pub(crate) const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(10);

/// A failed call to a plugin.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The plugin returned an error.
    #[error("rpc error: code = {:?} desc = {}", .0.code(), .0.message())]
    Refused(Box<Status>),
    /// The plugin did not respond in time.
    #[error("driver {driver} has not answered {call} in time")]
    Silent {
        /// The driver's name, or its registration socket.
        driver: String,
        /// The name of the call.
        call: &'static str,
    },
}

/// Builds a request that carries its timeout to the plugin.
pub(crate) fn timed<T>(message: T, timeout: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(timeout);
    request
}

/// Awaits a response, and names the driver in a timeout error.
pub(crate) async fn call<T>(
    driver: &str,
    name: &'static str,
    timeout: Duration,
    response: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, CallError> {
    match tokio::time::timeout(timeout, response).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(CallError::Refused(Box::new(status))),
        Err(_) => Err(CallError::Silent { driver: driver.to_owned(), call: name }),
    }
}
