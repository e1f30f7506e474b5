//! The gRPC service behind `xebec user`. A user is a store record, which [`xebec_apiserver::authn::users`]
//! authenticates, and an ordinary binding.
//!
//! The two cannot be written in one transaction. The token is returned only after both exist, and is revoked before
//! either is deleted, so an interrupted change leaves a record that gives no access and that `revoke` removes.

pub(crate) mod expiry;
mod leftovers;
mod rules;

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::Instant;
use tonic::{Request, Response, Status};
use xebec_apiserver::audit::AuditTarget;
use xebec_apiserver::authn::users::{StoredUser, UserRecord};
use xebec_apiserver::authz::Authorizer;
use xebec_apiserver::authz::cluster::{Access, GROUP, require};
use xebec_apiserver::backend::store_status;
use xebec_apiserver::environment::rfc3339;
use xebec_apiserver::registry::Registry;
use xebec_apiserver::request::{RequestContext, RequestInfo, User, WriteOptions};
use xebec_kinds::kinds::CLUSTER_ROLE;
use xebec_proto::v1::users_server::Users;
use xebec_proto::v1::{
    AddUserRequest, AddUserResponse, ListUsersRequest, ListUsersResponse, ManagedUser, RevokeUserRequest,
    RevokeUserResponse,
};
use xebec_proto::{task, warnings};
use xebec_store::Store;

use crate::grpc::to_grpc_status;
use crate::pki::Pki;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Stops a runaway loop, and keeps the list within one gRPC message.
const MAX_USERS: usize = 10_000;

#[derive(Clone)]
pub(crate) struct UsersService {
    pub(crate) store: Store,
    pub(crate) registry: Registry,
    pub(crate) authorizer: Arc<dyn Authorizer>,
    pub(crate) pki: Arc<Pki>,
}

#[tonic::async_trait]
impl Users for UsersService {
    async fn add_user(&self, request: Request<AddUserRequest>) -> Result<Response<AddUserResponse>, Status> {
        let AddUserRequest { name, role, namespace, ttl_seconds } = request.get_ref();
        let namespace = Some(namespace.as_str()).filter(|namespace| !namespace.is_empty());
        audit(&request, "create", namespace, name);
        let caller = require(&*self.authorizer, &request, access("create", namespace, None))?;
        rules::check_name(name)?;
        let ttl = rules::ttl(*ttl_seconds)?;
        let cx = RequestContext::new(caller, Instant::now() + REQUEST_TIMEOUT);
        self.registry.read_barrier(cx.deadline).await.map_err(to_grpc_status)?;
        let replaced = self.check_new_user(&request)?;
        let inherited = self.bindings_warning(&request, name, replaced.as_ref());
        let mut user = UserRecord::default();
        user.name.clone_from(name);
        user.uid = uuid::Uuid::new_v4().to_string();
        user.role.clone_from(role);
        user.namespace = namespace.map(str::to_owned);
        user.created = self.registry.now();
        user.created_by.clone_from(&cx.user.name);
        user.expires = user.created + ttl;
        let token = user.issue_token(&rand::random());
        let added = Some(message(&user, user.created));
        // In a task of its own, so that a client that disconnects does not interrupt it.
        let adding = task::spawn(self.clone().add(user, replaced, cx));
        adding.await.map_err(|error| Status::internal(error.to_string()))??;
        let mut response =
            Response::new(AddUserResponse { user: added, token, serving_ca: self.pki.cas().serving.bundle() });
        warnings::append(response.metadata_mut(), inherited.as_slice());
        Ok(response)
    }

    async fn list_users(&self, request: Request<ListUsersRequest>) -> Result<Response<ListUsersResponse>, Status> {
        let namespace = Some(request.get_ref().namespace.as_str()).filter(|namespace| !namespace.is_empty());
        audit(&request, "list", namespace, "");
        require(&*self.authorizer, &request, access("list", namespace, None))?;
        self.store.read_barrier(Instant::now() + REQUEST_TIMEOUT).await.map_err(store_status)?;
        let stored = StoredUser::list(&self.store.state());
        let selected = stored.iter().map(StoredUser::record);
        let selected = selected.filter(|user| namespace.is_none() || user.namespace.as_deref() == namespace);
        let users = selected.map(|user| message(user, self.registry.now())).collect();
        Ok(Response::new(ListUsersResponse { users }))
    }

    async fn revoke_user(&self, request: Request<RevokeUserRequest>) -> Result<Response<RevokeUserResponse>, Status> {
        let name = &request.get_ref().name;
        self.store.read_barrier(Instant::now() + REQUEST_TIMEOUT).await.map_err(store_status)?;
        let stored = StoredUser::get(&self.store.state(), name);
        let namespace = stored.as_ref().and_then(|stored| stored.record().namespace.as_deref());
        audit(&request, "delete", namespace, name);
        let caller = require(&*self.authorizer, &request, access("delete", namespace, Some(name)))?;
        let stored = stored.ok_or_else(|| {
            Status::not_found(format!("user {name:?} not found: only those in `xebec user list` can be revoked"))
        })?;
        self.remove(&stored, caller).await?;
        let mut response = Response::new(RevokeUserResponse {});
        warnings::append(response.metadata_mut(), &self.leftovers(&request, &stored));
        Ok(response)
    }
}

