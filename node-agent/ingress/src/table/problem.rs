//! Configuration problems of an Ingress, a Gateway or the proxy's settings, to be reported as events.

use super::route::Owner;
use super::routes::Ingress;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    /// The affected object.
    pub owner: Owner,
    /// The UID of the affected object.
    pub uid: String,
    /// The event reason.
    pub reason: &'static str,
    /// The event message.
    pub message: String,
}

impl Problem {
    pub(super) fn new(ingress: &Ingress, reason: &'static str, message: impl Into<String>) -> Problem {
        Problem { owner: Owner::ingress(&ingress.name), uid: ingress.uid.clone(), reason, message: message.into() }
    }

    /// Returns a copy with another message.
    pub(super) fn with_message(&self, message: String) -> Problem {
        Problem { message, ..self.clone() }
    }
}
