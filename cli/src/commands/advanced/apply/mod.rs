//! Implements `xebec apply`: creates missing objects and updates those that differ from their manifests.
//!
//! By default it uses server-side apply: the server merges, removes fields that were applied before, and rejects
//! changes to fields that others own. With `--server-side=false`, the merge is done in the client and recorded in the
//! annotation that `kubectl apply` uses. All of these methods can be used alternately on the same object.

mod dry_run;
mod last_applied;
mod prune;
mod recreate;
mod takeover;

use anyhow::{Context, Result, ensure};
pub(in crate::commands) use dry_run::dry_run_apply;
pub(in crate::commands) use prune::{PruneScope, find_prunable};
use serde_json::Value;
use xebec_kinds::patch::PatchKind;
use xebec_kustomize::local_patch::patched;
use xebec_model::encoding::manifest::secret;
use xebec_proto::status::details_json;
use xebec_proto::v1::patch_request::Type;
use xebec_proto::v1::{Representation, Target};

use crate::args::{
    ApplyArguments, Connection, DeletionOptions, DryRun, FieldManagerFlags, Format, Output, PrintOptions, WriteFlags,
};
use crate::client::{self, Applier, Kinds, Session};
use crate::commands::basic::delete;
use crate::commands::basic::delete::{DeleteOutput, DeletePolicy};
use crate::commands::deploy::plan::is_unchanged;
use crate::commands::selection::labelled;
use crate::commands::tally::Tally;
use crate::commands::{files, list_of, show_as};
use crate::manifest::{Manifest, without_server_fields};
use crate::{merge, print};

/// Applies the manifests in file order.
pub(crate) async fn run(connection: &Connection, mut arguments: ApplyArguments) -> Result<()> {
    if let Some(command) = arguments.last.take() {
        return last_applied::run(connection, command).await;
    }
    let (pruning, owner) = (&arguments.pruning, &arguments.owner);
    prune::check(pruning, arguments.all)?;
    ensure!(
        arguments.overwrite || !owner.force_conflicts,
        "--force-conflicts cannot be combined with --overwrite=false"
    );
    let is_selected = labelled(pruning.selector.as_deref())?;
    let read = if pruning.prune { crate::manifest::read_for_pruning } else { crate::manifest::read_all };
    let (session, kinds, manifests) = files::connect(connection, read(arguments.files.require_any()?)?).await?;
    let writing = WriteFlags { field_manager: Some(owner.field_manager.clone()), validate: arguments.validate };
    let session = session.writing(&writing);
    let (mut tally, mut documents) = (Tally::default(), Vec::new());
    let selected: Vec<&Manifest> = manifests.iter().filter(|manifest| is_selected(manifest)).collect();
    ensure!(!selected.is_empty(), "no objects passed to apply");
    for manifest in selected {
        tally.count(apply_one(&session, &kinds, manifest, &arguments, &mut documents).await)?;
    }
    print_documents(documents, &arguments)?;
    // Do not prune after a failure: an object that failed to apply might be pruned by mistake.
    if pruning.prune && !tally.has_failed() {
        let scope =
            PruneScope { session: &session, kinds: &kinds, has_explicit_namespace: connection.namespace.is_some() };
        let prunable = find_prunable(&scope, &manifests, pruning, &owner.field_manager).await?;
        let prunable = prunable.into_iter().map(|(selected_object, _)| selected_object).collect();
        let policy = DeletePolicy {
            deletion: deletion(&arguments),
            dry_run: arguments.dry_run,
            ignore_not_found: true,
            output: DeleteOutput::Done("pruned"),
        };
        delete::remove(&session, prunable, &policy, &mut tally).await?;
    }
    tally.finish_as(arguments.dry_run)
}

/// Returns the deletion options for pruned and recreated objects.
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

/// Whether all objects are printed at the end as one document, as in kubectl. Names and messages are printed as each
/// object is applied.
fn is_document(printing: &PrintOptions) -> bool {
    !printing.is_human_readable() && printing.format != Some(Format::Plain(Output::Name))
}

fn print_documents(mut objects: Vec<Value>, arguments: &ApplyArguments) -> Result<()> {
    let output = match objects.len() {
        0 => return Ok(()),
        1 => objects.remove(0),
        _ => list_of(objects),
    };
    print::out(&print::formatted(&output, &arguments.printing)?.unwrap_or_default())
}

async fn apply_one(
    session: &Session,
    kinds: &Kinds,
    manifest: &Manifest,
    arguments: &ApplyArguments,
    documents: &mut Vec<Value>,
) -> Result<&'static str> {
    let (name, mut target) = files::address(session, kinds, manifest)?;
    target.subresource = arguments.subresource.clone().unwrap_or_default();
    let options = ApplyOptions {
        owner: &arguments.owner,
        dry_run: arguments.dry_run,
        client_side: !arguments.server_side,
        overwrites: arguments.overwrite,
        recreate: arguments.force.then(|| deletion(arguments)),
    };
    let (done, object) = apply(session, (&name, target), manifest, &options).await?;
    match is_document(&arguments.printing) {
        true => documents.push(object),
        false => show_as(&name, &arguments.printing, done, &object, arguments.dry_run)?,
    }
    Ok(done)
}

/// Options for applying an object.
pub(in crate::commands) struct ApplyOptions<'a> {
    pub(in crate::commands) owner: &'a FieldManagerFlags,
    pub(in crate::commands) dry_run: DryRun,
    /// Client-side apply.
    pub(in crate::commands) client_side: bool,
    /// In a client-side apply, whether to overwrite changes made by others. Server-side apply tracks ownership itself.
    pub(in crate::commands) overwrites: bool,
    /// With `--force`, how to delete an object that cannot be updated before recreating it.
    pub(in crate::commands) recreate: Option<DeletionOptions>,
}

