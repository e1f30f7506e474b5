//! What was heard becomes the proxy's table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio::time::Instant;
use xebec_ingress::proxy::Proxy;
use xebec_ingress::table::{Source, Table, World};

use super::follow::{Follower, Subject, WatchUpdate};
use super::sessions::Sessions;
use super::tell;
use crate::args::Connection;

/// Beyond this, watches wait.
const WAITING: usize = 1024;
/// What comes together is taken in together: a Service's pods often change at once.
const TOGETHER: Duration = Duration::from_millis(20);
/// So many times as long as the last table took to make, the next one waits: thousands of routes take a while, and requests need the
/// processor too.
const REST: u32 = 4;
/// But no longer.
const LONGEST: Duration = Duration::from_secs(2);
/// Without one of these there is no table.
const ALWAYS: [Subject; 9] = [
    Subject::All(Source::IngressClass),
    Subject::All(Source::Ingress),
    Subject::All(Source::Service),
    Subject::All(Source::EndpointSlice),
    Subject::Gateways,
    Subject::Answers,
    Subject::Settings,
    Subject::Security,
    Subject::Hosts,
];

/// Feeds the proxy for as long as it is polled.
pub(super) async fn run(connection: Connection, proxy: Arc<Proxy>) {
    let (sender, mut heard) = mpsc::channel(WAITING);
    let sessions = Arc::new(Sessions::new(connection));
    let (problems, present) = watch::channel(Vec::new());
    tokio::spawn(tell::run(sessions.clone(), present));
    let start = |subject: Subject, number: usize| {
        let follower = Follower { subject, number, sessions: sessions.clone(), heard: sender.clone() };
        tokio::spawn(follower.run()).abort_handle()
    };
    let (mut feeder, mut pause) = (Feeder::default(), TOGETHER);
    let _always = ALWAYS.map(|subject| FollowerHandle(start(subject, 0)));
    while let Some((subject, first)) = heard.recv().await {
        feeder.take(&subject, first);
        tokio::time::sleep(pause).await;
        while let Ok((subject, next)) = heard.try_recv() {
            feeder.take(&subject, next);
        }
        if !feeder.knows_enough() {
            continue;
        }
        let begun = Instant::now();
        // Meanwhile another thread serves the requests of this one.
        let table = tokio::task::block_in_place(|| {
            feeder.follow(|subject, number| FollowerHandle(start(subject, number)));
            feeder.next_table()
        });
        if let Some(table) = table {
            problems.send_replace(table.problems().to_vec());
            proxy.publish(table);
        }
        if feeder.is_feeding {
            proxy.knows_endpoints(feeder.endpoints);
        }
        pause = (begun.elapsed() * REST).clamp(TOGETHER, LONGEST);
    }
}

/// A follower; it ends when this is dropped.
struct FollowerHandle(AbortHandle);

impl Drop for FollowerHandle {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// What was heard, and who listens for more.
struct Feeder<F> {
    world: World,
    /// The subjects of which all that there is was told.
    whole: BTreeSet<Subject>,
    /// There are kinds of the Gateway API.
    has_gateways: bool,
    /// What is followed beside what always is: those kinds, and each Secret that an Ingress or a Gateway names.
    followed: BTreeMap<Subject, F>,
    /// There was a table.
    is_feeding: bool,
    /// The revision up to which endpoints were heard of.
    endpoints: u64,
}

impl<F> Default for Feeder<F> {
    fn default() -> Self {
        let (world, whole, followed) = (World::default(), BTreeSet::new(), BTreeMap::new());
        Feeder { world, whole, has_gateways: false, followed, is_feeding: false, endpoints: 0 }
    }
}

impl<F> Feeder<F> {
    fn take(&mut self, subject: &Subject, heard: WatchUpdate) {
        // What nobody follows any more may still have been on its way.
        if !ALWAYS.contains(subject) && !self.followed.contains_key(subject) {
            return;
        }
        match (heard, subject.source()) {
            (WatchUpdate::Is(name, json), Some(source)) => {
                if !self.world.set(source, &name, json) {
                    tracing::warn!(kind = ?source, %name, "an object cannot be read");
                }
            }
            (WatchUpdate::Gone(name), Some(source)) => self.world.remove(source, &name),
            (WatchUpdate::Is(..), None) => self.has_gateways = true,
            (WatchUpdate::Gone(_), None) => self.leave_gateways(),
            (WatchUpdate::Whole, _) => {
                self.whole.insert(subject.clone());
            }
            (WatchUpdate::UpTo(revision), _) => self.endpoints = revision,
        }
    }

