//! Tasks that only the leader runs, besides the controller manager: default objects, signing of certificate requests,
//! and warnings about expiring certificates.

mod certificate_requests;
pub(super) mod certificate_signer;
pub(super) mod certificate_warnings;
pub(super) mod default_objects;
pub(super) mod leader_objects;
