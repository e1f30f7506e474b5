//! Condenses object store errors to one line.

use std::error::Error;
use std::fmt;

use xebec_proto::causes::root;

/// Maximum length of a summary in characters. Longer responses add no information.
const MAX_SUMMARY_CHARS: usize = 300;

/// The store's error response, or the cause of a connection failure. The text is stable across attempts: it omits the
/// durations and request ids of the underlying error.
#[derive(Debug)]
pub struct S3Error(Box<object_store::Error>);

impl From<object_store::Error> for S3Error {
    fn from(error: object_store::Error) -> S3Error {
        S3Error(Box::new(error))
    }
}

impl fmt::Display for S3Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&summarize(&root(&self.0)))
    }
}

// No `source`: the cause is already part of the text.
impl Error for S3Error {}

/// Summarizes a status line and an XML error document, such as `403 Forbidden: AccessDenied: Access Denied`.
fn summarize(message: &str) -> String {
    let message = message.trim_start_matches("Server returned non-2xx status code: ");
    let (head, document) = message.split_once('<').unwrap_or((message, ""));
    let field = |name: &str| {
        let (_, rest) = document.split_once(&format!("<{name}>"))?;
        rest.split_once('<').map(|(text, _)| text.trim())
    };
    let head = head.lines().next().unwrap_or_default().trim_end_matches([':', ' ']);
    let parts = [Some(head), field("Code"), field("Message")].into_iter().flatten();
    parts.collect::<Vec<_>>().join(": ").chars().take(MAX_SUMMARY_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_response_is_summarized_in_one_line() {
        let response = "Server returned non-2xx status code: 403 Forbidden: <?xml version=\"1.0\"?>\n<Error><Code>AccessDenied</Code>\
                      <Message>Access Denied</Message><RequestId>17</RequestId></Error>";
        assert_eq!(summarize(response), "403 Forbidden: AccessDenied: Access Denied");
        assert_eq!(
            summarize("Server returned non-2xx status code: 500 Internal Server Error: "),
            "500 Internal Server Error"
        );
        assert_eq!(
            summarize("Server returned non-2xx status code: 502 Bad Gateway: <html>no</html>"),
            "502 Bad Gateway"
        );
        assert_eq!(summarize("Connection refused (os error 111)"), "Connection refused (os error 111)");
    }
}
