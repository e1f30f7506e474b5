//! Compares Xebec's masters with a whole Kubernetes control plane, both under KWOK and a client-go load.
//!
//! ```text
//!  report ── round ── load (Go) ──┐     ┌─► xebec server
//!              │                  ├─────┤
//!              ├───── kwok ───────┘     └─► kube-apiserver, etcd, kube-controller-manager, kube-scheduler
//!              └───── control_plane: starts one of the two, and reads its CPU time and memory
//! ```
//!
//! Only one control plane runs at a time, and each round gets a new one. KWOK and the load share the machine with it,
//! so they lengthen the times, but their CPU time and memory are not counted. The load program
//! (`integration-tests/programs/kwok/load/`) verifies every result.

mod chart;
mod control_plane;
mod kwok;
mod load;
mod plan;
mod report;
mod round;
mod summary;
mod table;

pub use plan::Plan;
pub use report::compare;
