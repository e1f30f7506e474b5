//! Options of the scheduler benchmark, and the binaries that it runs.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::Shape;

/// Command-line options.
#[derive(Args, Clone, Debug)]
pub struct Plan {
    /// Run only these pod shapes
    #[arg(long, value_delimiter = ',')]
    pub shapes: Vec<Shape>,
    /// Number of simulated nodes, in ten zones
    #[arg(long, default_value_t = 5_000)]
    pub nodes: usize,
    /// Number of pods per shape; at most one per node for shapes that cannot share a node
    #[arg(long, default_value_t = 2_000)]
    pub pods: usize,
    /// Number of clients that create the pods
    #[arg(long, default_value_t = 32)]
    pub clients: usize,
    /// Number of runs per scheduler and shape
    #[arg(long, default_value_t = 1)]
    pub rounds: usize,
}

impl Plan {
    pub(super) fn shapes(&self) -> &[Shape] {
        if self.shapes.is_empty() { Shape::value_variants() } else { &self.shapes }
    }
}

/// The binaries under test.
#[derive(Clone, Debug)]
pub struct Binaries {
    /// The `xebec` binary, which includes its scheduler.
    pub xebec: PathBuf,
    /// The baseline. If `None`, only Xebec is measured.
    pub kube_scheduler: Option<PathBuf>,
}
