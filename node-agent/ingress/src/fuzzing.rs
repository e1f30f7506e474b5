//! Entry points for the targets in `fuzz/` to the private decoders of this crate. Not a stable interface.

use std::io;

use tokio::io::{AsyncRead, AsyncWrite};

use crate::proxy::frontend::hello::Hello;
use crate::proxy::raw_target::scanner::Scanner;

/// Reads a TLS ClientHello. Returns its server name, and the bytes that TLS passthrough would replay to a pod.
pub async fn client_hello(client: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<(String, Vec<u8>)> {
    let hello = Hello::read(client).await?;
    Ok((hello.host(), hello.into_passthrough().1))
}

/// Returns what hyper reads of an HTTP/1 stream that arrives in these parts.
pub fn request_stream<'a>(parts: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut scanner = Scanner::default();
    let mut output = Vec::new();
    for part in parts {
        scanner.scan(part, &mut output);
    }
    output
}
