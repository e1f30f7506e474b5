//! The subset of the etcd v3 protocol that the benchmarks use, written by hand from its field numbers.
//!
//! The store member and the load generator share these messages, so both stores receive the same bytes.

pub(crate) mod frames;
mod kv;
mod watch;

pub use frames::FrameError;
pub use kv::{
    HashRequest, HashResponse, KeyValue, PutRequest, PutResponse, RangeRequest, RangeResponse, ResponseHeader,
    StatusRequest, StatusResponse,
};
pub use watch::{Event, EventKind, WatchCommand, WatchCreate, WatchRequest, WatchResponse};

/// The end of the range of all keys that start with `prefix`; a lone zero byte means "to the last key".
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let last_incrementable = prefix.iter().rposition(|byte| *byte < u8::MAX);
    match last_incrementable {
        Some(last) => {
            let mut end = prefix[..=last].to_vec();
            end[last] += 1;
            end
        }
        None => vec![0],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_end_increments_the_last_byte_below_255() {
        assert_eq!(prefix_end(b"/a/"), b"/a0");
        assert_eq!(prefix_end(&[7, 255]), [8]);
        assert_eq!(prefix_end(&[255]), [0]);
    }
}
