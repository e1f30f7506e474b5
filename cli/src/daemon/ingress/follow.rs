//! Objects followed without end: all that there are, then each change, whatever becomes of connections and masters.
//!
//! A watch is taken up again where it ended. When that is not possible, all objects are told anew, and those that are missing then are gone.
//! A Secret is followed by its name: this program may read those that Ingresses and Gateways name, and no list of others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use bytes::Bytes;
use serde::Deserialize;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Streaming};
use xebec_api::{acme, hosts, network_settings, security_settings};
use xebec_ingress::table::{Name, Source};
use xebec_proto::v1::watch_event::Type;
use xebec_proto::v1::{Representation, Target, WatchEvent, WatchRequest};

use super::sessions::Sessions;
use crate::client::{self, Session};

/// A watch ends after this, and the next one takes a newer connection.
const LASTS_SECONDS: u32 = 120;
/// The masters say something each 75 seconds at least.
const SILENCE: Duration = Duration::from_secs(150);
/// For a watch to begin.
const PATIENCE: Duration = Duration::from_secs(30);
/// Between two tries.
const SHORTEST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(8);

/// What is followed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    /// Every object of a kind.
    All(Source),
    /// One Secret.
    Secret(Name),
    /// Whether there are kinds of the Gateway API: the definition of one that all releases have.
    Gateways,
    /// The ConfigMap with what certificate authorities wait for.
    Answers,
    /// The ConfigMap that says who is in front of the proxy.
    Settings,
    /// The ConfigMap that says which protections are enforced.
    Security,
    /// The ConfigMap with the owners of hosts.
    Hosts,
}

impl Subject {
    /// What the table takes it for.
    pub(super) fn source(&self) -> Option<Source> {
        match self {
            Subject::All(source) => Some(*source),
            Subject::Secret(_) => Some(Source::Secret),
            Subject::Answers => Some(Source::Answers),
            Subject::Settings => Some(Source::Settings),
            Subject::Security => Some(Source::Security),
            Subject::Hosts => Some(Source::Hosts),
            Subject::Gateways => None,
        }
    }

    /// Group, versions and plural.
    fn resource(&self) -> (&'static str, &'static [&'static str], &'static str) {
        match self.source() {
            Some(source) => {
                let (group, plural) = source.resource();
                (group, source.versions(), plural)
            }
            None => ("apiextensions.k8s.io", &["v1"], "customresourcedefinitions"),
        }
    }

    /// The one object that is followed; without a name, all are.
    fn object(&self) -> Name {
        match self {
            Subject::All(_) => Name::default(),
            Subject::Secret(name) => name.clone(),
            Subject::Gateways => Name::new("", "gatewayclasses.gateway.networking.k8s.io"),
            Subject::Answers => Name::new(acme::NAMESPACE, acme::ANSWERS),
            Subject::Settings => Name::new(network_settings::NAMESPACE, network_settings::NAME),
            Subject::Security => Name::new(security_settings::NAMESPACE, security_settings::NAME),
            Subject::Hosts => Name::new(hosts::NAMESPACE, hosts::RECORD),
        }
    }

    /// Whether an error says that there is nothing to hear of it. A Secret that cannot be read is as good as none.
    fn is_void(&self, error: &anyhow::Error) -> bool {
        match self {
            Subject::Secret(_) => true,
            Subject::All(source) if !Source::GATEWAYS.contains(source) => false,
            _ => client::is(error, Code::NotFound) || client::is(error, Code::PermissionDenied),
        }
    }
}

/// What was heard of a subject.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum WatchUpdate {
    /// An object is there, or has changed.
    Is(Name, Bytes),
    /// An object is gone.
    Gone(Name),
    /// All that there is was told.
    Whole,
    /// Every change up to this revision was. It is said of endpoints.
    UpTo(u64),
}

/// Follows one subject.
pub(super) struct Follower {
    pub(super) subject: Subject,
    /// Among all followers; it says which connection they share.
    pub(super) number: usize,
    pub(super) sessions: Arc<Sessions>,
    pub(super) heard: mpsc::Sender<(Subject, WatchUpdate)>,
}

