//! CREATE of kinds that are not stored. A review is returned with its status filled in; a Binding is executed.

mod reviews;

use std::sync::Arc;

use serde_json::Value;
use xebec_kinds::kinds::{BINDING, POD, TOKEN_REVIEW};
use xebec_model::{Object, Status, Subresource};

use super::admission::dynamic::DynamicAdmission;
use super::context::{ManagedFieldsOperation, WriteContext};
use super::decode::{check_fields, reject_if_invalid};
use super::pods::binding::Binder;
use super::storage::Storage;
use crate::authn::bearer::BearerTokens;
use crate::authz::Authorizer;
use crate::cache::Stored;
use crate::environment::Environment;
use crate::request::{RequestContext, Target, WriteOptions};

pub(super) struct VirtualKinds {
    pub(super) storage: Arc<Storage>,
    pub(super) dynamic_admission: Arc<DynamicAdmission>,
    pub(super) binder: Arc<Binder>,
    pub(super) authorizer: Arc<dyn Authorizer>,
    pub(super) tokens: Arc<BearerTokens>,
    pub(super) environment: Arc<dyn Environment>,
}

impl VirtualKinds {
    /// Evaluates a review, or executes a binding.
    pub(super) async fn create_virtual(
        &self,
        cx: &RequestContext,
        target: &Target,
        mut review: Value,
        options: &WriteOptions,
    ) -> Result<Stored, Status> {
        check_fields(
            &WriteContext {
                cx,
                target,
                options,
                old: None,
                old_in_request_version: None,
                ownership: ManagedFieldsOperation::Update,
            },
            &mut review,
        )?;
        target.kind.apply_defaults(&mut review);
        let kind = target.kind;
        let mut review = self
            .dynamic_admission
            .admit_subresource_call(cx, target, (kind.group, kind.version, kind.kind), review, options)
            .await?;
        reject_if_invalid(target, &kind.strategy.validate(&review))?;
        if target.kind == &BINDING {
            let pod = Target::new(&POD, target.namespace.as_deref(), &target.name).subresource(Subresource::Binding);
            return self.binder.assign_node(cx, &pod, &review, options).await;
        }
        if target.kind == &TOKEN_REVIEW {
            // The caller will not retry, so a master with a stale cache must not reject a valid token.
            self.storage.read_barrier(cx.deadline).await?;
        }
        let reviewer = reviews::Reviewer {
            authorizer: self.authorizer.as_ref(),
            tokens: &self.tokens,
            now: self.environment.now(),
        };
        review["status"] = reviewer.evaluate(target.kind, &review, &cx.user).await?;
        Ok(Stored { object: Object::from_value(review)?, revision: 0 })
    }
}