    fn leave_gateways(&mut self) {
        let is_of_them =
            |subject: &Subject| matches!(subject, Subject::All(source) if Source::GATEWAYS.contains(source));
        self.has_gateways = false;
        self.followed.retain(|subject, _| !is_of_them(subject));
        self.whole.retain(|subject| !is_of_them(subject));
        self.world.forget_gateways();
    }

    fn knows_enough(&self) -> bool {
        ALWAYS.iter().all(|subject| self.whole.contains(subject))
    }

    /// Follows the kinds that are there and the Secrets that are named, and no others.
    fn follow(&mut self, start: impl Fn(Subject, usize) -> F) {
        let kinds = Source::GATEWAYS.into_iter().filter(|_| self.has_gateways).map(Subject::All);
        let wanted: BTreeSet<Subject> = kinds.chain(self.world.secrets().into_iter().map(Subject::Secret)).collect();
        let (stay, go): (BTreeMap<_, _>, BTreeMap<_, _>) =
            std::mem::take(&mut self.followed).into_iter().partition(|(subject, _)| wanted.contains(subject));
        self.followed = stay;
        for subject in go.into_keys() {
            self.whole.remove(&subject);
            if let Subject::Secret(name) = subject {
                self.world.remove(Source::Secret, &name);
            }
        }
        for subject in wanted {
            let number = ALWAYS.len() + self.followed.len();
            self.followed.entry(subject.clone()).or_insert_with(|| start(subject, number));
        }
    }

    /// Who gets a request now. The first table waits for all that is followed, certificates too: before there is one, nobody is led here.
    fn table(&mut self) -> Option<Table> {
        self.is_feeding |= self.followed.keys().all(|subject| self.whole.contains(subject));
        self.is_feeding.then(|| self.world.table())
    }

    /// The same, but nothing where the proxy has that table already.
    fn next_table(&mut self) -> Option<Table> {
        if self.is_feeding && !self.world.has_changed() { None } else { self.table() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_ingress::table::Name;

    use super::*;

    fn ingress(secret: &str) -> WatchUpdate {
        let spec = json!({
            "defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}, "tls": [{"secretName": secret}],
            "ingressClassName": "xebec",
        });
        let object = json!({"metadata": {"namespace": "shop", "name": "web"}, "spec": spec});
        WatchUpdate::Is(Name::new("shop", "web"), object.to_string().into())
    }

    /// The Secrets that are followed, and whether there is a table.
    fn check(feeder: &mut Feeder<()>, followed: &[&str], has_table: bool) {
        assert!(feeder.knows_enough());
        feeder.follow(|_, _| ());
        let secret = |subject: &Subject| match subject {
            Subject::Secret(name) => Some(name.name.clone()),
            _ => None,
        };
        assert_eq!(feeder.followed.keys().filter_map(secret).collect::<Vec<_>>(), followed);
        assert_eq!(feeder.table().is_some(), has_table);
    }

    #[test]
    fn the_first_table_waits_for_all_that_it_needs() {
        let mut feeder = Feeder::default();
        let class = json!({"metadata": {"name": "xebec"}, "spec": {"controller": "xebec.io/ingress"}});
        let class = WatchUpdate::Is(Name::new("", "xebec"), class.to_string().into());
        feeder.take(&Subject::All(Source::IngressClass), class);
        feeder.take(&Subject::All(Source::Ingress), ingress("one"));
        assert!(!feeder.knows_enough());
        ALWAYS.iter().for_each(|subject| feeder.take(subject, WatchUpdate::Whole));
        check(&mut feeder, &["one"], false);
        feeder.take(&Subject::Secret(Name::new("shop", "one")), WatchUpdate::Whole);
        check(&mut feeder, &["one"], true);
        feeder.take(&Subject::All(Source::Ingress), ingress("two"));
        check(&mut feeder, &["two"], true);
        assert!(!feeder.whole.contains(&Subject::Secret(Name::new("shop", "one"))));
    }

    #[test]
    fn kinds_of_the_gateway_api_are_followed_while_they_are_defined() {
        let mut feeder = Feeder::default();
        ALWAYS.iter().for_each(|subject| feeder.take(subject, WatchUpdate::Whole));
        let definition = Name::new("", "gatewayclasses.gateway.networking.k8s.io");
        feeder.take(&Subject::Gateways, WatchUpdate::Is(definition.clone(), "{}".into()));
        check(&mut feeder, &[], false);
        let kinds = Source::GATEWAYS.map(Subject::All);
        assert!(feeder.followed.keys().eq(&BTreeSet::from(kinds.clone())));
        kinds.iter().for_each(|kind| feeder.take(kind, WatchUpdate::Whole));
        check(&mut feeder, &[], true);
        feeder.take(&Subject::Gateways, WatchUpdate::Gone(definition));
        check(&mut feeder, &[], true);
        assert!(feeder.followed.is_empty());
    }
}
