//! gRPC client for one DRA driver.

use std::path::Path;
use std::time::Duration;

use tonic::transport::Channel;
use xebec_node_plan::plugins::DraService;
use xebec_node_plan::resources::device_claims::held_claims::PreparedDevice;
use xebec_proto::dra::v1::dra_plugin_client::DraPluginClient;
use xebec_proto::dra::v1::{self, Claim, PrepareRequest, PrepareResponse, UnprepareRequest, UnprepareResponse};
use xebec_proto::dra::v1beta1::dra_plugin_client::DraPluginClient as OlderClient;

use super::DeviceClaimError;
use crate::plugins::{CallError, call, timed};
use crate::unix_socket::channel;

const PREPARE: &str = "NodePrepareResources";
const UNPREPARE: &str = "NodeUnprepareResources";
/// The same timeout as the kubelet's: some drivers configure devices during a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(45);

/// A client of a registered driver. Cheap to clone; reconnects after the driver restarts.
#[derive(Clone, Debug)]
pub(crate) struct Driver {
    pub(super) name: String,
    service: DraService,
    channel: Channel,
}

impl Driver {
    /// Creates a client for the driver at this socket.
    pub(crate) fn new(name: &str, service: DraService, socket: &Path) -> Driver {
        Driver { name: name.to_owned(), service, channel: channel(socket) }
    }

    /// Prepares a claim and returns its devices.
    pub(super) async fn prepare(&self, claim: &Claim) -> Result<Vec<PreparedDevice>, DeviceClaimError> {
        let mut response = self.call_prepare(PrepareRequest { claims: vec![claim.clone()] }).await?;
        let prepared = response.claims.remove(&claim.uid).ok_or_else(|| skipped(PREPARE, claim))?;
        check(PREPARE, claim, prepared.error)?;
        Ok(prepared.devices.into_iter().map(device).collect())
    }

    /// Unprepares a claim.
    pub(super) async fn unprepare(&self, claim: &Claim) -> Result<(), DeviceClaimError> {
        let mut response = self.call_unprepare(UnprepareRequest { claims: vec![claim.clone()] }).await?;
        let unprepared = response.claims.remove(&claim.uid).ok_or_else(|| skipped(UNPREPARE, claim))?;
        check(UNPREPARE, claim, unprepared.error)
    }

    async fn call_prepare(&self, request: PrepareRequest) -> Result<PrepareResponse, CallError> {
        let (request, channel) = (timed(request, CALL_TIMEOUT), self.channel.clone());
        match self.service {
            DraService::V1 => {
                let mut client = DraPluginClient::new(channel);
                call(&self.name, PREPARE, CALL_TIMEOUT, client.node_prepare_resources(request)).await
            }
            DraService::V1Beta1 => {
                let mut client = OlderClient::new(channel);
                call(&self.name, PREPARE, CALL_TIMEOUT, client.node_prepare_resources(request)).await
            }
        }
    }

    async fn call_unprepare(&self, request: UnprepareRequest) -> Result<UnprepareResponse, CallError> {
        let (request, channel) = (timed(request, CALL_TIMEOUT), self.channel.clone());
        match self.service {
            DraService::V1 => {
                let mut client = DraPluginClient::new(channel);
                call(&self.name, UNPREPARE, CALL_TIMEOUT, client.node_unprepare_resources(request)).await
            }
            DraService::V1Beta1 => {
                let mut client = OlderClient::new(channel);
                call(&self.name, UNPREPARE, CALL_TIMEOUT, client.node_unprepare_resources(request)).await
            }
        }
    }
}

fn skipped(call: &'static str, claim: &Claim) -> DeviceClaimError {
    DeviceClaimError::Skipped { call, claim: claim.name.clone() }
}

/// Converts a non-empty error string from the driver into an error.
fn check(call: &'static str, claim: &Claim, error: String) -> Result<(), DeviceClaimError> {
    let claim = claim.name.clone();
    if error.is_empty() { Ok(()) } else { Err(DeviceClaimError::Failed { call, claim, why: error }) }
}

fn device(reported: v1::Device) -> PreparedDevice {
    PreparedDevice {
        requests: reported.requests.into_iter().collect(),
        pool: reported.pool,
        name: reported.name,
        cdi: reported.cdi_names,
    }
}
