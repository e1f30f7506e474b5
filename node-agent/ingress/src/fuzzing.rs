//! Entry points for the targets in `fuzz/` to the private decoders of this crate. Not a stable interface.

use std::io;

use tokio::io::{AsyncRead, AsyncWrite};

use crate::proxy::frontend::hello::Hello;

/// Reads a TLS ClientHello. Returns its server name, and the bytes that TLS passthrough would replay to a pod.
pub async fn client_hello(client: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<(String, Vec<u8>)> {
    let hello = Hello::read(client).await?;
    Ok((hello.host(), hello.into_passthrough().1))
}
