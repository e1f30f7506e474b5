//! The registry: the seven API verbs, implemented once for all kinds. Every write to the cluster passes through it.
//!
//! ```text
//!  REST ─┐                         ┌─ reads: barrier ─► watch cache
//!  gRPC ─┼─► authorize ─► verb ────┤
//!  internal ┘                      └─ writes: decode ─► default ─► admit, call webhooks ─► validate ─► one guarded transaction
//! ```
//!
//! A write reads the object from the watch cache, computes the new one, and proposes a transaction that succeeds only
//! if the object is still at the revision that was read. If it is not, a patch or an update without a resource version
//! starts over from the new state; any other caller gets a conflict. Everything nondeterministic (time, UID, generated
//! names, addresses) is resolved before the proposal.
//!
//! Every write except delete, bind and evict records field ownership (`write::ownership`); server-side apply computes
//! its own (`write::apply`).
//!
//! A rejection or a no-op may be caused by a stale cache, so it is final only if the object is unchanged once the cache
//! has caught up (`guaranteed_update`).
//!
//! [`Registry`] only forwards each call to a component; `assembly` wires them. Each uses only those on lower lines:
//!
//! ```text
//!  write                           create, update, patch and apply, and the pipeline that they share
//!  virtual_kinds                   kinds that are not stored: reviews and Bindings
//!  pods token                      binding, eviction and streams of pods; ServiceAccount tokens
//!  delete                          finalizers, grace periods and collections
//!  read                            get, list and watch
//!  admission guaranteed_update     calls plugins, policies and webhooks; retries a change on conflicts
//!  reservations quota              Service addresses, node ports and other unique values; ResourceQuotas
//!  definitions access versions     CustomResourceDefinitions; authorization; conversion between versions
//!  storage                         the cache and the store, transactions, and the encryption of Secrets
//!  context decode scale            the context of a write; checks of request bodies; the Scale view
//! ```

mod access;
mod admission;
mod assembly;
mod context;
mod decode;
mod definitions;
mod delete;
mod guaranteed_update;
mod pods;
mod quota;
pub(crate) mod read;
mod reservations;
mod scale;
mod storage;
mod token;
mod versions;
mod virtual_kinds;
mod write;

#[cfg(test)]
mod tests;

use std::sync::Arc;

pub use assembly::RegistryParts;
pub use delete::collection::DeletedCollection;
pub use pods::streams::{ContainerLocation, PodAccess, PodLocation};
pub use read::items::Items;
pub use read::watch::{WatchEvent, WatchStream};
use serde_json::Value;
pub use storage::stamp::Stamp;
use tokio::time::Instant;
pub use write::apply::{ApplyConfiguration, ApplyOutcome};
pub use xebec_kinds::patch::PatchKind;
use xebec_model::{Reason, Status, Subresource};

use self::assembly::Components;
use crate::authn::certificate::ClientCertificate;
use crate::authn::credentials::{CertificateStatus, certificate_status};
use crate::authn::service_account::Issuers;
use crate::authz::Attributes;
// The registry's request and response types.
pub use crate::backend::Backend;
use crate::cache::{Cache, CachedObject};
pub use crate::cache::{DeleteOutcome, Listing, Stored, keys};
pub use crate::environment::{Environment, SystemEnvironment, rfc3339};
pub use crate::outbound::node_error;
pub use crate::request::{
    DeleteOptions, FieldValidation, Freshness, ListOptions, Patch, Preconditions, Propagation, RequestContext, Scope,
    Target, Warnings, WatchFrom, WatchOptions, WriteOptions,
};

/// The registry. Clones are handles to the same instance.
#[derive(Clone)]
pub struct Registry {
    components: Arc<Components>,
}

impl Registry {
    pub fn new(parts: RegistryParts) -> Registry {
        Registry { components: Arc::new(Components::new(parts)) }
    }

    /// Adds a [`Stamp`] to every later write.
    pub fn stamp_writes(&self) {
        self.components.storage.stamp_clock.get_or_init(|| self.components.environment.clone());
    }

    /// Converts objects that were stored earlier to the scope's version, and returns those that the options select. The
    /// caller has authorized the request.
    pub async fn select_past(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        options: &ListOptions,
        mut objects: Vec<Stored>,
    ) -> Result<Vec<Stored>, Status> {
        objects.retain(|stored| options.labels.matches(&stored.object.meta().labels));
        let mut objects = self.components.reader.converter.all_in_version(scope.kind, objects, cx.deadline).await?;
        objects
            .retain(|stored| CachedObject::new(stored.clone()).matches(scope.kind, &options.labels, &options.fields));
        Ok(objects)
    }

