//! The target of a request, and the context in which it runs.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use xebec_kinds::Kind;
use xebec_model::Subresource;

use super::{Annotations, StalledWrites, User, Warnings};

/// Timeout of the masters' own writes.
const INTERNAL_WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum duration of a client's write, including all webhooks. Together with the wait in a priority level's queue it
/// fits into [`RequestClass::timeout`](super::RequestClass::timeout).
pub const MAX_WRITE_DURATION: Duration = Duration::from_secs(60);

/// The caller and deadline of a request.
#[derive(Clone, Debug)]
pub struct RequestContext {
    /// The authenticated caller.
    pub user: Arc<User>,
    /// When the caller stops waiting. The registry extends it by the timeouts of the webhooks that a write may call.
    pub deadline: Instant,
    /// Warnings to return with the response.
    pub warnings: Warnings,
    /// Annotations for the request's audit event.
    pub annotations: Annotations,
    /// Where the write is counted while it waits for a webhook.
    pub(crate) stalled: StalledWrites,
    /// The caller who acts as `user`.
    pub(crate) impersonator: Option<Arc<User>>,
    /// No extension moves the deadline beyond this.
    limit: Option<Instant>,
}

impl RequestContext {
    pub fn new(user: Arc<User>, deadline: Instant) -> RequestContext {
        let (warnings, annotations, stalled) = Default::default();
        RequestContext { user, deadline, warnings, annotations, stalled, impersonator: None, limit: None }
    }

    /// Sets a limit beyond which webhooks cannot extend the deadline.
    pub fn limited_to(self, limit: Instant) -> RequestContext {
        RequestContext { limit: Some(limit), ..self }
    }

    /// Extends the deadline. The result cannot be extended again by a nested write.
    pub(crate) fn extended_by(&self, time: Duration) -> RequestContext {
        let extended = self.deadline + time;
        let deadline = self.limit.map_or(extended, |limit| limit.min(extended));
        RequestContext { deadline, limit: Some(deadline), ..self.clone() }
    }

    /// Counts the write in `stalled` while it waits for a webhook.
    pub fn with_stall_counter(self, stalled: &StalledWrites) -> RequestContext {
        RequestContext { stalled: stalled.clone(), ..self }
    }

    /// Returns the context for a write by the masters themselves.
    pub fn internal() -> RequestContext {
        RequestContext::new(Arc::new(User::api_server()), Instant::now() + INTERNAL_WRITE_TIMEOUT)
    }

    /// Sets the caller who acts as the user, for the history.
    #[must_use]
    pub fn impersonated_by(self, impersonator: Option<Arc<User>>) -> RequestContext {
        RequestContext { impersonator, ..self }
    }

    /// Uses the annotations that the audit layer attached to the request, if any.
    #[must_use]
    pub fn with_annotations(self, annotations: Option<&Annotations>) -> RequestContext {
        RequestContext { annotations: annotations.cloned().unwrap_or_default(), ..self }
    }
}

/// One object, or a subresource of it.
#[derive(Clone, Debug)]
pub struct Target {
    pub kind: &'static Kind,
    /// `None` for cluster-scoped kinds.
    pub namespace: Option<String>,
    /// May be empty in a create, when the body names the object.
    pub name: String,
    /// `None` for the object itself.
    pub subresource: Option<Subresource>,
}

impl Target {
    pub fn new(kind: &'static Kind, namespace: Option<&str>, name: &str) -> Target {
        Target { kind, namespace: namespace.map(str::to_owned), name: name.to_owned(), subresource: None }
    }

    /// A subresource of the object.
    pub fn subresource(self, subresource: Subresource) -> Target {
        Target { subresource: Some(subresource), ..self }
    }
}

/// All objects of a kind, or those of one namespace.
#[derive(Clone, Debug)]
pub struct Scope {
    pub kind: &'static Kind,
    /// `None` for all namespaces or a cluster-scoped kind.
    pub namespace: Option<String>,
}

impl Scope {
    /// All objects of `kind`.
    pub fn all(kind: &'static Kind) -> Scope {
        Scope { kind, namespace: None }
    }

    /// The objects of `kind` in `namespace`.
    pub fn namespace(kind: &'static Kind, namespace: &str) -> Scope {
        Scope { kind, namespace: Some(namespace.to_owned()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_is_extended_once_and_not_beyond_the_callers_limit() {
        let (now, seconds) = (Instant::now(), Duration::from_secs);
        let cx = RequestContext::new(Arc::new(User::scheduler()), now + seconds(5));
        assert_eq!(cx.extended_by(seconds(30)).extended_by(seconds(30)).deadline, now + seconds(35));
        assert_eq!(cx.limited_to(now + seconds(8)).extended_by(seconds(30)).deadline, now + seconds(8));
    }
}
