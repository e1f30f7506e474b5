//! Deprecated aliases that keep renamed and moved exports working.

use bytes::Bytes;
use http::Method;

use crate::api::client::{ApiResponse, Connection, StreamingResponse};
use crate::api::load::Pods;
use crate::api::rig::Cluster;
use crate::rig::Process;

pub(crate) mod deprecated_api_client_aliases {
    #[deprecated(note = "use `ApiResponse`")]
    pub use crate::api::client::ApiResponse as Answer;
    #[deprecated(note = "use `StreamingResponse`")]
    pub use crate::api::client::StreamingResponse as Opened;
}

pub(crate) mod deprecated_api_load_aliases {
    #[deprecated(note = "use `ClientPool`")]
    pub use crate::api::load::ClientPool as Callers;
    #[deprecated(note = "use `WatchLoad`")]
    pub use crate::api::load::WatchLoad as Pace;
}

pub(crate) mod deprecated_api_rig_aliases {
    #[deprecated(note = "use `Candidate`")]
    pub use crate::api::rig::Candidate as Contestant;
    #[deprecated(note = "use `ServerKind`")]
    pub use crate::api::rig::ServerKind as Program;
}

pub(crate) mod deprecated_load_aliases {
    #[deprecated(note = "use `ClientPool`")]
    pub use crate::load::ClientPool as Fleet;
    #[deprecated(note = "use `RunDuration`")]
    pub use crate::load::RunDuration as Span;
    #[deprecated(note = "use `RunStats`")]
    pub use crate::load::RunStats as Figures;
}

pub(crate) mod deprecated_member_aliases {
    #[deprecated(note = "use `MemberAddress`")]
    pub use crate::member::MemberAddress as Seat;
}

pub(crate) mod deprecated_network_aliases {
    #[deprecated(note = "use `Baselines`")]
    pub use crate::network::Baselines as Rivals;
}

pub(crate) mod deprecated_rig_aliases {
    #[deprecated(note = "use `StoreBinary`")]
    pub use crate::rig::StoreBinary as Program;
    #[deprecated(note = "use `binary_path`")]
    pub use crate::rig::binary_path as program;
}

pub(crate) mod deprecated_scheduler_aliases {
    #[deprecated(note = "use `Binaries`")]
    pub use crate::scheduler::Binaries as Programs;
}

impl Connection {
    #[deprecated(note = "use `request`")]
    pub async fn ask(&self, method: Method, path: &str, body: Bytes) -> anyhow::Result<ApiResponse> {
        self.request(method, path, body).await
    }

    #[deprecated(note = "use `send`")]
    pub async fn begin(&self, method: Method, path: &str, body: Bytes) -> anyhow::Result<StreamingResponse> {
        self.send(method, path, body).await
    }
}

impl Pods {
    #[deprecated(note = "use `create_namespace`")]
    pub async fn open(&self, connection: &Connection) -> anyhow::Result<()> {
        self.create_namespace(connection).await
    }
}

impl Cluster {
    #[deprecated(note = "use `reset_peaks`")]
    pub fn forget_peaks(&self) -> anyhow::Result<()> {
        self.reset_peaks()
    }
}

impl Process {
    #[deprecated(note = "use `reset_peak`")]
    pub fn forget_peak(&self) -> anyhow::Result<()> {
        self.reset_peak()
    }
}
