//! Scenarios for the authentication and authorization controllers.

mod cluster_role_aggregation;
mod service_account_tokens;

use super::*;