impl UsersService {
    /// Returns the expired or revoked user that the new one replaces.
    fn check_new_user(&self, request: &Request<AddUserRequest>) -> Result<Option<StoredUser>, Status> {
        let AddUserRequest { name, role, .. } = request.get_ref();
        if self.registry.cache().get(&CLUSTER_ROLE, None, role).is_none() {
            let message = format!("role {role:?} does not exist: use view, edit, admin or another ClusterRole");
            return Err(Status::invalid_argument(message));
        }
        let state = self.store.state();
        let replaced = StoredUser::get(&state, name);
        match replaced.as_ref().map(StoredUser::record) {
            Some(old) if old.is_valid(self.registry.now()) => return Err(exists(name)),
            Some(old) => {
                require(&*self.authorizer, request, access("delete", old.namespace.as_deref(), Some(name)))?;
            }
            None if StoredUser::count(&state) >= MAX_USERS => {
                let message =
                    format!("the limit of {MAX_USERS} users is reached: remove some with `xebec user revoke`");
                return Err(Status::failed_precondition(message));
            }
            None => {}
        }
        // The token has all permissions that are bound to its name.
        let impersonation =
            Access { verb: "impersonate", group: "", resource: "users", namespace: None, name: Some(name) };
        if require(&*self.authorizer, request, impersonation).is_err()
            && !self.other_bindings(name, replaced.as_ref()).is_empty()
        {
            return Err(Status::permission_denied(format!(
                "roles are already bound to the name {name:?}, which you may not impersonate; choose another name"
            )));
        }
        Ok(replaced)
    }

    async fn add(self, user: UserRecord, replaced: Option<StoredUser>, cx: RequestContext) -> Result<(), Status> {
        if let Some(replaced) = replaced {
            self.remove(&replaced, cx.user.clone()).await?;
        }
        if !self.store.txn(user.create(), cx.deadline).await.map_err(store_status)?.succeeded {
            return Err(exists(&user.name));
        }
        // As the caller, so that admission rejects a role that the caller does not hold.
        let target = rules::binding_target(&user);
        let bound = self.registry.create(&cx, &target, rules::binding(&user), &WriteOptions::default()).await;
        let Err(status) = bound else { return Ok(()) };
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        self.store.read_barrier(deadline).await.map_err(store_status)?;
        let stored = StoredUser::get(&self.store.state(), &user.name);
        if let Some(stored) = stored.filter(|stored| stored.record().uid == user.uid) {
            self.store.txn_freeing(stored.delete(), deadline).await.map_err(store_status)?;
        }
        Err(to_grpc_status(status))
    }

    async fn remove(&self, stored: &StoredUser, caller: Arc<User>) -> Result<(), Status> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        if !self.store.txn_freeing(stored.revoke(), deadline).await.map_err(store_status)?.succeeded {
            return Err(Status::aborted("the user was removed or replaced in the meantime"));
        }
        let binding = rules::binding_target(stored.record());
        let cx = RequestContext::internal().impersonated_by(Some(caller));
        self.registry.delete_if_exists(&cx, &binding).await.map_err(|status| {
            let message = status.message;
            Status::failed_precondition(format!("the token is revoked, but its binding remains; try again: {message}"))
        })?;
        self.store.txn_freeing(stored.delete(), deadline).await.map(drop).map_err(store_status)
    }
}

/// Invalidates all tokens. The records remain, so that an administrator sees whom to add again.
pub(crate) async fn revoke_all(store: &Store, deadline: Instant) -> Result<(), Status> {
    for stored in StoredUser::list(&store.state()).iter().filter(|stored| !stored.record().is_revoked()) {
        store.txn(stored.revoke(), deadline).await.map_err(store_status)?;
    }
    Ok(())
}

fn access<'a>(verb: &'a str, namespace: Option<&'a str>, name: Option<&'a str>) -> Access<'a> {
    Access { namespace, name, ..Access::cluster(verb, "users") }
}

fn exists(name: &str) -> Status {
    Status::failed_precondition(format!(
        "user {name:?} exists: grant more with `xebec create rolebinding --user {name}`, or revoke the user first"
    ))
}

fn audit<T>(request: &Request<T>, verb: &'static str, namespace: Option<&str>, name: &str) {
    let Some(target) = request.extensions().get::<AuditTarget>() else { return };
    target.set(RequestInfo {
        verb,
        is_resource: true,
        group: GROUP.to_owned(),
        resource: "users".to_owned(),
        namespace: namespace.map(str::to_owned),
        name: name.to_owned(),
        ..RequestInfo::default()
    });
}

fn message(user: &UserRecord, now: Timestamp) -> ManagedUser {
    let state = if user.is_revoked() {
        "revoked"
    } else if user.is_valid(now) {
        "valid"
    } else {
        "expired"
    };
    ManagedUser {
        name: user.name.clone(),
        role: user.role.clone(),
        namespace: user.namespace.clone().unwrap_or_default(),
        created: rfc3339(user.created),
        created_by: user.created_by.clone(),
        expires: rfc3339(user.expires),
        last_used: user.last_used.map(rfc3339).unwrap_or_default(),
        state: state.to_owned(),
    }
}
