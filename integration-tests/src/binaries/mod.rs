//! Builds the binaries that are not part of this workspace: upstream Kubernetes components, containerd releases and
//! earlier releases of Xebec.

pub mod peers;
pub mod releases;
pub mod runtimes;
