//! Prints the warnings that the server sends with its responses, each at most once per command.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use tonic::metadata::MetadataMap;
use xebec_proto::warnings as sent;

use crate::print;

/// Number of warnings that this command has printed, across all connections.
static WARNINGS: AtomicUsize = AtomicUsize::new(0);

/// Returns the number of server warnings printed so far.
pub(crate) fn warnings() -> usize {
    WARNINGS.load(Ordering::Relaxed)
}

/// The messages printed so far, shared between clones.
#[derive(Clone, Default)]
pub(super) struct Notices {
    printed: Arc<Mutex<BTreeSet<String>>>,
    is_silent: bool,
}

impl Notices {
    /// Prints nothing, for a process whose output is a log.
    pub(super) fn silent() -> Notices {
        Notices { is_silent: true, ..Notices::default() }
    }

    /// Prints the warnings of a response that have not been printed yet.
    pub(super) fn print_warnings(&self, metadata: &MetadataMap) {
        for notice in self.filter_new(sent::from_metadata(metadata)) {
            WARNINGS.fetch_add(1, Ordering::Relaxed);
            print::note(&format!("Warning: {}", print::escape(&notice)));
        }
    }

    /// Prints why a request is being retried.
    pub(super) fn print_retry_reason(&self, reason: &str) {
        for reason in self.filter_new(vec![reason.to_owned()]) {
            print::note(&format!("{}; retrying until --request-timeout expires", print::escape(&reason)));
        }
    }

    fn filter_new(&self, notices: Vec<String>) -> Vec<String> {
        let mut printed = self.printed.lock().unwrap_or_else(PoisonError::into_inner);
        notices.into_iter().filter(|notice| !self.is_silent && printed.insert(notice.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn strings(words: &[&str]) -> Vec<String> {
        words.iter().map(|word| (*word).to_owned()).collect()
    }

    #[test]
    fn repeated_warning_is_printed_once() {
        let notices = Notices::default();
        assert_eq!(notices.filter_new(strings(&["a", "b"])), ["a", "b"]);
        assert_eq!(notices.clone().filter_new(strings(&["b", "c"])), ["c"]);
    }
}
