//! `xebec apply`: create what is missing, change what differs, touch nothing else.
//!
//! The cluster merges, knows from the last time what to remove, and refuses to change what others own. With `--server-side=false`
//! the merge is made here, and what was applied is kept in the annotation that `kubectl apply` uses. Whoever has applied an object
//! last, in whichever of these ways: all may take turns.

mod anew;
mod foresee;
mod last;
mod prune;
mod takeover;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xebec_api::manifest::secret;
use xebec_api::patch::PatchKind;
use xebec_proto::status::details_json;
use xebec_proto::v1::patch_request::Type;
use xebec_proto::v1::{Representation, Target};

pub(super) use foresee::foresee;
pub(super) use prune::{Scope, left_over};

use super::delete::{self, DeleteOutput, DeletePolicy};
use super::selection::labelled;
use super::tally::Tally;
use super::{files, laid, list_of, show_as};
use crate::args::{ApplyArguments, Connection, DeletionOptions, DryRun, Format, Output, Owner, Printing, Writing};
use crate::client::{self, Applier, Kinds, Session};
use crate::manifest::Manifest;
use crate::{merge, print};

/// To take over an object that others write all the time.
const TRIES: usize = 5;

/// Runs it, in the order of the files.
pub(crate) async fn run(connection: &Connection, mut arguments: ApplyArguments) -> Result<()> {
    if let Some(command) = arguments.last.take() {
        return last::run(connection, command).await;
    }
    let (pruning, owner) = (&arguments.pruning, &arguments.owner);
    prune::check(pruning, arguments.all)?;
    ensure!(arguments.overwrite || !owner.force_conflicts, "--force-conflicts excludes --overwrite=false");
    let is_meant = labelled(pruning.selector.as_deref())?;
    let read = if pruning.prune { crate::manifest::read_for_pruning } else { crate::manifest::read_all };
    let (session, kinds, manifests) = files::connect(connection, read(arguments.files.needed()?)?).await?;
    let writing = Writing { field_manager: Some(owner.field_manager.clone()), validate: arguments.validate };
    let session = session.writing(&writing);
    let (mut tally, mut together) = (Tally::default(), Vec::new());
    let meant: Vec<&Manifest> = manifests.iter().filter(|manifest| is_meant(manifest)).collect();
    ensure!(!meant.is_empty(), "no objects passed to apply");
    for manifest in meant {
        tally.count(one(&session, &kinds, manifest, &arguments, &mut together).await)?;
    }
    show_together(together, &arguments)?;
    // What could not be applied may be what would be missed.
    if pruning.prune && !tally.has_failed() {
        let scope = Scope { session: &session, kinds: &kinds, is_narrow: connection.namespace.is_some() };
        let gone = left_over(&scope, &manifests, pruning, &owner.field_manager).await?;
        let gone = gone.into_iter().map(|(one, _)| one).collect();
        let manner = DeletePolicy {
            deletion: deletion(&arguments),
            dry_run: arguments.dry_run,
            is_lenient: true,
            says: DeleteOutput::Done("pruned"),
        };
        delete::remove(&session, gone, &manner, &mut tally).await?;
    }
    tally.finish_as(arguments.dry_run)
}

/// How objects go that the files have no more, or that are made anew.
fn deletion(arguments: &ApplyArguments) -> DeletionOptions {
    DeletionOptions {
        cascade: arguments.cascade,
        grace_period: arguments.grace_period,
        now: false,
        force: false,
        wait: arguments.wait,
        no_wait: false,
        timeout: arguments.timeout,
    }
}

/// Documents come in one, as kubectl prints them; names and sentences when they are true.
fn is_document(printing: &Printing) -> bool {
    !printing.is_own() && printing.format != Some(Format::Plain(Output::Name))
}

fn show_together(mut objects: Vec<Value>, arguments: &ApplyArguments) -> Result<()> {
    let shown = match objects.len() {
        0 => return Ok(()),
        1 => objects.remove(0),
        _ => list_of(objects),
    };
    print::out(&print::formatted(&shown, &arguments.printing)?.unwrap_or_default())
}

async fn one(
    session: &Session,
    kinds: &Kinds,
    manifest: &Manifest,
    arguments: &ApplyArguments,
    together: &mut Vec<Value>,
) -> Result<&'static str> {
    let (name, mut target) = files::address(session, kinds, manifest)?;
    target.subresource = arguments.subresource.clone().unwrap_or_default();
    let way = ApplyOptions {
        owner: &arguments.owner,
        dry_run: arguments.dry_run,
        merges_here: !arguments.server_side,
        overwrites: arguments.overwrite,
        anew: arguments.force.then(|| deletion(arguments)),
    };
    let (done, object) = apply(session, (&name, target), manifest, &way).await?;
    match is_document(&arguments.printing) {
        true => together.push(object),
        false => show_as(&name, &arguments.printing, done, &object, arguments.dry_run)?,
    }
    Ok(done)
}

/// How an object is applied.
pub(super) struct ApplyOptions<'a> {
    pub(super) owner: &'a Owner,
    pub(super) dry_run: DryRun,
    /// In place of the cluster.
    pub(super) merges_here: bool,
    /// Then also what others have changed. The cluster knows by itself who owns what.
    pub(super) overwrites: bool,
    /// If the object cannot become what the file says, it goes in this way, and comes anew.
    pub(super) anew: Option<DeletionOptions>,
}

