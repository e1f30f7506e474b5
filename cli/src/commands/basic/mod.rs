//! Basic commands: create, display, edit and delete objects.

pub(crate) mod create;
pub(crate) mod delete;
pub(crate) mod edit;
pub(crate) mod expose;
pub(crate) mod get;
pub(crate) mod label;
pub(crate) mod run;
pub(super) mod selector;
pub(crate) mod set;
