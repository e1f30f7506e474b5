//! The TLS ClientHello that the Ingress and Gateway proxy parses.
#![cfg_attr(not(test), no_main)]

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use libfuzzer_sys::fuzz_target;
use tokio::io::{AsyncRead, ReadBuf, join, sink};
use xebec_ingress::fuzzing::client_hello;

/// A reader that yields `size` bytes at a time.
struct ChunkedReader<'a> {
    rest: &'a [u8],
    size: usize,
}

impl AsyncRead for ChunkedReader<'_> {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let count = self.size.min(self.rest.len()).min(buf.remaining());
        let (chunk, rest) = self.rest.split_at(count);
        buf.put_slice(chunk);
        self.rest = rest;
        Poll::Ready(Ok(()))
    }
}

/// Returns the requested host (SNI) and the bytes that were read to find it.
fn read(bytes: &[u8], size: usize) -> Option<(String, Vec<u8>)> {
    let reading = pin!(client_hello(join(ChunkedReader { rest: bytes, size }, sink())));
    let Poll::Ready(read) = reading.poll(&mut Context::from_waker(Waker::noop())) else {
        panic!("the in-memory reader never blocks");
    };
    read.ok()
}

fuzz_target!(|bytes: &[u8]| {
    let Some((size, rest)) = bytes.split_first() else { return };
    let Some((host, consumed)) = read(rest, usize::from(*size) + 1) else { return };
    assert!(rest.starts_with(&consumed), "the bytes forwarded to the pod are those that the client sent");
    if let Some((reparsed, _)) = read(&consumed, consumed.len()) {
        assert_eq!(reparsed, host);
    }
});