/// The action taken, and the resulting object.
type ApplyOutcome = (&'static str, Value);

/// Applies one manifest to `target`.
pub(in crate::commands) async fn apply(
    session: &Session,
    (name, target): (&str, Target),
    manifest: &Manifest,
    options: &ApplyOptions<'_>,
) -> Result<ApplyOutcome> {
    let object = secret::encode(&manifest.object);
    let apply_target = ApplyTarget { session, name, target, options };
    let applied =
        if options.client_side { apply_target.on_client(&object).await } else { apply_target.on_server(&object).await };
    applied.with_context(|| format!("apply {name}"))
}

/// The object being applied.
struct ApplyTarget<'a> {
    session: &'a Session,
    /// Display name, such as `deployment.apps/web`.
    name: &'a str,
    target: Target,
    options: &'a ApplyOptions<'a>,
}

impl ApplyTarget<'_> {
    async fn on_server(&self, object: &Value) -> Result<ApplyOutcome> {
        let (dry_run, FieldManagerFlags { field_manager, force_conflicts }) =
            (self.options.dry_run, self.options.owner);
        let is_main_resource = self.target.subresource.is_empty();
        let mut before = self.session.find(self.target.clone()).await?;
        if dry_run == DryRun::Client {
            return expected(object, before, field_manager);
        }
        if dry_run == DryRun::None && is_main_resource {
            before = take_over(self.session, &self.target, before, field_manager).await?;
        }
        // Keep the last-applied annotation up to date if `kubectl apply` has left one.
        let has_annotation =
            is_main_resource && before.as_ref().is_some_and(|before| !merge::last_applied(before).is_null());
        let wanted = if has_annotation { merge::with_last_applied(object) } else { object.clone() };
        let wanted = if before.is_none() { without_server_fields(&wanted) } else { wanted };
        let applier = Applier { manager: field_manager, force: *force_conflicts, dry_run: dry_run == DryRun::Server };
        let applied = match applier.dry_run && is_main_resource {
            true => dry_run_apply(self.session, self.target.clone(), &wanted, before.as_ref(), &applier).await,
            false => self.session.apply(self.target.clone(), &wanted, &applier).await,
        };
        let after = match (applied, &before) {
            (Err(error), Some(before)) => self.force_recreate(before, &wanted, error).await?,
            (after, _) => after?,
        };
        let done = match before {
            None => "created",
            Some(before) if before == after || is_main_resource && is_unchanged(&before, &after) => "unchanged",
            Some(_) => "configured",
        };
        Ok((done, after))
    }

    async fn on_client(&self, object: &Value) -> Result<ApplyOutcome> {
        ensure!(
            self.target.subresource.is_empty(),
            "--subresource requires server-side apply: remove --server-side=false"
        );
        let (session, dry_run) = (self.session, self.options.dry_run);
        let wanted = merge::with_last_applied(object);
        let Some(current) = session.find(self.target.clone()).await? else {
            let created = match dry_run {
                DryRun::Client => wanted,
                _ => {
                    session
                        .create(self.target.clone(), &without_server_fields(&wanted), dry_run == DryRun::Server)
                        .await?
                }
            };
            return Ok(("created", created));
        };
        let Some(patch) = merge::three_way(&merge::last_applied(&current), &wanted, &current) else {
            return Ok(("unchanged", current));
        };
        let changed = merge::modified_since_apply(&merge::last_applied(&current), &current, &patch);
        ensure!(
            self.options.overwrites || changed.is_empty(),
            "{} changed since the last apply; remove --overwrite=false to overwrite the changes",
            changed.join(", ")
        );
        let after = match dry_run {
            DryRun::Client => patched(&current, PatchKind::Merge, &patch)?,
            _ => match session.merge(self.target.clone(), &patch, dry_run == DryRun::Server).await {
                Err(error) => self.force_recreate(&current, &wanted, error).await?,
                Ok(after) => after,
            },
        };
        Ok((if is_unchanged(&current, &after) { "unchanged" } else { "configured" }, after))
    }
}

/// Predicts the result for a client-side dry run by merging the manifest into the live object.
fn expected(wanted: &Value, before: Option<Value>, manager: &str) -> Result<ApplyOutcome> {
    let Some(before) = before else { return Ok(("created", wanted.clone())) };
    match merge::three_way(&takeover::previous_manifest(&before, manager), wanted, &before) {
        Some(patch) => Ok(("configured", patched(&before, PatchKind::Merge, &patch)?)),
        None => Ok(("unchanged", before)),
    }
}

/// Returns the API Status in an error, if there is one.
fn api_status(error: &anyhow::Error) -> Option<Value> {
    serde_json::from_slice(details_json(error.downcast_ref::<tonic::Status>()?)?).ok()
}

/// Takes over field ownership and returns the updated object. On a conflict, rereads the object and retries.
async fn take_over(session: &Session, target: &Target, found: Option<Value>, manager: &str) -> Result<Option<Value>> {
    let Some(mut object) = found else { return Ok(None) };
    for pause in client::conflict_pauses() {
        let Some(patch) = takeover::patch(&object, manager) else { break };
        object = match session.patch(target.clone(), Type::Json, &patch, false).await {
            Err(error) if client::has_code(&error, tonic::Code::Aborted) => {
                tokio::time::sleep(pause).await;
                session.get(target.clone(), Representation::Object).await?
            }
            patched => patched.context("take ownership of fields set by earlier commands")?,
        };
    }
    Ok(Some(object))
}
