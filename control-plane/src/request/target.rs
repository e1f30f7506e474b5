//! What a request is about, and on whose behalf it comes.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use xebec_api::{Kind, Subresource};

use super::{Annotations, StalledWrites, User, Warnings};

/// How long a write of the masters' own may take.
const OWN_WRITE: Duration = Duration::from_secs(5);

/// How long a client's write may take with all its webhooks. With the wait in a priority level's queue it fits into [`super::Class::patience`].
pub(crate) const LONGEST_WRITE: Duration = Duration::from_secs(60);

/// On whose behalf, and until when.
#[derive(Clone, Debug)]
pub struct RequestContext {
    /// The authenticated caller.
    pub user: Arc<User>,
    /// After this nobody waits for the answer any more. The registry adds the timeouts of the webhooks that a write may call.
    pub deadline: Instant,
    /// What the caller is told beside the answer.
    pub warnings: Warnings,
    /// What is noted on the request's record.
    pub annotations: Annotations,
    /// Where the write is counted while it waits for a webhook.
    pub(crate) stalled: StalledWrites,
    /// No extension moves the deadline beyond this.
    limit: Option<Instant>,
}

impl RequestContext {
    /// Of this caller, until then.
    pub fn new(user: Arc<User>, deadline: Instant) -> RequestContext {
        let (warnings, annotations, stalled) = Default::default();
        RequestContext { user, deadline, warnings, annotations, stalled, limit: None }
    }

    /// For a caller that waits no longer than this, whatever webhooks there are.
    pub(crate) fn limited_to(self, limit: Instant) -> RequestContext {
        RequestContext { limit: Some(limit), ..self }
    }

    /// With more time. The result cannot be extended again by a nested write.
    pub(crate) fn extended_by(&self, time: Duration) -> RequestContext {
        let wanted = self.deadline + time;
        let deadline = self.limit.map_or(wanted, |limit| limit.min(wanted));
        RequestContext { deadline, limit: Some(deadline), ..self.clone() }
    }

    /// For an author that counts its writes that wait for webhooks.
    pub(crate) fn counting(self, stalled: &StalledWrites) -> RequestContext {
        RequestContext { stalled: stalled.clone(), ..self }
    }

    /// Of the masters themselves, for a write.
    pub(crate) fn of_masters() -> RequestContext {
        RequestContext::new(Arc::new(User::api_server()), Instant::now() + OWN_WRITE)
    }

    /// With notes that whoever records the request has asked for.
    #[must_use]
    pub fn noting(self, annotations: Option<&Annotations>) -> RequestContext {
        RequestContext { annotations: annotations.cloned().unwrap_or_default(), ..self }
    }
}

/// One object, or a subresource of it.
#[derive(Clone, Debug)]
pub struct Target {
    /// Its kind.
    pub kind: &'static Kind,
    /// Absent for cluster-scoped kinds.
    pub namespace: Option<String>,
    /// May be empty in a create, when the body names the object.
    pub name: String,
    /// Absent for the object itself.
    pub subresource: Option<Subresource>,
}

impl Target {
    /// The object `name` itself.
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
    /// The kind.
    pub kind: &'static Kind,
    /// Absent: all namespaces, or a cluster-scoped kind.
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
