//! Finds the access that outlives a user: other bindings of the name, and the users and join tokens that they created.

use tonic::Request;
use xebec_apiserver::authn::users::StoredUser;
use xebec_apiserver::authz::cluster::{Access, require};
use xebec_apiserver::authz::rbac;
use xebec_apiserver::request::Target;
use xebec_kinds::kinds::{CLUSTER_ROLE_BINDING, ROLE_BINDING};
use xebec_model::value;

use super::{UsersService, access, rules};
use crate::bootstrap::tokens::Tokens;

/// Warnings travel in headers.
const MAX_NAMES: usize = 8;

impl UsersService {
    pub(super) fn other_bindings(&self, name: &str, user: Option<&StoredUser>) -> Vec<Target> {
        let own = user.map(|user| rules::binding_target(user.record()));
        let mut found = Vec::new();
        for kind in [&CLUSTER_ROLE_BINDING, &ROLE_BINDING] {
            let bindings = self.registry.cache().list(kind, None);
            let naming = bindings.iter().filter(|binding| {
                value::list(&binding.to_value(), "/subjects").iter().any(|subject| rules::is_subject(subject, name))
            });
            let metas = naming.map(|binding| binding.object.meta());
            found.extend(metas.map(|meta| Target::new(kind, meta.namespace.as_deref(), &meta.name)));
        }
        found.retain(|other| own.as_ref().is_none_or(|own| own.name != other.name || own.namespace != other.namespace));
        found
    }

    pub(super) fn bindings_warning<T>(
        &self,
        request: &Request<T>,
        name: &str,
        user: Option<&StoredUser>,
    ) -> Option<String> {
        let bindings = self.other_bindings(name, user).into_iter().map(|Target { kind, namespace, name, .. }| {
            let namespace = namespace.as_deref();
            let access = Access { verb: "list", group: rbac::GROUP, resource: kind.plural, namespace, name: None };
            let place = namespace.map(|namespace| format!(" in {namespace}")).unwrap_or_default();
            self.may(request, access).then(|| format!("{} {name}{place}", kind.kind))
        });
        listing(&format!("any user named {name} also gets the roles of"), bindings.collect())
    }

    /// Returns warnings. What the caller may not list is only counted.
    pub(super) fn leftovers<T>(&self, request: &Request<T>, revoked: &StoredUser) -> Vec<String> {
        let name = &revoked.record().name;
        let now = self.registry.now();
        let users = StoredUser::list(&self.store.state());
        let users = users.iter().map(StoredUser::record).filter(|user| user.created_by == *name && user.is_valid(now));
        let users = users
            .map(|user| self.may(request, access("list", user.namespace.as_deref(), None)).then(|| user.name.clone()));
        let tokens = Tokens::new(self.store.clone(), self.pki.clone()).all().unwrap_or_default();
        let tokens = tokens.into_iter().filter(|token| token.created_by == *name && !token.is_expired(now));
        let tokens = tokens.map(|token| self.may(request, Access::cluster("list", "tokens")).then_some(token.id));
        let warnings = [
            self.bindings_warning(request, name, Some(revoked)),
            listing(&format!("users that {name} added stay valid until `xebec user revoke`:"), users.collect()),
            listing(
                &format!("join tokens that {name} created stay valid until `xebec token delete`:"),
                tokens.collect(),
            ),
        ];
        warnings.into_iter().flatten().collect()
    }

    fn may<T>(&self, request: &Request<T>, access: Access<'_>) -> bool {
        require(&*self.authorizer, request, access).is_ok()
    }
}

fn listing(start: &str, items: Vec<Option<String>>) -> Option<String> {
    let count = items.len();
    let mut names: Vec<String> = items.into_iter().flatten().take(MAX_NAMES).collect();
    if names.len() < count {
        names.push(format!("{} not shown here", count - names.len()));
    }
    (count > 0).then(|| format!("{start} {}", names.join(", ")))
}
