//! The operations on the history. They authorize the caller, and use the journal on blocking threads.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};
use xebec_apiserver::authz::{Attributes, Authorizer, cluster};
use xebec_apiserver::backend::Backend;
use xebec_apiserver::cache::keys::{self, ObjectKey};
use xebec_apiserver::registry::{ListOptions, Listing, Registry, RequestContext, Scope, Stamp, Stored, Target};
use xebec_kinds::Kind;
use xebec_kinds::kinds::CUSTOM_RESOURCE_DEFINITION;
use xebec_kv::Txn;
use xebec_model::{Object, Reason, Status};
use xebec_proto::v1::read_at_request::Moment;
use xebec_proto::v1::{HistoryEntry, JournalChunk, ListHistoryRequest, ListHistoryResponse, RevisionRange};

use crate::config::HistoryConfig;
use crate::database::Reader;
use crate::entries::{self, Query};
use crate::error::{JournalError, Result};
use crate::feed::Feed;
use crate::journal::{Journal, Location};
use crate::past::{Found, Past};
use crate::viewer::Viewer;
use crate::{erasure, secrets};

/// Bounds the threads and the memory of queries.
const MAX_CONCURRENT_JOBS: usize = 2;
/// After this long without a quorum, a master answers with what it has.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
const JOB_TIMEOUT: Duration = Duration::from_secs(30);
/// Opening reads the whole file.
const REOPEN_DELAY: Duration = Duration::from_secs(10);

/// A handle to this master's history.
#[derive(Clone)]
pub struct History {
    pub(crate) journal: Arc<Journal>,
    authorizer: Arc<dyn Authorizer>,
    jobs: Arc<Semaphore>,
}

impl History {
    /// The store must report its changes to `feed`. The file is opened on first use.
    pub fn new(
        location: Location,
        config: HistoryConfig,
        feed: Arc<Feed>,
        store: Arc<dyn Backend>,
        registry: Registry,
        authorizer: Arc<dyn Authorizer>,
    ) -> History {
        if config.is_on() {
            registry.stamp_writes();
        }
        let journal = Arc::new(Journal {
            location,
            config,
            feed,
            store,
            registry,
            database: Default::default(),
            clock: Default::default(),
        });
        History { journal, authorizer, jobs: Arc::new(Semaphore::new(MAX_CONCURRENT_JOBS)) }
    }

    /// Records changes until it is dropped, and reports failures to `warn`.
    pub async fn record(&self, warn: impl Fn(&str)) {
        loop {
            self.journal.feed.due().await;
            let journal = self.journal.clone();
            if let Ok(Err(error)) = spawn_blocking(move || journal.record()).await {
                warn(&error.to_string());
                tokio::time::sleep(REOPEN_DELAY).await;
            }
        }
    }

    /// Records the last changes and closes the file.
    pub async fn close(&self) -> Result<(), Status> {
        self.run(Instant::now() + JOB_TIMEOUT, |journal| journal.record().map(|()| journal.close())).await
    }

    pub async fn list(
        &self,
        cx: &RequestContext,
        mut request: ListHistoryRequest,
    ) -> Result<ListHistoryResponse, Status> {
        let mut target = request.target.take().unwrap_or_default();
        let viewer = self.viewer(cx).await;
        let mut key = None;
        // The kind is unknown once its CRD is deleted.
        if let Some(kind) = self.journal.registry.cache().catalogue().resource(&target.group, &target.resource) {
            let namespace =
                Some(target.namespace.as_str()).filter(|namespace| !namespace.is_empty() && kind.is_namespaced());
            viewer.authorize(&journalled(kind, namespace, &target.name)?)?;
            let is_one = !target.name.is_empty() && namespace.is_some() == kind.is_namespaced();
            key = is_one.then(|| keys::object(kind, namespace, &target.name));
            target.namespace = namespace.unwrap_or_default().to_owned();
        }
        let query = Query { request, target, key };
        let cache = self.journal.registry.cache().clone();
        let run = move |reader: &Reader| {
            Ok((query.run(reader, &viewer, cache.keys())?, query.dropped_through(reader, &viewer)?))
        };
        let (page, dropped) = self.read(cx.deadline, run).await?;
        if let Some(revision) = dropped.filter(|revision| *revision > page.next) {
            cx.warnings.add(format!(
                "the history was full, so entries up to {revision} may be missing: routine ones, or those of the largest writer"
            ));
        }
        Ok(page)
    }

    pub async fn entry(&self, cx: &RequestContext, revision: u64) -> Result<HistoryEntry, Status> {
        let viewer = self.viewer(cx).await;
        let find = move |reader: &Reader| {
            let record = reader.record_at(revision)?.unwrap_or_default();
            let visible = keys::parse(&record.key).map(|key| viewer.visible(reader, &key)).transpose()?;
            Ok((record, visible.unwrap_or_default()))
        };
        let (record, visible) = self.read(cx.deadline, find).await?;
        // A refusal would reveal the object's name.
        if record.revision != revision || !visible.contains(revision) {
            let message =
                format!("the history has no entry {revision} that you may read; `xebec history` lists the entries");
            return Err(Status::new(Reason::NotFound, message));
        }
        Ok(entries::entry(secrets::opened(self.journal.registry.cache().keys(), &record).map_err(Status::internal)?))
    }

