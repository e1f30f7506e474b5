//! CREATE of a new object.
//!
//! The transaction requires that the name and any allocated addresses are free, and that the namespace is unchanged
//! since it was found not to be terminating. Every object in a namespace was therefore created before the namespace
//! started terminating, and the controller that empties it sees all of them.

use serde_json::{Value, json};
use xebec_kinds::kinds::{CUSTOM_RESOURCE_DEFINITION, NAMESPACE};
use xebec_model::{Reason, Status, value};

use super::ObjectWriter;
use crate::cache::{Stored, keys};
use crate::environment::{generate_name, rfc3339};
use crate::registry::context::{ManagedFieldsOperation, WriteContext};
use crate::registry::quota::{self, Versions};
use crate::registry::storage::contention::Attempts;
use crate::registry::storage::txn::{CommitOutcome, WriteTxn};
use crate::registry::{decode, reservations};
use crate::request::{RequestContext, Target, WriteOptions};

impl ObjectWriter {
    pub(crate) async fn create_object(
        &self,
        cx: &RequestContext,
        target: &Target,
        mut body: Value,
        options: &WriteOptions,
    ) -> Result<Stored, Status> {
        decode::envelope(target, &mut body)?;
        let mut target = target.clone();
        target.name = value::text(&body, "/metadata/name").unwrap_or_default().to_owned();
        options.check_manager("CreateOptions")?;
        self.access.authorize(cx, "create", &target)?;
        if !target.kind.is_stored() {
            return self.virtual_kinds.create_virtual(cx, &target, body, options).await;
        }
        let generate = Some(value::text(&body, "/metadata/generateName").unwrap_or_default().to_owned());
        let generate = generate.filter(|base| target.name.is_empty() && !base.is_empty());
        let mut attempts = Attempts::until(cx.deadline);
        while attempts.next().await {
            if let Some(base) = &generate {
                target.name = generate_name(self.environment.as_ref(), base);
                body["metadata"]["name"] = json!(target.name);
            }
            match self.try_create(cx, &target, &body, options, ManagedFieldsOperation::Update).await? {
                CreateOutcome::Created(stored) => {
                    return self.converter.in_version(target.kind, stored, cx.deadline).await;
                }
                CreateOutcome::AlreadyExists if generate.is_none() => {
                    return Err(Status::already_exists(target.kind, &target.name));
                }
                CreateOutcome::AlreadyExists | CreateOutcome::Conflict => {
                    self.storage.read_barrier(cx.deadline).await?;
                }
            }
        }
        Err(Status::new(
            Reason::ServerTimeout,
            "the object could not be created because of concurrent changes; try again",
        )
        .retry_after(1))
    }

    /// Makes one attempt to create the object in `body`.
    pub(super) async fn try_create(
        &self,
        cx: &RequestContext,
        target: &Target,
        body: &Value,
        options: &WriteOptions,
        ownership: ManagedFieldsOperation,
    ) -> Result<CreateOutcome, Status> {
        let namespace = self.namespace_of(cx, target).await?;
        let definition = self.definitions.definition_of(cx, target.kind).await?;
        let mut draft = body.clone();
        draft["metadata"]["uid"] = json!(options.uid.clone().unwrap_or_else(|| self.environment.uid()));
        draft["metadata"]["creationTimestamp"] = json!(rfc3339(self.environment.now()));
        let context = WriteContext { cx, target, options, old: None, old_in_request_version: None, ownership };
        self.builtin_admission.await_dependencies(&context, &mut draft).await?;
        self.quotas.await_quota_usage(target).await;
        let object = self.pipeline.process_create(&context, draft).await?;
        // Checked after admission, so that a forbidden request gets that error first, as in Kubernetes.
        if ownership != ManagedFieldsOperation::Apply {
            reject_resource_version(body)?;
        }
        let created = Versions { old: None, new: Some(&object) };
        if options.dry_run {
            self.storage.read_barrier(cx.deadline).await?;
            self.quotas.charge(cx, target, created, &mut WriteTxn::default()).await?;
            let exists = self.storage.cached(target).is_some();
            return Ok(if exists {
                CreateOutcome::AlreadyExists
            } else {
                CreateOutcome::Created(Stored { object, revision: 0 })
            });
        }
        let key = keys::object(target.kind, target.namespace.as_deref(), &target.name);
        let mut write = WriteTxn::create(&key, &object, self.storage.lease(cx, target.kind).await?);
        if let Some(namespace) = namespace {
            let namespace_key = keys::object(&NAMESPACE, None, &namespace.object.meta().name);
            match quota::bumps_namespace(target.kind) {
                true => write.also_replace(&namespace_key, namespace.revision, &namespace.object),
                false => write.guard(&namespace_key, namespace.revision),
            }
        }
        if let Some(definition) = definition {
            let key = keys::object(&CUSTOM_RESOURCE_DEFINITION, None, &definition.object.meta().name);
            write.guard(&key, definition.revision);
        }
        let held = reservations::reserved_keys(target.kind, &object);
        write.reserve(&reservations::owner(target), &Default::default(), &held, |key| {
            self.reservations.stale_reservation(target.kind, key)
        });
        let quota_guard = self.quotas.charge(cx, target, created, &mut write).await?;
        let committed = self.storage.commit(cx, write).await;
        drop(quota_guard);
        Ok(match committed? {
            CommitOutcome::Committed(revision) => CreateOutcome::Created(Stored { object, revision }),
            CommitOutcome::ConditionFailed { exists: true } => CreateOutcome::AlreadyExists,
            CommitOutcome::ConditionFailed { exists: false } => CreateOutcome::Conflict,
        })
    }

    /// Returns the object's namespace, which must exist.
    async fn namespace_of(&self, cx: &RequestContext, target: &Target) -> Result<Option<Stored>, Status> {
        let Some(name) = target.namespace.as_deref() else { return Ok(None) };
        let namespace = Target::new(&NAMESPACE, None, name);
        if let Some(found) = self.storage.cached(&namespace) {
            return Ok(Some(found));
        }
        self.storage.read_barrier(cx.deadline).await?;
        self.storage.cached(&namespace).map(Some).ok_or_else(|| Status::not_found(namespace.kind, name))
    }
}

/// The outcome of one attempt.
pub(super) enum CreateOutcome {
    Created(Stored),
    /// An object with that name exists.
    AlreadyExists,
    /// Something else was changed concurrently.
    Conflict,
}

fn reject_resource_version(body: &Value) -> Result<(), Status> {
    match value::text(body, "/metadata/resourceVersion") {
        None | Some("") => Ok(()),
        Some(_) => Err(Status::bad_request("resourceVersion should not be set on objects to be created")),
    }
}
