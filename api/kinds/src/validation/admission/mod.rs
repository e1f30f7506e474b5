//! Validation of admission policies and webhook configurations.

pub mod admission_policy;
pub mod match_conditions;
pub mod webhook;
pub mod webhook_client;
