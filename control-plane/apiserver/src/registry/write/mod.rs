//! The verbs that write an object: create, update, patch and server-side apply. Each computes the new object, runs it
//! through the `pipeline`, and commits it.

pub(super) mod apply;
mod create;
mod ownership;
mod patch;
pub(super) mod pipeline;
mod update;

use std::sync::Arc;

use self::pipeline::Pipeline;
use super::access::Access;
use super::admission::builtin::BuiltinAdmission;
use super::admission::dynamic::DynamicAdmission;
use super::definitions::Definitions;
use super::guaranteed_update::Updater;
use super::quota::Quotas;
use super::reservations::Reservations;
use super::storage::Storage;
use super::versions::VersionConverter;
use super::virtual_kinds::VirtualKinds;
use crate::conversion::Conversions;
use crate::environment::Environment;

pub(super) struct ObjectWriter {
    pub(super) storage: Arc<Storage>,
    pub(super) access: Arc<Access>,
    pub(super) converter: Arc<VersionConverter>,
    pub(super) reservations: Arc<Reservations>,
    pub(super) quotas: Arc<Quotas>,
    pub(super) definitions: Arc<Definitions>,
    pub(super) builtin_admission: Arc<BuiltinAdmission>,
    pub(super) dynamic_admission: Arc<DynamicAdmission>,
    pub(super) updater: Arc<Updater>,
    pub(super) virtual_kinds: Arc<VirtualKinds>,
    pub(super) pipeline: Arc<Pipeline>,
    pub(super) conversions: Arc<Conversions>,
    pub(super) environment: Arc<dyn Environment>,
}
