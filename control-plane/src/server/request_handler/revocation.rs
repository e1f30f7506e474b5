//! Ends the bodies of a request and its response when the caller's access is revoked.

use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::{Body, Bytes};
use futures::FutureExt;
use futures::future::BoxFuture;
use http::HeaderMap;
use http_body::{Body as HttpBody, Frame, SizeHint};
use xebec_apiserver::request::RevocableAccess;

pub(super) const ACCESS_ENDED: &str = "your access is revoked or has expired, or this master cannot confirm it";

/// How a body reports that the access has ended.
#[derive(Clone, Copy)]
pub(super) enum Ending {
    Error,
    /// `Unavailable`, so that the client reconnects and learns the reason.
    GrpcStatus,
}

pub(super) fn guard(body: Body, access: RevocableAccess, ending: Ending) -> Body {
    Body::new(RevocableBody { inner: Some(body), access_ended: access.ended().boxed(), ending })
}

struct RevocableBody {
    /// `None` once the access has ended.
    inner: Option<Body>,
    access_ended: BoxFuture<'static, ()>,
    ending: Ending,
}

impl HttpBody for RevocableBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let this = self.get_mut();
        let Some(inner) = &mut this.inner else { return Poll::Ready(None) };
        if this.access_ended.poll_unpin(cx).is_pending() {
            return Pin::new(inner).poll_frame(cx);
        }
        this.inner = None;
        Poll::Ready(Some(match this.ending {
            Ending::Error => Err(axum::Error::new(ACCESS_ENDED)),
            Ending::GrpcStatus => {
                let mut trailers = HeaderMap::new();
                let added = tonic::Status::unavailable(ACCESS_ENDED).add_header(&mut trailers);
                added.map(|()| Frame::trailers(trailers)).map_err(axum::Error::new)
            }
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.inner.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.as_ref().map_or_else(SizeHint::default, Body::size_hint)
    }
}
