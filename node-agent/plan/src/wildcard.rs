//! Glob patterns in which `*` matches any sequence of characters.

/// Whether `text` matches `pattern`.
pub fn matches(pattern: &str, text: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(mut rest) = text.strip_prefix(parts.next().unwrap_or_default()) else { return false };
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    for part in parts {
        let Some(index) = rest.find(part) else { return false };
        rest = &rest[index + part.len()..];
    }
    rest.ends_with(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn star_matches_any_characters() {
        assert!(matches("a*c*e", "abcde") && matches("*", "") && !matches("a*a", "a") && !matches("a*b*c", "acb"));
        assert!(matches("a", "a") && !matches("a", "ab") && matches("io.katacontainers.*", "io.katacontainers.x"));
    }
}