impl Follower {
    pub(super) async fn run(self) {
        let (mut known, mut pause) = (WatchState::default(), Duration::ZERO);
        loop {
            let begun = Instant::now();
            pause = match self.watch(&mut known).await {
                Ok(()) if begun.elapsed() > SHORTEST_PAUSE => Duration::ZERO,
                Ok(()) => SHORTEST_PAUSE,
                Err(error) => {
                    self.fail(&error, pause).await;
                    (pause * 2).clamp(SHORTEST_PAUSE, LONGEST_PAUSE)
                }
            };
            sleep(pause).await;
        }
    }

    /// The right to read a Secret comes a moment after what names it, and a definition a moment after another.
    async fn fail(&self, error: &anyhow::Error, pause: Duration) {
        let subject = &self.subject;
        if pause < LONGEST_PAUSE || client::is(error, Code::NotFound) {
            tracing::debug!(?subject, error = format!("{error:#}"), "a watch ended");
        } else {
            tracing::warn!(?subject, error = format!("{error:#}"), "cannot watch the cluster");
        }
        if may_be_broken(error) {
            self.sessions.forget(self.number).await;
        }
        if subject.is_void(error) {
            // Nobody listens any more when the program ends.
            drop(self.heard.send((subject.clone(), WatchUpdate::Whole)).await);
        }
    }

    async fn watch(&self, known: &mut WatchState) -> Result<()> {
        let session = self.sessions.get(self.number).await?;
        let mut events = match self.open(&session, known.begin()).await {
            Ok(events) => events,
            Err(error) => {
                // What the masters know may have ended before what was heard last.
                known.revision = None;
                return Err(error);
            }
        };
        while let Some(event) = timeout(SILENCE, events.message()).await.context("nothing was heard for long")?? {
            for heard in known.take(event)? {
                self.heard.send((self.subject.clone(), heard)).await?;
            }
            if let Some(revision) = known.revision.filter(|_| self.subject == Subject::All(Source::EndpointSlice)) {
                self.heard.send((self.subject.clone(), WatchUpdate::UpTo(revision))).await?;
            }
        }
        Ok(())
    }

    /// Begins a watch, in the first version that there is.
    async fn open(&self, session: &Session, after: Option<u64>) -> Result<Streaming<WatchEvent>> {
        let mut objects = session.objects();
        let mut opened = Err(anyhow!("there is no version of it"));
        for version in self.subject.resource().1 {
            let watch = timeout(PATIENCE, objects.watch(request(&self.subject, version, after)));
            opened = watch.await.context("no answer in time").and_then(|opened| opened.context("begin a watch"));
            if !opened.as_ref().is_err_and(|error| client::is(error, Code::NotFound)) {
                break;
            }
        }
        Ok(opened?.into_inner())
    }
}

/// Whether another connection may help. Who is refused something, as a new Secret is for a moment, has one that works.
fn may_be_broken(error: &anyhow::Error) -> bool {
    !client::is(error, Code::PermissionDenied) && !client::is(error, Code::NotFound)
}

fn request(subject: &Subject, version: &str, after: Option<u64>) -> WatchRequest {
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
        timeout_seconds: LASTS_SECONDS,
        ..WatchRequest::default()
    }
}

/// What was heard before, so that nothing is missed and nothing stays that is gone.
#[derive(Default)]
struct WatchState {
    names: BTreeSet<Name>,
    /// Those that were told since all are told anew.
    anew: Option<BTreeSet<Name>>,
    /// Up to where everything was heard.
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
    /// Where the next watch begins; without it, all objects are told.
    fn begin(&mut self) -> Option<u64> {
        self.anew = self.revision.is_none().then(BTreeSet::new);
        self.revision
    }

    fn take(&mut self, event: WatchEvent) -> Result<Vec<WatchUpdate>> {
        let kind = event.r#type();
        let object = event.object.unwrap_or_default();
        if kind == Type::Error {
            self.revision = None;
            bail!("the watch ended: {}", String::from_utf8_lossy(&object.json));
        }
        let Metadata { namespace, name, annotations } =
            serde_json::from_slice::<Object>(&object.json).context("an object without metadata")?.metadata;
        let name = Name { namespace, name };
        let heard = match kind {
            Type::Added | Type::Modified => {
                self.names.insert(name.clone());
                if let Some(anew) = &mut self.anew {
                    anew.insert(name.clone());
                }
                vec![WatchUpdate::Is(name, object.json)]
            }
            Type::Deleted => {
                self.names.remove(&name);
                vec![WatchUpdate::Gone(name)]
            }
            Type::Bookmark if annotations.contains_key("k8s.io/initial-events-end") => self.end_of_all(),
            Type::Bookmark | Type::Error | Type::Unspecified => Vec::new(),
        };
        // While all are told anew, each comes with the revision of its last change.
        if self.anew.is_none() {
            self.revision = self.revision.max(Some(object.revision));
        }
        Ok(heard)
    }

