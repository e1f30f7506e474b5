//! A list-and-watch loop that survives lost connections and master failures.
//!
//! A watch resumes from the last revision. If that is impossible, all objects are listed again, and those missing from
//! the list are reported as deleted. Secrets are watched by name: the proxy may read the Secrets that Ingresses and
//! Gateways reference, but may not list others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::Deserialize;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Streaming};
use xebec_gateway::hosts;
use xebec_model::certificates::acme;
use xebec_model::settings::{network_settings, security_settings};
use xebec_proto::v1::watch_event::Type;
use xebec_proto::v1::{Representation, Target, WatchEvent, WatchRequest};

use super::client::{ApiError, ApiSession};
use super::sessions::SessionPool;
use crate::table::{Name, WatchedKind};

/// Server-side timeout of a watch; the next watch picks up a newer connection.
const WATCH_TIMEOUT_SECONDS: u32 = 120;
/// The masters send something at least every 75 seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(150);
/// Timeout for establishing a watch.
const WATCH_START_TIMEOUT: Duration = Duration::from_secs(30);
/// Bounds of the retry backoff.
const MIN_BACKOFF: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(8);

/// The objects that one watcher observes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WatchTarget {
    /// Every object of a kind.
    All(WatchedKind),
    /// One Secret.
    Secret(Name),
    /// The CRD of a kind that every Gateway API release has, to detect whether the Gateway API is installed.
    Gateways,
    /// The ConfigMap with the responses to pending ACME challenges.
    AcmeChallenges,
    /// The ConfigMap that configures the load balancers in front of the proxy.
    Settings,
    /// The ConfigMap that configures which security protections are enforced.
    Security,
    /// The ConfigMap that records the owner of each host.
    Hosts,
}

impl WatchTarget {
    /// Returns the routing table input that these objects provide.
    pub(super) fn source(&self) -> Option<WatchedKind> {
        match self {
            WatchTarget::All(source) => Some(*source),
            WatchTarget::Secret(_) => Some(WatchedKind::Secret),
            WatchTarget::AcmeChallenges => Some(WatchedKind::Answers),
            WatchTarget::Settings => Some(WatchedKind::Settings),
            WatchTarget::Security => Some(WatchedKind::Security),
            WatchTarget::Hosts => Some(WatchedKind::Hosts),
            WatchTarget::Gateways => None,
        }
    }

    /// Returns the API group, versions and resource name.
    fn resource(&self) -> (&'static str, &'static [&'static str], &'static str) {
        match self.source() {
            Some(source) => {
                let (group, plural) = source.resource();
                (group, source.versions(), plural)
            }
            None => ("apiextensions.k8s.io", &["v1"], "customresourcedefinitions"),
        }
    }

    /// Returns the name of the watched object, or an empty name for all objects.
    fn object(&self) -> Name {
        match self {
            WatchTarget::All(_) => Name::default(),
            WatchTarget::Secret(name) => name.clone(),
            WatchTarget::Gateways => Name::new("", "gatewayclasses.gateway.networking.k8s.io"),
            WatchTarget::AcmeChallenges => Name::new(acme::NAMESPACE, acme::CHALLENGES_CONFIG_MAP),
            WatchTarget::Settings => Name::new(network_settings::NAMESPACE, network_settings::NAME),
            WatchTarget::Security => Name::new(security_settings::NAMESPACE, security_settings::NAME),
            WatchTarget::Hosts => Name::new(hosts::NAMESPACE, hosts::OWNERS_CONFIG_MAP),
        }
    }

    /// Whether `error` means that the target should be treated as having no objects. An unreadable Secret counts as
    /// missing.
    fn treats_as_empty(&self, error: &ApiError) -> bool {
        match self {
            WatchTarget::Secret(_) => true,
            WatchTarget::All(source) if !WatchedKind::GATEWAYS.contains(source) => false,
            _ => error.has_code(Code::NotFound) || error.has_code(Code::PermissionDenied),
        }
    }
}

/// An update from a watcher.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum WatchUpdate {
    /// An object was added or modified.
    Upserted(Name, Bytes),
    /// An object was deleted.
    Deleted(Name),
    /// The initial list is complete.
    Synced,
    /// All changes up to this revision have been delivered. Sent only for EndpointSlices.
    Progress(u64),
}

/// Watches one target.
pub(super) struct Watcher {
    pub(super) subject: WatchTarget,
    /// Index among all watchers; determines which connection it shares.
    pub(super) number: usize,
    pub(super) sessions: Arc<SessionPool>,
    pub(super) updates: mpsc::Sender<(WatchTarget, WatchUpdate)>,
}

impl Watcher {
    pub(super) async fn run(self) {
        let (mut state, mut pause) = (WatchState::default(), Duration::ZERO);
        loop {
            let started = Instant::now();
            pause = match self.watch(&mut state).await {
                Ok(()) if started.elapsed() > MIN_BACKOFF => Duration::ZERO,
                Ok(()) => MIN_BACKOFF,
                Err(error) => {
                    self.handle_error(&error, pause).await;
                    xebec_backoff::next(MIN_BACKOFF, MAX_BACKOFF, pause)
                }
            };
            sleep(pause).await;
        }
    }

