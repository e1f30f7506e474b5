//! The verbs that read: get, list and watch.

pub(super) mod components;
pub(crate) mod continue_token;
mod converted_fields;
mod get;
pub(super) mod items;
mod list;
mod page;
mod view;
pub(super) mod watch;
mod watch_conversion;

use std::sync::Arc;

use self::components::ComponentStatuses;
use super::access::Access;
use super::storage::Storage;
use super::versions::VersionConverter;
use crate::backend::Backend;
use crate::cache::Cache;
use crate::environment::Environment;

pub(super) struct ObjectReader {
    pub(super) storage: Arc<Storage>,
    pub(super) access: Arc<Access>,
    pub(super) converter: Arc<VersionConverter>,
    pub(super) component_statuses: Arc<ComponentStatuses>,
    pub(super) store: Arc<dyn Backend>,
    pub(super) cache: Arc<Cache>,
    pub(super) environment: Arc<dyn Environment>,
    /// Ends the watches that are open.
    pub(super) end_watches: Arc<tokio::sync::Notify>,
}
