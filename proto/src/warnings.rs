//! Warnings about a successful request, sent as one response header each. The text may be non-ASCII.

use tonic::metadata::{MetadataMap, MetadataValue};

pub use crate::compat::deprecated_warnings_aliases::*;

const HEADER: &str = "warning-bin";
/// Limit for all warnings together, because peers reject larger headers.
const MAX_TOTAL_BYTES: usize = 6 * 1024;

/// Adds as many warnings as fit to the response metadata.
pub fn append(metadata: &mut MetadataMap, warnings: &[String]) {
    let mut remaining = MAX_TOTAL_BYTES;
    for warning in warnings {
        let Some(rest) = remaining.checked_sub(warning.len()) else { return };
        remaining = rest;
        metadata.append_bin(HEADER, MetadataValue::from_bytes(warning.as_bytes()));
    }
}

/// Returns the warnings in the response metadata.
pub fn from_metadata(metadata: &MetadataMap) -> Vec<String> {
    let text = |bytes: bytes::Bytes| String::from_utf8_lossy(&bytes).into_owned();
    metadata.get_all_bin(HEADER).iter().filter_map(|value| value.to_bytes().ok().map(text)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip(warnings: &[String]) -> Vec<String> {
        let mut metadata = MetadataMap::new();
        append(&mut metadata, warnings);
        from_metadata(&metadata)
    }

    #[test]
    fn warnings_round_trip_in_order() {
        let warnings = ["spec: unknown field \"größe\"".to_owned(), "two\nlines".to_owned()];
        assert_eq!(round_trip(&warnings), warnings);
        assert!(round_trip(&[]).is_empty());
    }

    #[test]
    fn warnings_over_the_size_limit_are_dropped() {
        let long = "x".repeat(MAX_TOTAL_BYTES / 2);
        assert_eq!(round_trip(&[long.clone(), long.clone(), "one more".to_owned()]), [long.clone(), long]);
    }
}
