//! Scenarios for the deletion controllers.

mod crd_deletion;
mod garbage_collection;

use super::*;