/// What was done, and the object after it.
type ApplyOutcome = (&'static str, Value);

/// Applies the object of a file at its address.
pub(super) async fn apply(
    session: &Session,
    (name, target): (&str, Target),
    manifest: &Manifest,
    way: &ApplyOptions<'_>,
) -> Result<ApplyOutcome> {
    let object = secret::encode(&manifest.object);
    let one = ApplyTarget { session, name, target, way };
    let applied = if way.merges_here { one.on_client(&object).await } else { one.on_server(&object).await };
    applied.with_context(|| format!("apply {name}"))
}

/// What is applied, and where to.
struct ApplyTarget<'a> {
    session: &'a Session,
    /// `deployment.apps/web`
    name: &'a str,
    target: Target,
    way: &'a ApplyOptions<'a>,
}

impl ApplyTarget<'_> {
    async fn on_server(&self, object: &Value) -> Result<ApplyOutcome> {
        let (dry_run, Owner { field_manager, force_conflicts }) = (self.way.dry_run, self.way.owner);
        let is_whole = self.target.subresource.is_empty();
        let mut before = self.session.find(self.target.clone()).await?;
        if dry_run == DryRun::Client {
            return expected(object, before, field_manager);
        }
        if dry_run == DryRun::None && is_whole {
            before = take_over(self.session, &self.target, before, field_manager).await?;
        }
        // The annotation is kept true for `kubectl apply`, where it has left one.
        let remembers = is_whole && before.as_ref().is_some_and(|before| !merge::last_applied(before).is_null());
        let wanted = if remembers { merge::remember(object) } else { object.clone() };
        let by = Applier { manager: field_manager, force: *force_conflicts, dry_run: dry_run == DryRun::Server };
        let applied = match by.dry_run && is_whole {
            true => foresee(self.session, self.target.clone(), &wanted, before.as_ref(), &by).await,
            false => self.session.apply(self.target.clone(), &wanted, &by).await,
        };
        let after = match (applied, &before) {
            (Err(refused), Some(before)) => self.anew(before, &wanted, refused).await?,
            (after, _) => after?,
        };
        let done = match before {
            None => "created",
            Some(before) if before == after => "unchanged",
            Some(_) => "configured",
        };
        Ok((done, after))
    }

    async fn on_client(&self, object: &Value) -> Result<ApplyOutcome> {
        ensure!(
            self.target.subresource.is_empty(),
            "--subresource is merged by the cluster: without --server-side=false"
        );
        let (session, dry_run) = (self.session, self.way.dry_run);
        let wanted = merge::remember(object);
        let Some(current) = session.find(self.target.clone()).await? else {
            let created = match dry_run {
                DryRun::Client => wanted,
                _ => session.create(self.target.clone(), &wanted, dry_run == DryRun::Server).await?,
            };
            return Ok(("created", created));
        };
        let Some(patch) = merge::three_way(&merge::last_applied(&current), &wanted, &current) else {
            return Ok(("unchanged", current));
        };
        let changed = merge::changed(&merge::last_applied(&current), &current, &patch);
        ensure!(
            self.way.overwrites || changed.is_empty(),
            "somebody has changed {} since it was applied; without --overwrite=false, the file wins",
            changed.join(", ")
        );
        let after = match dry_run {
            DryRun::Client => laid::patched(&current, PatchKind::Merge, &patch)?,
            _ => match session.merge(self.target.clone(), &patch, dry_run == DryRun::Server).await {
                Err(refused) => self.anew(&current, &wanted, refused).await?,
                Ok(after) => after,
            },
        };
        Ok(("configured", after))
    }
}

/// Without the cluster: what is there, with all that the file says.
fn expected(wanted: &Value, before: Option<Value>, manager: &str) -> Result<ApplyOutcome> {
    let Some(before) = before else { return Ok(("created", wanted.clone())) };
    match merge::three_way(&takeover::last(&before, manager), wanted, &before) {
        Some(patch) => Ok(("configured", laid::patched(&before, PatchKind::Merge, &patch)?)),
        None => Ok(("unchanged", before)),
    }
}

/// The Status that the cluster has refused with, if it has sent one.
fn refusal(refused: &anyhow::Error) -> Option<Value> {
    serde_json::from_slice(details_json(refused.downcast_ref::<tonic::Status>()?)?).ok()
}

/// The object after that. Who writes it meanwhile makes this a conflict, and it is looked at again.
async fn take_over(session: &Session, target: &Target, found: Option<Value>, manager: &str) -> Result<Option<Value>> {
    let Some(mut object) = found else { return Ok(None) };
    for _ in 0..TRIES {
        let Some(patch) = takeover::patch(&object, manager) else { break };
        object = match session.patch(target.clone(), Type::Json, &patch, false).await {
            Err(error) if client::is(&error, tonic::Code::Aborted) => {
                session.get(target.clone(), Representation::Object).await?
            }
            patched => patched.context("take over what earlier commands have set")?,
        };
    }
    Ok(Some(object))
}
