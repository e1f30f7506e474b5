//! Scenarios for credentials: join tokens, certificate renewal, CA rotation, pod certificates and revoked users.

pub(crate) mod bad_join_token;
pub(crate) mod ca_rotation;
pub(crate) mod certificate_renewal;
pub(crate) mod missing_settings;
pub(crate) mod pod_certificates;
pub(crate) mod revoked_user;
