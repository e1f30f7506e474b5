//! Cascading deletion: of an owner's dependents, of a namespace's contents, and of a CustomResourceDefinition's custom
//! resources.

pub(crate) mod definition;
pub(crate) mod garbage_collector;
pub(crate) mod namespace;
