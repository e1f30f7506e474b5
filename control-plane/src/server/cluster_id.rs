//! Adds the cluster id to responses, so that a client can distinguish the cluster from a restored copy with the same
//! certificates.

use axum::Router;
use axum::http::HeaderValue;
use axum::middleware::map_response;
use axum::response::Response;
use xebec_proto::dial::CLUSTER_ID_HEADER;

/// Wraps `router` so that its responses carry the cluster id header.
pub(super) fn with_header(router: Router, cluster_id: &str) -> Router {
    let Ok(id) = HeaderValue::from_str(cluster_id) else { return router };
    router.layer(map_response(move |mut response: Response| {
        response.headers_mut().insert(CLUSTER_ID_HEADER, id.clone());
        std::future::ready(response)
    }))
}