    /// Returns the target, or a page of its kind if it has no name. An object whose status at that moment is unknown has
    /// none, and revision 0.
    pub async fn read_at(
        &self,
        cx: &RequestContext,
        target: &Target,
        options: &ListOptions,
        moment: Moment,
    ) -> Result<Listing, Status> {
        let Target { kind, namespace, name, .. } = target;
        let viewer = self.viewer(cx).await;
        viewer.authorize(&journalled(kind, namespace.as_deref(), name)?)?;
        let wanted = target.clone();
        let key = keys::object(kind, namespace.as_deref(), name);
        let prefix_length = key.len();
        let after = [&key, options.continue_token.as_deref().unwrap_or_default().as_bytes()].concat();
        let limit = name.is_empty().then_some(options.limit);
        let find = move |reader: &Reader| {
            let visible =
                viewer.visible(reader, &object_key(wanted.kind, wanted.namespace.as_deref(), &wanted.name))?;
            let past = match resolve(reader, moment, viewer.state.revision())? {
                Ok(at) if visible.contains(at) => Past { reader, state: &viewer.state, at },
                Ok(_) => {
                    return Ok(Err(Status::new(
                        Reason::Forbidden,
                        "your role's namespace was created or restored after that moment",
                    )));
                }
                Err(status) => return Ok(Err(status)),
            };
            let page = limit.map_or_else(|| past.get(&key), |limit| past.list(&key, &after, limit))?;
            Ok(Ok((past.at, page)))
        };
        let (revision, page) = self.read(cx.deadline, find).await??;
        if !name.is_empty() && page.found.is_empty() {
            return Err(if page.is_incomplete { not_covered() } else { Status::not_found(kind, name) });
        }
        if page.is_incomplete {
            cx.warnings.add(format!(
                "some {} may be missing: the history has a gap or an erasure after that moment",
                kind.plural
            ));
        }
        let last = page.found.last().filter(|_| page.has_more);
        let continue_token = last.map(|last| String::from_utf8_lossy(&last.key[prefix_length..]).into_owned());
        let objects = page.found.iter().map(|found| self.with_defaults(cx, kind, self.decode(found)?, revision));
        let objects = objects.collect::<Result<_, _>>()?;
        let scope = Scope { kind, namespace: namespace.clone() };
        let items = self.journal.registry.select_past(cx, &scope, options, objects).await?;
        Ok(Listing { items, revision, continue_token, remaining: None })
    }

    /// Erases the object's entries on all masters. It works also where this master keeps no history.
    pub async fn erase(&self, cx: &RequestContext, target: &Target) -> Result<(), Status> {
        let Journal { registry, store, .. } = &*self.journal;
        let permission =
            Attributes { group: cluster::GROUP, resource: "history", ..Attributes::blank(&cx.user, "delete") };
        registry.authorize_attributes(&permission)?;
        journalled(target.kind, None, "")?;
        let key = keys::object(target.kind, target.namespace.as_deref(), &target.name);
        let txn = Txn { success: vec![erasure::put(&key), Stamp::put(cx, registry.now())], ..Txn::default() };
        let written = store.txn_freeing(txn, cx.deadline).await;
        written.map(drop).map_err(|error| Status::service_unavailable(format!("cannot record the erasure: {error}")))
    }

    /// The ranges to ask other masters for, newest first.
    pub async fn missing(&self) -> Result<Vec<RevisionRange>, Status> {
        let gaps = |journal: &Journal| {
            let state = journal.store.state();
            journal.read(&state, |Reader { coverage, .. }| Ok(coverage.gaps(coverage.floor, state.compact_revision())))
        };
        self.run(Instant::now() + JOB_TIMEOUT, gaps).await
    }

    /// For another master. Secrets are decrypted, because a new master may lack an old key.
    pub async fn copy(&self, range: RevisionRange) -> Result<JournalChunk, Status> {
        let chunk = self.read(Instant::now() + JOB_TIMEOUT, move |reader| reader.chunk(range)).await?;
        let keyring = self.journal.registry.cache().keys();
        let records = chunk.records.into_iter().map(|record| secrets::opened(keyring, &record).unwrap_or(record));
        Ok(JournalChunk { records: records.collect(), ..chunk })
    }

    /// Adds the result of another master's [`History::copy`]. Returns whether it has narrowed a gap.
    pub async fn fill(&self, chunk: JournalChunk) -> Result<bool, Status> {
        self.run(Instant::now() + JOB_TIMEOUT, |journal| journal.fill(chunk)).await
    }

