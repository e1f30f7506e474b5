//! Percent-encoding for URLs and header names.

/// Encodes `text` so that it is safe in any part of a URL.
pub fn encode(text: &str) -> String {
    let encode_byte = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => char::from(byte).to_string(),
        byte => format!("%{byte:02X}"),
    };
    text.bytes().map(encode_byte).collect()
}

/// Decodes sequences such as `%40` (`@`). Invalid sequences are left as they are.
pub fn decode(text: &str) -> String {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let code = part.get(..2).filter(|code| !code.starts_with('+'));
        let byte = code.and_then(|code| u8::from_str_radix(code, 16).ok());
        bytes.push(byte.unwrap_or(b'%'));
        bytes.extend_from_slice(&part.as_bytes()[if byte.is_some() { 2 } else { 0 }..]);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_and_preserves_invalid_sequences() {
        assert_eq!(encode("a=b,ä~"), "a%3Db%2C%C3%A4~");
        assert_eq!(decode("a%3Db%2c%C3%A4~"), "a=b,ä~");
        assert_eq!(decode("100%, %+1%zz%4"), "100%, %+1%zz%4");
    }
}
