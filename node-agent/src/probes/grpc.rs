//! gRPC probes, which query the server's standard health service.

use k8s_openapi::api::core::v1::GRPCAction;
use tonic::transport::Endpoint;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use super::{ProbeError, authority};

pub(super) async fn check(host: &str, action: &GRPCAction) -> Result<(), ProbeError> {
    let address = authority(host, action.port);
    let failed =
        |source: Box<dyn std::error::Error + Send + Sync>| ProbeError::Grpc { address: address.clone(), source };
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|error| failed(error.into()))?;
    let channel = endpoint.connect().await.map_err(|error| failed(error.into()))?;
    let request = HealthCheckRequest { service: action.service.clone().unwrap_or_default() };
    let response = HealthClient::new(channel).check(request).await.map_err(|error| failed(error.into()))?;
    match response.into_inner().status() {
        ServingStatus::Serving => Ok(()),
        other => Err(ProbeError::Unhealthy(other.as_str_name())),
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;
    use tokio_stream::wrappers::TcpListenerStream;

    use super::*;

    #[tokio::test]
    async fn only_a_serving_service_is_healthy() {
        let (reporter, service) = tonic_health::server::health_reporter();
        reporter.set_service_status("shop", tonic_health::ServingStatus::NotServing).await;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = i32::from(listener.local_addr().unwrap().port());
        let server = tonic::transport::Server::builder().add_service(service);
        let server = tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        let probe = async |service: Option<&str>| {
            let action = GRPCAction { port, service: service.map(str::to_owned) };
            check("127.0.0.1", &action).await.map_err(|error| error.to_string())
        };
        assert_eq!(probe(None).await, Ok(()));
        assert_eq!(probe(Some("shop")).await, Err("service unhealthy (responded with NOT_SERVING)".to_owned()));
        assert!(probe(Some("unknown")).await.is_err());
        server.abort();
    }
}
