//! Decides whether an nginx configuration snippet can be ignored without exposing anything. Every directive must be on
//! an allowlist, because there are too many ways to hide a path for a denylist.

/// Directives that neither reject nor reroute a request. A name that ends with `*` is a prefix.
const HARMLESS: [&str; 39] = [
    "access_log",
    "add_header",
    "add_trailer",
    "brotli*",
    "charset*",
    "chunked_transfer_encoding",
    "client_body_buffer_size",
    "client_body_timeout",
    "client_header_*",
    "client_max_body_size",
    "error_log",
    "etag",
    "expires",
    "grpc_read_timeout",
    "grpc_send_timeout",
    "gzip*",
    "http2_*",
    "keepalive_*",
    "large_client_header_buffers",
    "log_not_found",
    "more_clear_headers",
    "more_set_headers",
    "opentracing*",
    "proxy_buffer*",
    "proxy_busy_buffers_size",
    "proxy_cache*",
    "proxy_connect_timeout",
    "proxy_hide_header",
    "proxy_http_version",
    "proxy_max_temp_file_size",
    "proxy_next_upstream*",
    "proxy_read_timeout",
    "proxy_redirect",
    "proxy_request_buffering",
    "proxy_send_timeout",
    "send_timeout",
    "server_tokens",
    "sub_filter*",
    "underscores_in_headers",
];
/// Request headers that a snippet may set. Setting any other one may be meant to overwrite an identity that the client claims.
const HARMLESS_HEADERS: [&str; 8] = [
    "accept-encoding",
    "connection",
    "host",
    "l5d-dst-override",
    "upgrade",
    "x-forwarded-*",
    "x-real-ip",
    "x-request-id",
];

/// Returns the first directive that is not known to be harmless, or a description of the syntax error.
pub(super) fn first_unknown(snippet: &str) -> Option<String> {
    let Some(directives) = directives(snippet) else { return Some("an unterminated string".to_owned()) };
    directives.into_iter().find(|words| !is_harmless(words))?.into_iter().next()
}

fn is_harmless(words: &[String]) -> bool {
    match words {
        [] => true,
        // The directives in its body are checked separately.
        [name, ..] if name == "if" => true,
        // ingress-nginx selects the backend through variables with these names.
        [name, variable, ..] if name == "set" => !is_listed(&["$proxy_*", "$service_*", "$auth*"], variable),
        [name, header, ..] if name == "proxy_set_header" || name == "grpc_set_header" => {
            is_listed(&HARMLESS_HEADERS, &header.to_ascii_lowercase())
        }
        [name, ..] => is_listed(&HARMLESS, name),
    }
}

fn is_listed(list: &[&str], name: &str) -> bool {
    list.iter().any(|entry| entry.strip_suffix('*').map_or(*entry == name, |prefix| name.starts_with(prefix)))
}

/// Splits a snippet into the words of each directive as nginx does, including directives inside blocks.
fn directives(snippet: &str) -> Option<Vec<Vec<String>>> {
    let (mut parsed, mut words, mut rest) = (Vec::new(), Vec::new(), snippet.trim_start());
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '#' => rest.find('\n').unwrap_or(rest.len()),
            ';' | '{' | '}' => {
                parsed.push(std::mem::take(&mut words));
                1
            }
            '"' | '\'' => {
                let end = word_end(&rest[1..], |_, next| next == first)?;
                words.push(rest[1..=end].to_owned());
                end + 2
            }
            _ => {
                let ends = |last, next: char| next.is_whitespace() || next == ';' || (next == '{' && last != '$');
                let end = word_end(rest, ends).unwrap_or(rest.len());
                words.push(rest[..end].to_owned());
                end
            }
        };
        rest = rest[length..].trim_start();
    }
    parsed.push(words);
    Some(parsed)
}

/// The offset of the first unescaped character for which `ends(previous, character)` holds.
fn word_end(text: &str, ends: impl Fn(char, char) -> bool) -> Option<usize> {
    let (mut last, mut is_escaped) = (' ', false);
    for (offset, next) in text.char_indices() {
        if !is_escaped && ends(last, next) {
            return Some(offset);
        }
        (last, is_escaped) = (next, !is_escaped && next == '\\');
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snippets_of_known_directives_are_harmless() {
        for snippet in [
            "",
            "add_header X-Frame-Options deny;",
            "more_set_headers \"Content-Security-Policy: a; return 403; }\"; # deny all;\nexpires 1d;",
            "if ($uri ~* \\.js$) { add_header Cache-Control '${x} \\' é'; }",
            "proxy_set_header Upgrade $http_upgrade; proxy_set_header X-Forwarded-Prefix /a; add_header X '';",
        ] {
            assert_eq!(first_unknown(snippet), None, "{snippet}");
        }
    }

    #[test]
    fn any_other_directive_is_reported() {
        for (snippet, expected) in [
            ("location /private { }", "location"),
            ("if ($uri ~ ^/private){return  403;}", "return"),
            ("expires 1d;\tinternal", "internal"),
            ("add_header X a#b; \"deny\" all;", "deny"),
            ("add_header X a\"; deny all; add_header Y \"b\";", "deny"),
            ("rewrite ^/admin /;", "rewrite"),
            ("proxy_set_header Remote-User \"\";", "proxy_set_header"),
            ("set $proxy_upstream_name other;", "set"),
            ("add_header X \"a; deny all;", "an unterminated string"),
        ] {
            assert_eq!(first_unknown(snippet).as_deref(), Some(expected), "{snippet}");
        }
    }
}