    /// The watch cache that this registry reads.
    pub fn cache(&self) -> &Arc<Cache> {
        &self.components.cache
    }

    /// Returns the public keys of ServiceAccount tokens as a JSON Web Key Set.
    pub fn token_keys(&self) -> serde_json::Value {
        self.components.tokens.accounts().key_set()
    }

    /// Returns the current time of the registry's environment.
    pub fn now(&self) -> jiff::Timestamp {
        self.components.environment.now()
    }

    /// The issuers under which tokens are issued and accepted.
    pub fn token_issuers(&self) -> &Issuers {
        self.components.tokens.accounts().issuers()
    }

    /// Waits until every write acknowledged before this call is in the cache. Returns that revision.
    pub async fn read_barrier(&self, deadline: Instant) -> Result<u64, Status> {
        self.components.storage.read_barrier(deadline).await
    }

    /// Checks with a linearizable read whether a node's certificate was revoked, as it is by the deletion of its Node.
    pub async fn is_revoked(&self, certificate: &ClientCertificate, deadline: Instant) -> Result<bool, Status> {
        self.read_barrier(deadline).await?;
        Ok(certificate_status(&self.components.storage.store.state(), certificate) != CertificateStatus::Good)
    }

    /// Returns the latest object, or a subresource that is an object, such as `status` or `scale`.
    pub async fn get(&self, cx: &RequestContext, target: &Target) -> Result<Stored, Status> {
        self.components.reader.get(cx, target).await
    }

    /// Like `get`, with the given freshness. [`Freshness::Any`] works without a quorum.
    pub async fn get_fresh(
        &self,
        cx: &RequestContext,
        target: &Target,
        freshness: Freshness,
    ) -> Result<Stored, Status> {
        self.components.reader.get_fresh(cx, target, freshness).await
    }

    /// Returns one page of the objects in `scope`.
    pub async fn list(&self, cx: &RequestContext, scope: &Scope, options: &ListOptions) -> Result<Listing, Status> {
        self.components.reader.list(cx, scope, options).await
    }

    /// Like `list`, but produces the objects lazily.
    pub async fn list_lazy(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        options: &ListOptions,
    ) -> Result<Listing<Items>, Status> {
        self.components.reader.list_lazy(cx, scope, options).await
    }

    /// Watches the objects in `scope`.
    pub async fn watch(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        options: &WatchOptions,
    ) -> Result<WatchStream, Status> {
        self.components.reader.watch(cx, scope, options).await
    }

    /// Ends all open watches as if they had timed out, so that their clients resume them.
    pub fn end_watches(&self) {
        self.components.reader.end_watches.notify_waiters();
    }

    /// Creates the object in `body`. The target's name may be empty if the body names the object.
    pub async fn create(
        &self,
        cx: &RequestContext,
        target: &Target,
        body: Value,
        options: &WriteOptions,
    ) -> Result<Stored, Status> {
        decode::check_subresource(target)?;
        let Components { dynamic_admission, writer, binder, evictor, token_issuer, .. } = &*self.components;
        let cx = &dynamic_admission.extend_deadline_for_webhooks(cx, target.kind);
        match target.subresource {
            None => writer.create_object(cx, target, body, options).await,
            Some(Subresource::Binding) => binder.bind(cx, target, body, options).await,
            Some(Subresource::Eviction) => evictor.evict(cx, target, body, options).await,
            Some(Subresource::Token) => token_issuer.issue_token(cx, target, body, options).await,
            Some(_) => Err(Status::method_not_supported(target.kind, "create")),
        }
    }

    /// Replaces the target with `body`. An update that changes nothing writes nothing.
    pub async fn update(
        &self,
        cx: &RequestContext,
        target: &Target,
        body: Value,
        options: &WriteOptions,
    ) -> Result<Stored, Status> {
        self.components.writer.update(cx, target, body, options).await
    }

    /// Applies `patch` to the target.
    pub async fn patch(
        &self,
        cx: &RequestContext,
        target: &Target,
        patch: &Patch,
        options: &WriteOptions,
    ) -> Result<Stored, Status> {
        self.components.writer.patch(cx, target, patch, options).await
    }

    /// Applies `body` as a merge patch, with `manager` as the field manager.
    pub async fn merge(&self, cx: &RequestContext, target: &Target, body: Value, manager: &str) -> Result<(), Status> {
        let patch = Patch { kind: PatchKind::Merge, body };
        self.patch(cx, target, &patch, &WriteOptions::by(manager)).await.map(drop)
    }