    fn end_of_all(&mut self) -> Vec<WatchUpdate> {
        let present = self.anew.take().unwrap_or_default();
        let before = std::mem::replace(&mut self.names, present);
        before.difference(&self.names).cloned().map(WatchUpdate::Gone).chain([WatchUpdate::Whole]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn event(kind: Type, revision: u64, name: &str) -> WatchEvent {
        let end = json!({"k8s.io/initial-events-end": "true"});
        let json = match kind {
            Type::Bookmark => json!({"metadata": {"annotations": end}}),
            _ => json!({"metadata": {"name": name, "namespace": "shop"}}),
        };
        let object = xebec_proto::v1::Object { revision, json: json.to_string().into() };
        WatchEvent { r#type: kind.into(), object: Some(object) }
    }

    fn gone(name: &str) -> WatchUpdate {
        WatchUpdate::Gone(Name::new("shop", name))
    }

    #[test]
    fn a_watch_goes_on_where_it_ended() {
        let mut known = WatchState::default();
        assert_eq!(known.begin(), None);
        let heard = known.take(event(Type::Added, 9, "a")).unwrap();
        assert!(matches!(&heard[..], [WatchUpdate::Is(name, _)] if name.name == "a"));
        assert_eq!(known.begin(), None, "not all was told");
        known.take(event(Type::Added, 9, "a")).unwrap();
        assert_eq!(known.take(event(Type::Bookmark, 5, "")).unwrap(), [WatchUpdate::Whole]);
        assert_eq!(known.begin(), Some(5));
        assert_eq!(known.take(event(Type::Deleted, 10, "a")).unwrap(), [gone("a")]);
        assert_eq!(known.begin(), Some(10));
    }

    #[test]
    fn what_is_missing_when_all_is_told_anew_is_gone() {
        let mut known = WatchState::default();
        known.begin();
        for one in [event(Type::Added, 1, "a"), event(Type::Added, 2, "b"), event(Type::Bookmark, 3, "")] {
            known.take(one).unwrap();
        }
        assert!(known.take(event(Type::Error, 0, "")).is_err());
        assert_eq!(known.begin(), None);
        known.take(event(Type::Added, 2, "b")).unwrap();
        assert_eq!(known.take(event(Type::Bookmark, 7, "")).unwrap(), [gone("a"), WatchUpdate::Whole]);
    }

    #[test]
    fn who_is_refused_has_a_connection_that_works() {
        let after = |code| may_be_broken(&anyhow::Error::new(tonic::Status::new(code, "")).context("begin a watch"));
        assert_eq!([Code::PermissionDenied, Code::Unauthenticated, Code::Unavailable].map(after), [false, true, true]);
    }

    #[test]
    fn a_kind_that_is_not_there_has_no_objects() {
        let error = |code| anyhow::Error::new(tonic::Status::new(code, "")).context("begin a watch");
        let void = |subject: Subject| [Code::NotFound, Code::Unavailable].map(|code| subject.is_void(&error(code)));
        assert_eq!(void(Subject::Secret(Name::new("shop", "tls"))), [true, true]);
        assert_eq!(void(Subject::All(Source::Gateway)), [true, false]);
        assert_eq!(void(Subject::Gateways), [true, false]);
        assert_eq!(void(Subject::All(Source::Ingress)), [false, false]);
    }

    #[test]
    fn a_secret_is_asked_for_by_name() {
        let asked = request(&Subject::Secret(Name::new("shop", "tls")), "v1", None);
        let target = asked.target.unwrap();
        assert_eq!(
            (&*target.namespace, &*target.resource, &*asked.field_selector),
            ("shop", "secrets", "metadata.name=tls")
        );
        assert!(asked.send_initial_events);
        let asked = request(&Subject::All(Source::Ingress), "v1", Some(7));
        assert_eq!((&*asked.field_selector, &*asked.resource_version, asked.send_initial_events), ("", "7", false));
    }
}
