//! Resolves the parameters of a policy from the watch cache: the objects that its binding names or selects.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use xebec_kinds::Kind;
use xebec_model::cel::Value;

use super::binding::{Binding, ParamRef, ParamSelection};
use crate::cache::{Cache, Stored};

/// The maximum number of namespaces for which a binding caches parameters. The cache is cleared when it is full.
const MAX_CACHED_NAMESPACES: usize = 256;

/// The parameters of a binding by namespace, each with the revision of their kind. Objects are looked up and converted
/// once per change instead of once per request.
#[derive(Default)]
pub(super) struct ParamCache(Mutex<BTreeMap<Option<String>, CachedParams>>);

/// Parameter objects. The policy is evaluated once for each.
pub(super) type Params = Arc<[Value]>;

/// Parameters and the revision at which they were read.
type CachedParams = (u64, Params);

impl Binding {
    /// Returns the parameters for a request in `namespace`: a single `null` if the policy takes none, or an empty list
    /// if none are found and that is allowed. An error means that the policy cannot be evaluated.
    pub(super) fn params(&self, cache: &Cache, namespace: Option<&str>) -> Result<Params, String> {
        let (Some((api_version, kind_name)), Some(reference)) = (&self.policy.param_kind, &self.params) else {
            return Ok([Value::Null].into());
        };
        let kind = cache.catalogue().find_api_version(api_version, kind_name);
        let kind = kind.ok_or_else(|| {
            format!("failed to configure policy: failed to find resource referenced by paramKind: '{api_version}, Kind={kind_name}'")
        })?;
        let namespace = param_namespace(kind, reference, namespace)?;
        let found = self
            .param_cache
            .get_or_insert(namespace, cache.kind_revision(kind), |namespace| find(cache, kind, reference, namespace));
        if found.is_empty() && !reference.allow_missing {
            return Err("no params found for policy binding with `Deny` parameterNotFoundAction".to_owned());
        }
        Ok(found)
    }
}

impl ParamCache {
    fn get_or_insert(
        &self,
        namespace: Option<&str>,
        revision: u64,
        find: impl FnOnce(Option<&str>) -> Params,
    ) -> Params {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = namespace.map(str::to_owned);
        if let Some((_, found)) = cached.get(&key).filter(|(cached_revision, _)| *cached_revision == revision) {
            return found.clone();
        }
        if cached.len() >= MAX_CACHED_NAMESPACES {
            cached.clear();
        }
        let found = find(namespace);
        cached.insert(key, (revision, found.clone()));
        found
    }
}

/// Returns the namespace of the parameters: the one in `paramRef`, or else that of the request.
fn param_namespace<'a>(
    kind: &Kind,
    reference: &'a ParamRef,
    request: Option<&'a str>,
) -> Result<Option<&'a str>, String> {
    match (kind.is_namespaced(), reference.namespace.as_deref(), request) {
        (false, None, _) => Ok(None),
        (false, Some(_), _) => {
            Err("paramRef.namespace must not be provided for a cluster-scoped `paramKind`".to_owned())
        }
        (true, Some(explicit), _) => Ok(Some(explicit)),
        (true, None, Some(request)) => Ok(Some(request)),
        (true, None, None) => {
            Err("cannot use namespaced paramRef in policy binding that matches cluster-scoped resources".to_owned())
        }
    }
}

fn find(cache: &Cache, kind: &Kind, reference: &ParamRef, namespace: Option<&str>) -> Params {
    let found: Vec<Stored> = match &reference.selection {
        ParamSelection::Named(name) => cache.get(kind, namespace, name).into_iter().collect(),
        ParamSelection::Selected(selector) => {
            let mut candidates = cache.list(kind, namespace);
            candidates.retain(|stored| selector.matches(&stored.object.meta().labels));
            candidates
        }
    };
    let value = |stored: Stored| {
        let mut object = stored.to_value();
        kind.read_stored(&mut object);
        Value::from(&object)
    };
    found.into_iter().map(value).collect()
}
