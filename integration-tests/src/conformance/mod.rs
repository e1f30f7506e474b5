//! Runs the Kubernetes conformance tests against a full cluster. The test binary and the binaries in its pods are built
//! from the published upstream module, and access the cluster like any user.
//!
//! ```text
//! binaries ─► test images ─► cluster ─► tests, in parallel ─► outcomes ─► results table (never regresses)
//! ```
//!
//! The Gateway API has its own conformance tests, which run on the same cluster ([`mod@gateways`]).

mod binaries;
mod cluster;
pub mod gateways;
mod images;
mod outcomes;
mod run;
mod table;

pub use binaries::TestBinaries;
pub use cluster::run_on_new_cluster;
pub(crate) use cluster::with_cluster;
pub use outcomes::{Outcome, SpecState};
pub use run::{TestSelection, exact_name_regex};
pub use table::{Table, TableChanges};

pub use crate::compat::deprecated_conformance_aliases::*;
