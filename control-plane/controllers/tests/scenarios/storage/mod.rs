//! Scenarios for the storage controllers.

mod attachments;
mod storage_protection;
mod volumes;

use super::*;
