//! Errors of both dialects. The messages of the CRD dialect appear in the API server's validation errors.

/// An error in parsing or evaluating a template or path.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    /// An unclosed `{`, `[` or quote.
    #[error("unclosed bracket or quote in {0:?}")]
    Unclosed(String),
    /// Text that is not a valid path.
    #[error("invalid JSONPath expression {0:?}")]
    Invalid(String),
    /// `{range …}` without `{end}`, or the reverse.
    #[error("each {{range}} needs a matching {{end}}")]
    Range,
    /// A missing field, when missing fields are not allowed.
    #[error("{0} is not found")]
    Missing(String),
    #[error("the path is empty")]
    Empty,
    #[error("expected '.' or '[' before \"{0}\"")]
    ExpectedSegment(String),
    #[error("empty field name")]
    EmptyFieldName,
    #[error("unterminated quote")]
    UnterminatedQuote,
    #[error("unterminated filter")]
    UnterminatedFilter,
    #[error("missing closing ]")]
    UnterminatedIndex,
    #[error("invalid array index \"{0}\"")]
    InvalidIndex(String),
    #[error("the filter \"{0}\" has neither == nor !=")]
    FilterOperator(String),
    #[error("the filter \"{0}\" does not begin with @")]
    FilterSubject(String),
    #[error("invalid filter value {0}")]
    FilterValue(String),
}

/// An array index that selects nothing, which fails a template as it does in kubectl.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IndexError {
    #[error("array index out of bounds: index {index}, length {length}")]
    OutOfBounds { index: i64, length: usize },
    #[error("cannot apply the index {0} to a value that is not an array")]
    NotAnArray(i64),
}
