//! REST and gRPC clients that send an [`ApiRequest`].

mod grpc;
mod rest;

use bytes::BytesMut;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde_json::Value;
use tonic::Streaming;
use xebec_proto::v1;

use super::request::{ApiRequest, ApiResponse};
use crate::support::TIMEOUT;

pub(crate) use grpc::Grpc;
pub(crate) use rest::{Reply, Rest};

#[derive(Clone)]
pub(crate) enum ApiClient {
    Rest(Rest),
    Grpc(Grpc),
}

impl ApiClient {
    /// Returns `None` if the protocol cannot express the request.
    pub(crate) async fn request(&self, request: &ApiRequest, namespace: &str) -> Option<ApiResponse> {
        match self {
            ApiClient::Rest(rest) => Some(rest.request(request, namespace).await),
            ApiClient::Grpc(grpc) => grpc.request(request, namespace).await,
        }
    }

    /// Watches the objects that the list request selects.
    pub(crate) async fn watch(&self, list: &ApiRequest, namespace: &str) -> Watch {
        match self {
            ApiClient::Rest(rest) => Watch::from_body(rest.watch(list, namespace).await),
            ApiClient::Grpc(grpc) => Watch(WatchStream::Messages(grpc.watch(list, namespace).await)),
        }
    }
}

/// A stream of watch events in their REST representation.
pub(crate) struct Watch(WatchStream);

enum WatchStream {
    Lines { body: Incoming, buffer: BytesMut },
    Messages(Streaming<v1::WatchEvent>),
}

impl Watch {
    pub(crate) fn from_body(body: Incoming) -> Watch {
        Watch(WatchStream::Lines { body, buffer: BytesMut::new() })
    }

    /// Returns the next event, or `None` when the watch ends.
    pub(crate) async fn next(&mut self) -> Option<Value> {
        let event = async {
            match &mut self.0 {
                WatchStream::Lines { body, buffer } => next_line(body, buffer).await,
                WatchStream::Messages(messages) => Some(grpc::event(&messages.message().await.ok()??)),
            }
        };
        tokio::time::timeout(TIMEOUT, event).await.expect("timed out waiting for a watch event")
    }
}

async fn next_line(body: &mut Incoming, buffer: &mut BytesMut) -> Option<Value> {
    loop {
        if let Some(end) = buffer.iter().position(|byte| *byte == b'\n') {
            return Some(serde_json::from_slice(&buffer.split_to(end + 1)).unwrap());
        }
        buffer.extend_from_slice(&body.frame().await?.ok()?.into_data().ok()?);
    }
}
