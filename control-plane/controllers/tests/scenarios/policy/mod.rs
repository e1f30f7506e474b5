//! Scenarios for the policy controllers.

mod admission_policies;
mod disruption;
mod flow_schemas;
mod quotas;

use super::*;