    /// Handles a failed watch. Early failures are expected: permission to read a Secret is granted shortly after it is
    /// referenced, and CRDs are created one after another.
    async fn handle_error(&self, error: &ApiError, pause: Duration) {
        let subject = &self.subject;
        if pause < MAX_BACKOFF || error.has_code(Code::NotFound) {
            tracing::debug!(?subject, error = error.message, "watch ended");
        } else {
            tracing::warn!(?subject, error = error.message, "failed to watch");
        }
        if may_be_broken(error) {
            self.sessions.discard(self.number).await;
        }
        if subject.treats_as_empty(error) {
            // The receiver is closed during shutdown.
            drop(self.updates.send((subject.clone(), WatchUpdate::Synced)).await);
        }
    }

    async fn watch(&self, state: &mut WatchState) -> Result<(), ApiError> {
        let session = self.sessions.get(self.number).await?;
        let mut events = match self.open(&*session, state.resume_revision()).await {
            Ok(events) => events,
            Err(error) => {
                // The masters' history may end before the last observed revision, so list again.
                state.revision = None;
                return Err(error);
            }
        };
        let idle = |elapsed| ApiError::other(elapsed).context("the watch received no data and timed out");
        while let Some(event) = timeout(IDLE_TIMEOUT, events.message()).await.map_err(idle)?? {
            for update in state.apply_event(event)? {
                self.updates.send((self.subject.clone(), update)).await.map_err(ApiError::other)?;
            }
            if let Some(revision) =
                state.revision.filter(|_| self.subject == WatchTarget::All(WatchedKind::EndpointSlice))
            {
                self.updates
                    .send((self.subject.clone(), WatchUpdate::Progress(revision)))
                    .await
                    .map_err(ApiError::other)?;
            }
        }
        Ok(())
    }

    /// Starts a watch in the first API version that is served.
    async fn open(&self, session: &dyn ApiSession, after: Option<u64>) -> Result<Streaming<WatchEvent>, ApiError> {
        let mut opened = Err(ApiError::new("the resource has no API version"));
        for version in self.subject.resource().1 {
            let watch = timeout(WATCH_START_TIMEOUT, session.watch(request(&self.subject, version, after)));
            opened = match watch.await {
                Ok(opened) => opened.map_err(|status| ApiError::from(status).context("start a watch")),
                Err(elapsed) => Err(ApiError::other(elapsed).context("timed out starting the watch")),
            };
            if !opened.as_ref().is_err_and(|error| error.has_code(Code::NotFound)) {
                break;
            }
        }
        opened
    }
}

/// Whether reconnecting may help. A rejection, such as a new Secret gets briefly, shows that the connection works.
fn may_be_broken(error: &ApiError) -> bool {
    !error.has_code(Code::PermissionDenied) && !error.has_code(Code::NotFound)
}

fn request(subject: &WatchTarget, version: &str, after: Option<u64>) -> WatchRequest {
    let (group, _, resource) = subject.resource();
    let named = subject.object();
    let target = Target {
        group: group.to_owned(),
        version: version.to_owned(),
        resource: resource.to_owned(),
        namespace: named.namespace,
        ..Target::default()
    };
    let by_name = Some(named.name).filter(|name| !name.is_empty()).map(|name| format!("metadata.name={name}"));
    WatchRequest {
        target: Some(target),
        field_selector: by_name.unwrap_or_default(),
        resource_version: after.map(|revision| revision.to_string()).unwrap_or_default(),
        allow_bookmarks: true,
        send_initial_events: after.is_none(),
        representation: Representation::Object.into(),
        timeout_seconds: WATCH_TIMEOUT_SECONDS,
        ..WatchRequest::default()
    }
}

/// Tracks the observed objects and revision, so that no change or deletion is missed across watches.
#[derive(Default)]
struct WatchState {
    names: BTreeSet<Name>,
    /// The objects seen so far in the current relist, if one is in progress.
    relisted: Option<BTreeSet<Name>>,
    /// The revision up to which all changes have been observed.
    revision: Option<u64>,
}

#[derive(Default, Deserialize)]
struct Object {
    metadata: Metadata,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    namespace: String,
    name: String,
    annotations: BTreeMap<String, String>,
}

impl WatchState {
    /// Returns the revision to resume from, or `None` to start a full relist.
    fn resume_revision(&mut self) -> Option<u64> {
        self.relisted = self.revision.is_none().then(BTreeSet::new);
        self.revision
    }

