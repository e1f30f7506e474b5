//! Normalizes request paths for rule matching.
//!
//! A client can spell one path in many ways: `/a/../admin`, `//admin`, `/%61dmin`. The pod may treat them all alike, so
//! a rule for `/admin` and its access restrictions must apply to all of them.

/// Decodes percent-escapes and removes dot segments and repeated slashes. Returns `None` if the path is malformed or
/// escapes the root.
pub fn normalize(path: &str) -> Option<Vec<u8>> {
    let bytes = unescaped(path.as_bytes())?;
    let rest = bytes.strip_prefix(b"/")?;
    let mut parts: Vec<&[u8]> = Vec::new();
    let mut is_dir = true;
    for part in rest.split(|byte| *byte == b'/') {
        is_dir = matches!(part, b"" | b"." | b"..");
        match part {
            b"" | b"." => {}
            b".." => {
                parts.pop()?;
            }
            name => parts.push(name),
        }
    }
    let mut normalized = Vec::with_capacity(bytes.len());
    for part in &parts {
        normalized.push(b'/');
        normalized.extend_from_slice(part);
    }
    if is_dir || normalized.is_empty() {
        normalized.push(b'/');
    }
    Some(normalized)
}

pub(super) fn unescaped(text: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.iter();
    while let Some(byte) = rest.next() {
        let byte = match byte {
            b'%' => digit(*rest.next()?)? * 16 + digit(*rest.next()?)?,
            other => *other,
        };
        if byte == 0 {
            return None;
        }
        bytes.push(byte);
    }
    Some(bytes)
}

fn digit(letter: u8) -> Option<u8> {
    char::from(letter).to_digit(16).and_then(|digit| u8::try_from(digit).ok())
}

/// Percent-encodes a path for use in a request.
pub(super) fn escaped(path: &[u8]) -> String {
    escaped_except(path, b"/-._~!$&'()*+,;=:@[]")
}

/// Percent-encodes a decoded value for use in a query, as nginx does.
pub(super) fn escaped_for_query(value: &[u8]) -> String {
    escaped_except(value, b"/-._~!$'()*,=:@[]")
}

/// Returns what follows the first `length` bytes of a normalized path, as the client spelled it in `sent`. If that
/// spelling could lead out of the prefix, returns the normalized one.
pub(super) fn suffix(sent: &str, normalized: &[u8], length: usize) -> String {
    let (prefix, rest) = normalized.split_at(length.min(normalized.len()));
    let mut sent_rest = sent;
    for _ in prefix.iter().filter(|byte| **byte == b'/') {
        sent_rest = sent_rest.trim_start_matches('/').trim_start_matches(|letter: char| letter != '/');
    }
    let decoded = unescaped(sent_rest.as_bytes()).unwrap_or_default();
    let has_parent_segment = decoded.split(|byte| *byte == b'/').any(|segment| segment == b"..");
    if !has_parent_segment && normalize(sent_rest).as_deref() == Some(rest) {
        sent_rest.to_owned()
    } else {
        escaped(rest)
    }
}

/// Percent-encodes all bytes but letters, digits and `kept`.
pub(super) fn escaped_except(path: &[u8], kept: &[u8]) -> String {
    let mut text = String::with_capacity(path.len());
    for byte in path {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' => text.push(char::from(*byte)),
            byte if kept.contains(byte) => text.push(char::from(*byte)),
            byte => text.push_str(&format!("%{byte:02X}")),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(path: &str, expected: Option<&str>) {
        assert_eq!(normalize(path).map(|path| String::from_utf8(path).unwrap()).as_deref(), expected, "{path}");
    }

    #[test]
    fn equivalent_paths_normalize_to_one_form() {
        for path in ["/admin", "//admin", "/a/../admin", "/./admin", "/%61dmin", "/a%2F..%2Fadmin", "/a/%2e%2e/admin"] {
            check(path, Some("/admin"));
        }
        for (path, expected) in
            [("/", "/"), ("//", "/"), ("/a/", "/a/"), ("/a/.", "/a/"), ("/a/b/..", "/a/"), ("/a/..", "/")]
        {
            check(path, Some(expected));
        }
        for path in ["", "a", "*", "/..", "/a/../..", "/%", "/%4", "/%zz", "/%00"] {
            check(path, None);
        }
    }

    #[test]
    fn normalized_path_is_escaped_again() {
        assert_eq!(escaped(&normalize("/a%20b/%C3%A4?").unwrap()), "/a%20b/%C3%A4%3F");
        assert_eq!(escaped(&normalize("/%ff:@").unwrap()), "/%FF:@");
    }
}
