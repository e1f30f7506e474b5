//! All output of the CLI: results on standard output, messages on standard error.

mod columns;
mod escape;
mod formatted;
mod kyaml;
mod objects;
mod screen;
mod table;
mod yaml;

pub(crate) use columns::{columns, label};
pub(crate) use escape::escape;
pub(crate) use formatted::formatted;
pub(crate) use objects::{document, hide_managed_fields, name, qualified_name, qualified_name_of};
pub(crate) use screen::Screen;
pub(crate) use table::{ColumnOptions, Table};

use std::io::Write;

use anyhow::Context;

/// Writes `text` to standard output.
pub(crate) fn out(text: &str) -> anyhow::Result<()> {
    raw(text.as_bytes())
}

/// Writes `text` and a newline to standard output.
pub(crate) fn line(text: &str) -> anyhow::Result<()> {
    out(&format!("{text}\n"))
}

/// Writes bytes unchanged, such as container output.
pub(crate) fn raw(bytes: &[u8]) -> anyhow::Result<()> {
    let mut output = std::io::stdout().lock();
    output.write_all(bytes)?;
    output.flush()?;
    Ok(())
}

/// Writes a message to standard error. Errors are ignored, so that a daemon survives the exit of its log reader.
pub(crate) fn note(text: &str) {
    let written = writeln!(std::io::stderr(), "{text}");
    written.unwrap_or_default();
}

/// Prompts for confirmation. Only "y" or "yes" counts as consent.
pub(crate) fn confirm(question: &str) -> anyhow::Result<bool> {
    let mut output = std::io::stderr();
    output.write_all(question.as_bytes()).and_then(|()| output.flush()).context("write the prompt")?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer).context("read the answer")?;
    Ok(["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str()))
}

/// Whether the reader of our output has exited, which is not a failure.
pub(crate) fn is_closed_pipe(error: &anyhow::Error) -> bool {
    // Do not search the causes: a connection that breaks during a request is a broken pipe too.
    error.downcast_ref::<std::io::Error>().is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broken_api_connection_is_not_a_closed_output_pipe() {
        let broken = || std::io::Error::from(std::io::ErrorKind::BrokenPipe);
        assert!(is_closed_pipe(&anyhow::Error::new(broken()).context("print the output")));
        let request = anyhow::Error::new(tonic::Status::from_error(Box::new(broken())));
        assert!(request.chain().any(|cause| cause.is::<std::io::Error>()), "the I/O error is among the causes");
        assert!(!is_closed_pipe(&request));
    }
}
