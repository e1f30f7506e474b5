//! The subset of SPDY/3.1 that Kubernetes clients use: client-initiated streams, without flow control.
//!
//! kubectl uses it for exec up to 1.29 and for port-forward up to 1.30; from 1.31 it forwards ports with the same
//! frames inside a WebSocket. The implementation follows the protocol draft (draft-mbelshe-httpbis-spdy-00, and its
//! version 3.1).
//!
//! ```text
//! connection ─► frame (pure) ─► session ─► Stream { headers, input, output } ─► exec, port-forward
//!                               headers (zlib with the draft's dictionary)
//! ```

mod dictionary;
mod frame;
#[cfg(feature = "fuzzing")]
pub(crate) mod fuzzing;
mod headers;
mod session;

pub(super) use session::{Output, Stream, StreamInput, run};
