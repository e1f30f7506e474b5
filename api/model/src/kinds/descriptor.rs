//! The API discovery information of a kind: its names, scope, verbs and subresources.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

use k8s_openapi::api::core::v1::ObjectReference;

use super::{CORE_GROUP, Subresource};

/// Whether objects are namespaced or cluster-scoped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    Cluster,
    Namespaced,
}

/// An API verb.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verb {
    Get,
    List,
    Watch,
    Create,
    Update,
    Patch,
    Delete,
    DeleteCollection,
}

impl Verb {
    /// All verbs, in alphabetical order.
    pub const ALL: &'static [Self] = &[
        Self::Create,
        Self::Delete,
        Self::DeleteCollection,
        Self::Get,
        Self::List,
        Self::Patch,
        Self::Update,
        Self::Watch,
    ];

    /// Returns the name used in discovery and RBAC rules.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::List => "list",
            Self::Watch => "watch",
            Self::Create => "create",
            Self::Update => "update",
            Self::Patch => "patch",
            Self::Delete => "delete",
            Self::DeleteCollection => "deletecollection",
        }
    }
}

/// The names, scope, verbs and subresources of one version of a kind.
pub struct KindDescriptor {
    /// The API group; empty for the core group.
    pub group: &'static str,
    pub version: &'static str,
    pub kind: &'static str,
    /// The list kind. If empty, it is the kind followed by `List`.
    pub list_kind: &'static str,
    /// The plural resource name, used in URL paths.
    pub plural: &'static str,
    /// The singular resource name.
    pub singular: &'static str,
    /// Abbreviations, such as `po`.
    pub short_names: &'static [&'static str],
    /// The resource categories, such as `all`.
    pub categories: &'static [&'static str],
    pub scope: Scope,
    pub subresources: &'static [Subresource],
    /// The supported verbs.
    pub verbs: &'static [Verb],
    /// For an alternative version or group, the kind in whose form the objects are stored.
    pub stored_as: Option<&'static KindDescriptor>,
}

impl KindDescriptor {
    /// The base for most kinds: a namespaced kind in the core group, with all verbs.
    pub const BASE: Self = Self {
        group: CORE_GROUP,
        version: "v1",
        kind: "",
        list_kind: "",
        plural: "",
        singular: "",
        short_names: &[],
        categories: &[],
        scope: Scope::Namespaced,
        subresources: &[],
        verbs: Verb::ALL,
        stored_as: None,
    };

    /// Returns the API version, such as `v1` or `apps/v1`.
    pub fn api_version(&self) -> String {
        if self.group.is_empty() { self.version.to_owned() } else { format!("{}/{}", self.group, self.version) }
    }

    /// Returns the qualified resource name, such as `pods` or `deployments.apps`.
    pub fn resource(&self) -> String {
        if self.group.is_empty() { self.plural.to_owned() } else { format!("{}.{}", self.plural, self.group) }
    }

    /// Returns the name of the list kind.
    pub fn list_kind(&self) -> String {
        if self.list_kind.is_empty() { format!("{}List", self.kind) } else { self.list_kind.to_owned() }
    }

    pub fn is_namespaced(&self) -> bool {
        self.scope == Scope::Namespaced
    }

    /// Whether objects are stored. Create-only kinds are reviews that are answered immediately, and read-only kinds are
    /// computed for each request.
    pub fn is_stored(&self) -> bool {
        [Verb::Create, Verb::Get].iter().all(|verb| self.verbs.contains(verb))
    }

    /// Whether the kind supports `verb`, spelled as in [`Verb::as_str`].
    pub fn allows(&self, verb: &str) -> bool {
        self.verbs.iter().any(|supported| supported.as_str() == verb)
    }

    pub fn has(&self, subresource: Subresource) -> bool {
        self.subresources.contains(&subresource)
    }

    /// Whether `reference` points to an object of this kind, in any version. A reference without `apiVersion` means the
    /// built-in kind.
    pub fn is_referenced_by(&self, reference: &ObjectReference) -> bool {
        let version = reference.api_version.as_deref().unwrap_or_default();
        let group = version.split_once('/').map_or("", |(group, _)| group);
        reference.kind.as_deref() == Some(self.kind) && (version.is_empty() || group == self.group)
    }

    fn has_name(&self, name: &str) -> bool {
        self.plural == name || self.singular == name || self.short_names.contains(&name)
    }

    fn matches_group_suffix(&self, rest: &str) -> bool {
        rest.is_empty() || rest == self.group || rest == format!("{}.{}", self.version, self.group)
    }

    /// Whether a user-supplied resource name in lower case means this kind.
    pub(super) fn matches_name(&self, word: &str) -> bool {
        let (name, rest) = word.split_once('.').unwrap_or((word, ""));
        self.has_name(name) && self.matches_group_suffix(rest)
    }

    /// Whether this is the storage version of a stored kind.
    pub fn is_storage_version(&self) -> bool {
        self.is_stored() && self.stored_as.is_none()
    }
}

impl AsRef<KindDescriptor> for KindDescriptor {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl fmt::Debug for KindDescriptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Kind({}/{})", self.api_version(), self.kind)
    }
}

impl fmt::Display for KindDescriptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind)
    }
}

impl KindDescriptor {
    fn identity(&self) -> (&'static str, &'static str, &'static str) {
        (self.group, self.version, self.kind)
    }
}

impl PartialEq for KindDescriptor {
    fn eq(&self, other: &Self) -> bool {
        self.identity() == other.identity()
    }
}

impl Eq for KindDescriptor {}

impl PartialOrd for KindDescriptor {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for KindDescriptor {
    fn cmp(&self, other: &Self) -> Ordering {
        self.identity().cmp(&other.identity())
    }
}

impl Hash for KindDescriptor {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.identity().hash(state);
    }
}