    /// Like `merge`, but creates the object from `body` if it does not exist.
    pub async fn merge_or_create(
        &self,
        cx: &RequestContext,
        target: &Target,
        body: Value,
        manager: &str,
    ) -> Result<(), Status> {
        match self.merge(cx, target, body.clone(), manager).await {
            Err(status) if status.reason == Reason::NotFound => {}
            merged => return merged,
        }
        match self.create(cx, target, body.clone(), &WriteOptions::by(manager)).await {
            // Created concurrently.
            Err(status) if status.reason == Reason::AlreadyExists => self.merge(cx, target, body, manager).await,
            created => created.map(drop),
        }
    }

    /// Applies a configuration to the target, as the field manager given in `options`.
    pub async fn apply(
        &self,
        cx: &RequestContext,
        target: &Target,
        configuration: &ApplyConfiguration,
        options: &WriteOptions,
    ) -> Result<ApplyOutcome, Status> {
        self.components.writer.apply(cx, target, configuration, options).await
    }

    /// Removes the target, or marks it for removal once its finalizers are done and its grace period is over.
    pub async fn delete(
        &self,
        cx: &RequestContext,
        target: &Target,
        options: &DeleteOptions,
    ) -> Result<DeleteOutcome, Status> {
        self.components.deleter.delete(cx, target, options).await
    }

    /// Like `delete`, but succeeds if the target does not exist.
    pub async fn delete_if_exists(&self, cx: &RequestContext, target: &Target) -> Result<(), Status> {
        match self.delete(cx, target, &DeleteOptions::default()).await {
            Err(status) if status.reason != Reason::NotFound => Err(status),
            _ => Ok(()),
        }
    }

    /// Deletes the objects in `scope` that `list` selects. An object that is already deleted is not an error. Memory
    /// use does not grow with the number of objects.
    pub async fn delete_collection(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        list: &ListOptions,
        options: &DeleteOptions,
    ) -> Result<DeletedCollection, Status> {
        self.components.deleter.delete_collection(cx, scope, list, options).await
    }

    /// Authorizes access to the target's subresource and locates the pod.
    pub async fn locate_pod(
        &self,
        cx: &RequestContext,
        access: PodAccess,
        target: &Target,
    ) -> Result<PodLocation, Status> {
        self.components.pod_locator.locate_pod(cx, access, target).await
    }

    /// Authorizes access to the target's subresource (`log`, `exec`) and locates the container.
    pub async fn locate_container(
        &self,
        cx: &RequestContext,
        access: PodAccess,
        target: &Target,
        container: &str,
    ) -> Result<ContainerLocation, Status> {
        self.components.pod_locator.locate_container(cx, access, target, container).await
    }

    /// Rejects a verb that the kind does not support or that the caller is not authorized for, and access to Secrets
    /// while this master cannot decrypt all of them.
    pub(crate) fn authorize(&self, cx: &RequestContext, verb: &str, target: &Target) -> Result<(), Status> {
        self.components.access.authorize(cx, verb, target)
    }

    /// Authorizes watching what a list selects.
    pub(crate) fn authorize_watch(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        options: &ListOptions,
    ) -> Result<(), Status> {
        self.components.access.authorize_scope(cx, "watch", scope, &options.fields)
    }

    /// Authorizes a request for a resource that the registry does not store.
    pub fn authorize_attributes(&self, attributes: &Attributes<'_>) -> Result<(), Status> {
        self.components.access.authorize_attributes(attributes)
    }

    /// Authorizes a request for a non-resource path, such as discovery.
    pub fn authorize_path(&self, cx: &RequestContext, verb: &str, path: &str) -> Result<(), Status> {
        self.components.access.authorize_path(cx, verb, path)
    }

    /// Runs policies and webhooks for a CONNECT request. `options` are those of the stream, such as PodExecOptions.
    pub(crate) async fn admit_connect(
        &self,
        cx: &RequestContext,
        target: &Target,
        kind: &'static str,
        options: Value,
    ) -> Result<(), Status> {
        self.components.dynamic_admission.admit_connect(cx, target, kind, options).await
    }

    /// Rewrites Secrets until all are stored according to the policy. Runs on the leader. Returns the revision of that
    /// policy.
    pub async fn rewrite_outdated_secrets(&self) -> Result<u64, Status> {
        self.components.secret_rewriter.rewrite_outdated_secrets().await
    }
}
