//! The HTTP/1 stream in which the ingress proxy looks for request lines.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use xebec_ingress::fuzzing::request_stream;

/// The start of a stream, so that the input is read as a request line, as headers or as chunks.
const STARTS: [&str; 3] =
    ["", "POST / HTTP/1.1\r\nContent-Length:", "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"];

fuzz_target!(|bytes: &[u8]| {
    let Some((size, rest)) = bytes.split_first() else { return };
    for start in STARTS {
        let input = [start.as_bytes(), rest, b" HTTP/1.1\r\n"].concat();
        let whole = request_stream(std::iter::once(input.as_slice()));
        assert_eq!(request_stream(input.chunks(usize::from(*size) + 1)), whole);
        if input.iter().all(|byte| byte.is_ascii() && !b"\"<>`".contains(byte)) {
            assert_eq!(whole, input);
        }
    }
});
