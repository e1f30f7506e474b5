//! Adds the cluster id to responses, so that a client can distinguish the cluster from a restored copy with the same
//! certificates.

use axum::Router;
use axum::http::HeaderValue;
use axum::middleware::map_response;
use axum::response::Response;
use xebec_proto::dial::{CLUSTER_ID_HEADER, MASTER_HEADER};

/// Wraps `router` so that its responses carry the cluster id header.
pub(super) fn with_header(router: Router, cluster_id: &str) -> Router {
    with(router, CLUSTER_ID_HEADER, cluster_id)
}

/// Wraps `router` so that its responses name this master, for agents behind a load balancer.
pub(super) fn with_master(router: Router, api_address: &str) -> Router {
    with(router, MASTER_HEADER, api_address)
}

fn with(router: Router, header: &'static str, value: &str) -> Router {
    let Ok(value) = HeaderValue::from_str(value) else { return router };
    router.layer(map_response(move |mut response: Response| {
        response.headers_mut().insert(header, value.clone());
        std::future::ready(response)
    }))
}
