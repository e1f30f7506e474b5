//! The steps of every write before it is proposed: field checks, defaulting, preparation, admission and validation.

use std::sync::Arc;

use serde_json::Value;
use xebec_kinds::Kind;
use xebec_model::FieldErrors;
use xebec_model::storage::TRANSFER;
use xebec_model::{Object, Status};

use super::ownership::track_ownership;
use crate::admission::Operation;
use crate::blocking::run_blocking;
use crate::conversion::Conversions;
use crate::environment::Environment;
use crate::registry::admission::builtin::BuiltinAdmission;
use crate::registry::admission::dynamic::DynamicAdmission;
use crate::registry::context::{ManagedFieldsOperation, WriteContext};
use crate::registry::decode::{check_fields, reject_if_invalid};
use crate::registry::definitions::Definitions;
use crate::registry::reservations::Reservations;
use crate::request::User;

pub(crate) struct Pipeline {
    pub(crate) reservations: Arc<Reservations>,
    pub(crate) definitions: Arc<Definitions>,
    pub(crate) builtin_admission: Arc<BuiltinAdmission>,
    pub(crate) dynamic_admission: Arc<DynamicAdmission>,
    pub(crate) conversions: Arc<Conversions>,
    pub(crate) environment: Arc<dyn Environment>,
}

impl Pipeline {
    /// Runs a new object through the pipeline and returns it ready to store.
    pub(crate) async fn process_create(&self, context: &WriteContext<'_>, mut object: Value) -> Result<Object, Status> {
        let kind = context.target.kind;
        check_fields(context, &mut object)?;
        if context.ownership != ManagedFieldsOperation::Apply {
            object = self.conversions.to_storage_version(kind, object, context.cx.deadline).await?;
        }
        let kind = kind.stored();
        kind.apply_defaults(&mut object);
        self.reservations.default_ip_family(kind, &mut object, None);
        kind.prepare_create(&mut object);
        track_ownership(self.environment.as_ref(), context, &mut object)?;
        self.builtin_admission.mutate(context, Operation::Create, &mut object)?;
        self.dynamic_admission.admit_mutating(context, Operation::Create, &mut object).await?;
        self.definitions.establish(context.target, &mut object)?;
        kind.apply_defaults(&mut object);
        self.reservations.allocate(context.target, &mut object, None)?;
        let errors = validate(context.target.kind, |kind| kind.validate_create(&object));
        reject_if_invalid(context.target, &errors)?;
        self.builtin_admission.admit(context, Operation::Create, &mut object)?;
        self.dynamic_admission.admit_validating(context, Operation::Create, &object).await?;
        Object::from_value(object)
    }

    /// Runs an updated object or subresource through the pipeline and returns it ready to store.
    pub(crate) async fn process_update(&self, context: &WriteContext<'_>, mut object: Value) -> Result<Object, Status> {
        let kind = context.target.kind;
        let Some(old) = context.old else { return Err(Status::internal("an update without an object to update")) };
        check_fields(context, &mut object)?;
        if context.ownership != ManagedFieldsOperation::Apply {
            object = self.conversions.to_storage_version(kind, object, context.cx.deadline).await?;
        }
        let kind = kind.stored();
        kind.apply_defaults(&mut object);
        let part = context.target.subresource.filter(|part| part.is_object_view());
        match part {
            Some(part) => kind.prepare_subresource_update(part, &mut object, old),
            None => {
                self.reservations.default_ip_family(kind, &mut object, Some(old));
                kind.prepare_update(&mut object, old);
            }
        }
        track_ownership(self.environment.as_ref(), context, &mut object)?;
        self.builtin_admission.mutate(context, Operation::Update, &mut object)?;
        self.dynamic_admission.admit_mutating(context, Operation::Update, &mut object).await?;
        self.definitions.establish(context.target, &mut object)?;
        kind.apply_defaults(&mut object);
        self.reservations.allocate(context.target, &mut object, Some(old))?;
        let errors = validate(context.target.kind, |kind| match part {
            Some(part) => kind.validate_part_update(part, &object, old),
            None => kind.validate_update(&object, relocated_volume(context, &object, old).as_ref().unwrap_or(old)),
        });
        reject_if_invalid(context.target, &errors)?;
        self.builtin_admission.admit(context, Operation::Update, &mut object)?;
        self.dynamic_admission.admit_validating(context, Operation::Update, &object).await?;
        Object::from_value(object)
    }
}

/// Returns the old volume at the new one's place, if the masters end its move. For all others, the place is immutable.
fn relocated_volume(context: &WriteContext<'_>, new: &Value, old: &Value) -> Option<Value> {
    let is_in_transfer = old["kind"] == "PersistentVolume" && old["metadata"]["annotations"][TRANSFER].is_string();
    if !is_in_transfer || *context.cx.user != User::api_server() {
        return None;
    }
    let mut relocated = old.clone();
    for field in ["/spec/local", "/spec/nodeAffinity"] {
        *relocated.pointer_mut(field)? = new.pointer(field)?.clone();
    }
    Some(relocated)
}

/// Validates an object in its storage version. Without a conversion webhook, a custom resource still has the shape of
/// the requested version, and Kubernetes holds it only to that version's schema.
fn validate(requested: &'static Kind, check: impl Fn(&Kind) -> FieldErrors) -> FieldErrors {
    let run = |kind: &Kind| run_blocking(kind.runs_expressions(), || check(kind));
    let errors = run(requested.stored());
    let is_unconverted =
        requested.custom.is_some() && requested.kept_as.is_some() && requested.conversion_webhook().is_none();
    if is_unconverted && !errors.is_empty() { run(requested) } else { errors }
}
