//! Decodes text files: UTF-8, or UTF-16 with a byte order mark, which is what `>` writes in older versions of
//! PowerShell.

/// The error for any other encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the file is neither UTF-8 nor UTF-16 with a byte order mark: save it as UTF-8")]
pub struct UnknownEncoding;

/// Decodes text and strips its byte order mark.
pub fn decode(bytes: Vec<u8>) -> Result<String, UnknownEncoding> {
    match bytes.as_slice() {
        [0xff, 0xfe, rest @ ..] => utf_16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf_16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] => String::from_utf8(rest.to_vec()).ok(),
        _ => String::from_utf8(bytes).ok(),
    }
    .ok_or(UnknownEncoding)
}

fn utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Option<String> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let units: Vec<u16> = pairs.iter().map(|pair| unit(*pair)).collect();
    rest.is_empty().then(|| String::from_utf16(&units).ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(bytes: &[u8], expected: Option<&str>) {
        assert_eq!(decode(bytes.to_vec()).ok().as_deref(), expected, "{bytes:x?}");
    }

    #[test]
    fn decodes_every_byte_order_mark() {
        check("Größe".as_bytes(), Some("Größe"));
        check(b"\xef\xbb\xbfa: b", Some("a: b"));
        check(b"\xff\xfea\0\xdf\0", Some("aß"));
        check(b"\xfe\xff\0a\0\xdf", Some("aß"));
        check(b"", Some(""));
    }

    #[test]
    fn other_encodings_are_rejected() {
        check(b"Gr\xfc\xdfe", None);
        check(b"\xff\xfea", None);
    }
}