    fn apply_event(&mut self, event: WatchEvent) -> Result<Vec<WatchUpdate>, ApiError> {
        let kind = event.r#type();
        let object = event.object.unwrap_or_default();
        if kind == Type::Error {
            self.revision = None;
            return Err(ApiError::new(String::from_utf8_lossy(&object.json)).context("the watch ended"));
        }
        let invalid = |error| ApiError::other(error).context("the object has no metadata");
        let Metadata { namespace, name, annotations } =
            serde_json::from_slice::<Object>(&object.json).map_err(invalid)?.metadata;
        let name = Name { namespace, name };
        let updates = match kind {
            Type::Added | Type::Modified => {
                self.names.insert(name.clone());
                if let Some(relisted) = &mut self.relisted {
                    relisted.insert(name.clone());
                }
                vec![WatchUpdate::Upserted(name, object.json)]
            }
            Type::Deleted => {
                self.names.remove(&name);
                vec![WatchUpdate::Deleted(name)]
            }
            Type::Bookmark if annotations.contains_key("k8s.io/initial-events-end") => self.finish_relist(),
            Type::Bookmark | Type::Error | Type::Unspecified => Vec::new(),
        };
        // During a relist, each object carries the revision of its own last change.
        if self.relisted.is_none() {
            self.revision = self.revision.max(Some(object.revision));
        }
        Ok(updates)
    }

    fn finish_relist(&mut self) -> Vec<WatchUpdate> {
        let present = self.relisted.take().unwrap_or_default();
        let before = std::mem::replace(&mut self.names, present);
        before.difference(&self.names).cloned().map(WatchUpdate::Deleted).chain([WatchUpdate::Synced]).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn event(kind: Type, revision: u64, name: &str) -> WatchEvent {
        let end = json!({"k8s.io/initial-events-end": "true"});
        let json = match kind {
            Type::Bookmark => json!({"metadata": {"annotations": end}}),
            _ => json!({"metadata": {"name": name, "namespace": "shop"}}),
        };
        let object = xebec_proto::v1::Object { revision, json: json.to_string().into() };
        WatchEvent { r#type: kind.into(), object: Some(object) }
    }

    fn deleted(name: &str) -> WatchUpdate {
        WatchUpdate::Deleted(Name::new("shop", name))
    }

    #[test]
    fn watch_resumes_from_the_last_revision() {
        let mut state = WatchState::default();
        assert_eq!(state.resume_revision(), None);
        let updates = state.apply_event(event(Type::Added, 9, "a")).unwrap();
        assert!(matches!(&updates[..], [WatchUpdate::Upserted(name, _)] if name.name == "a"));
        assert_eq!(state.resume_revision(), None, "the initial list was incomplete");
        state.apply_event(event(Type::Added, 9, "a")).unwrap();
        assert_eq!(state.apply_event(event(Type::Bookmark, 5, "")).unwrap(), [WatchUpdate::Synced]);
        assert_eq!(state.resume_revision(), Some(5));
        assert_eq!(state.apply_event(event(Type::Deleted, 10, "a")).unwrap(), [deleted("a")]);
        assert_eq!(state.resume_revision(), Some(10));
    }

    #[test]
    fn object_missing_from_a_relist_is_reported_as_deleted() {
        let mut state = WatchState::default();
        state.resume_revision();
        for initial in [event(Type::Added, 1, "a"), event(Type::Added, 2, "b"), event(Type::Bookmark, 3, "")] {
            state.apply_event(initial).unwrap();
        }
        assert!(state.apply_event(event(Type::Error, 0, "")).is_err());
        assert_eq!(state.resume_revision(), None);
        state.apply_event(event(Type::Added, 2, "b")).unwrap();
        assert_eq!(state.apply_event(event(Type::Bookmark, 7, "")).unwrap(), [deleted("a"), WatchUpdate::Synced]);
    }

    #[test]
    fn permission_denied_does_not_force_a_reconnect() {
        let after = |code| may_be_broken(&ApiError::from(tonic::Status::new(code, "")).context("start a watch"));
        assert_eq!([Code::PermissionDenied, Code::Unauthenticated, Code::Unavailable].map(after), [false, true, true]);
    }

    #[test]
    fn missing_optional_kind_is_treated_as_empty() {
        let error = |code| ApiError::from(tonic::Status::new(code, "")).context("start a watch");
        let is_empty = |subject: WatchTarget| {
            [Code::NotFound, Code::Unavailable].map(|code| subject.treats_as_empty(&error(code)))
        };
        assert_eq!(is_empty(WatchTarget::Secret(Name::new("shop", "tls"))), [true, true]);
        assert_eq!(is_empty(WatchTarget::All(WatchedKind::Gateway)), [true, false]);
        assert_eq!(is_empty(WatchTarget::Gateways), [true, false]);
        assert_eq!(is_empty(WatchTarget::All(WatchedKind::Ingress)), [false, false]);
    }

    #[test]
    fn secret_is_watched_by_name() {
        let watch = request(&WatchTarget::Secret(Name::new("shop", "tls")), "v1", None);
        let target = watch.target.unwrap();
        assert_eq!(
            (&*target.namespace, &*target.resource, &*watch.field_selector),
            ("shop", "secrets", "metadata.name=tls")
        );
        assert!(watch.send_initial_events);
        let watch = request(&WatchTarget::All(WatchedKind::Ingress), "v1", Some(7));
        assert_eq!((&*watch.field_selector, &*watch.resource_version, watch.send_initial_events), ("", "7", false));
    }
}
