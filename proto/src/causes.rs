//! Helpers for an error's chain of sources.

use std::error::Error;

/// Iterates over the sources of `error`, the direct source first.
pub fn causes(error: &dyn Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(error.source(), |cause| (**cause).source())
}

/// Formats an error and its sources as `error: cause: root cause`, for logs and messages. A cause that the text already
/// ends with is not repeated.
pub fn chain(error: &dyn Error) -> String {
    causes(error).fold(error.to_string(), |text, cause| {
        let cause = cause.to_string();
        if text.ends_with(&cause) { text } else { format!("{text}: {cause}") }
    })
}

/// Returns the text of the root cause, or of the error itself if it has no source.
pub fn root(error: &dyn Error) -> String {
    causes(error).last().map_or_else(|| error.to_string(), ToString::to_string)
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("cannot read a")]
    struct ReadError(#[source] io::Error);

    #[derive(Debug, thiserror::Error)]
    #[error("cannot read a: {0}")]
    struct ReadErrorWithCause(#[source] io::Error);

    #[test]
    fn chain_does_not_repeat_a_cause() {
        assert_eq!(chain(&ReadErrorWithCause(io::Error::other("the disk is gone"))), "cannot read a: the disk is gone");
    }

    #[test]
    fn chain_and_root_include_the_cause() {
        let error = ReadError(io::Error::other("the disk is gone"));
        assert_eq!(
            (chain(&error).as_str(), root(&error).as_str()),
            ("cannot read a: the disk is gone", "the disk is gone")
        );
        assert_eq!((chain(&error.0).as_str(), root(&error.0).as_str()), ("the disk is gone", "the disk is gone"));
    }
}
