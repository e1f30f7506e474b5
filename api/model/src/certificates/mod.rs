//! Certificates: PEM, pod certificates, trust bundles and ACME.

pub mod acme;
pub mod pem;
pub mod pod_certificate;
pub mod trust_bundle;