    async fn viewer(&self, cx: &RequestContext) -> Viewer {
        if self.journal.registry.read_barrier(cx.deadline.min(Instant::now() + BARRIER_TIMEOUT)).await.is_err() {
            cx.warnings.add("this master has no quorum, so the newest changes may be missing".to_owned());
        }
        Viewer { authorizer: self.authorizer.clone(), user: cx.user.clone(), state: self.journal.store.state() }
    }

    /// A custom resource is served with the defaults of its definition, which must be that of the revision.
    fn with_defaults(
        &self,
        cx: &RequestContext,
        kind: &'static Kind,
        stored: Stored,
        at: u64,
    ) -> Result<Stored, Status> {
        let Some(mut served) = kind.stored().upgrade_stored(&stored.object) else { return Ok(stored) };
        let name = format!("{}.{}", kind.plural, kind.group);
        if self
            .journal
            .registry
            .cache()
            .get(&CUSTOM_RESOURCE_DEFINITION, None, &name)
            .is_some_and(|now| now.revision > at)
        {
            cx.warnings
                .add(format!("the definition of {name} has changed since, so objects are shown as they were stored"));
            return Ok(stored);
        }
        if let Some(fields) = served.as_object_mut().filter(|_| stored.revision == 0) {
            fields.remove("status");
        }
        Ok(Stored { object: Object::from_value(served)?, ..stored })
    }

    fn decode(&self, found: &Found) -> Result<Stored, Status> {
        let json = secrets::open(self.journal.registry.cache().keys(), &found.key, &found.value);
        let object = Object::from_stored(json.map_err(Status::internal)?).map_err(Status::internal)?;
        if let Some(revision) = found.revision {
            return Ok(Stored { object, revision });
        }
        let mut value = object.to_value();
        value.as_object_mut().and_then(|fields| fields.remove("status"));
        Ok(Stored { object: Object::from_value(value)?, revision: 0 })
    }

    /// Reads after recording what is pending. If that fails, the reader sees a gap.
    async fn read<T: Send + 'static>(
        &self,
        deadline: Instant,
        work: impl FnOnce(&Reader) -> Result<T> + Send + 'static,
    ) -> Result<T, Status> {
        let job = |journal: &Journal| {
            if let Err(JournalError::Damaged(_)) = journal.record() {
                journal.record()?;
            }
            journal.read(&journal.store.state(), work)
        };
        self.run(deadline, job).await
    }

    async fn run<T: Send + 'static>(
        &self,
        deadline: Instant,
        job: impl FnOnce(&Journal) -> Result<T> + Send + 'static,
    ) -> Result<T, Status> {
        if !self.journal.config.is_on() {
            return Err(Status::bad_request("this master keeps no history: it runs with --history-size off"));
        }
        let timed_out = |_| Status::timeout("timed out waiting for the history journal");
        let permit = timeout_at(deadline, self.jobs.clone().acquire_owned()).await.map_err(timed_out)?;
        let journal = self.journal.clone();
        let running = spawn_blocking(move || {
            let _permit = permit;
            job(&journal)
        });
        timeout_at(deadline, running).await.map_err(timed_out)?.map_err(Status::internal)?.map_err(Status::internal)
    }
}

/// Rejects the kinds that have no history.
fn journalled<'a>(kind: &'a Kind, namespace: Option<&'a str>, name: &'a str) -> Result<ObjectKey<'a>, Status> {
    if !kind.is_stored() || !keys::has_history(&keys::prefix(kind, None)) {
        return Err(Status::bad_request(format!("the history does not record {}", kind.plural)));
    }
    Ok(object_key(kind, namespace, name))
}

fn object_key<'a>(kind: &'a Kind, namespace: Option<&'a str>, name: &'a str) -> ObjectKey<'a> {
    ObjectKey { group: kind.group, plural: kind.plural, namespace, name }
}

/// The store's revision at a moment.
fn resolve(reader: &Reader, moment: Moment, newest: u64) -> Result<Result<u64, Status>> {
    Ok(match moment {
        Moment::Revision(revision) if revision > newest => {
            Err(Status::bad_request(format!("revision {revision} is in the future; the cluster is at {newest}")))
        }
        Moment::Revision(revision) => Ok(revision),
        Moment::TimeMs(time_ms) if reader.disorder.around(time_ms).is_some() => Err(Status::expired(
            "that time is ambiguous, because the masters' clocks differed or went back; give an entry's number instead",
        )),
        Moment::TimeMs(time_ms) => {
            let last = reader.last_until(time_ms)?;
            let at = reader.next_after(last)?.map_or(newest, |(next, _)| newest.min(next - 1));
            if reader.coverage.covers(last, at) { Ok(at) } else { Err(not_covered()) }
        }
    })
}

fn not_covered() -> Status {
    Status::expired("the history does not cover that moment; `xebec history` shows its start, its gaps and erasures")
}
