//! Calls the volumes API.

use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use tonic::{Code, Status};
use xebec_proto::v1::volume_operation::Action;
use xebec_proto::v1::volumes_client::VolumesClient;
use xebec_proto::v1::{LocalVolume, VolumeBackup, VolumeOperation, VolumeProgress, VolumeQuery};

use super::{CredentialedChannel, MAX_MESSAGE_SIZE, Session};

/// The master reports every second.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

impl Session {
    /// Empty arguments match all.
    pub(crate) async fn list_volumes(&self, namespace: &str, claim: &str) -> Result<Vec<LocalVolume>> {
        let query = self.request(VolumeQuery { namespace: namespace.to_owned(), claim: claim.to_owned() });
        Ok(self.volumes().list_volumes(query).await.map_err(explain)?.into_inner().volumes)
    }

    pub(crate) async fn list_backups(&self, namespace: &str, claim: &str) -> Result<Vec<VolumeBackup>> {
        let query = self.request(VolumeQuery { namespace: namespace.to_owned(), claim: claim.to_owned() });
        Ok(self.volumes().list_backups(query).await.map_err(explain)?.into_inner().backups)
    }

    /// Runs an operation on a claim in the session's namespace, and returns its summary.
    pub(crate) async fn operate_on_volume(
        &self,
        claim: &str,
        action: Action,
        show: &mut (dyn FnMut(VolumeProgress) + Send),
    ) -> Result<String> {
        let operation = VolumeOperation {
            namespace: self.namespace.clone(),
            claim: claim.to_owned(),
            current_namespace_only: false,
            action: Some(action),
        };
        let mut messages = self.volumes().run(self.request(operation)).await.map_err(explain)?.into_inner();
        loop {
            match tokio::time::timeout(SILENCE_TIMEOUT, messages.message()).await {
                Ok(Ok(Some(message))) if message.result.is_empty() => show(message),
                Ok(Ok(Some(message))) => return Ok(message.result),
                Ok(Err(status)) if ![Code::Unknown, Code::Cancelled].contains(&status.code()) => {
                    return Err(status.into());
                }
                _ => bail!("the connection to the master was lost; repeat the command"),
            }
        }
    }

    fn volumes(&self) -> VolumesClient<CredentialedChannel> {
        VolumesClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE_SIZE)
    }
}

fn explain(status: Status) -> anyhow::Error {
    let is_unknown = status.code() == Code::Unimplemented;
    if is_unknown {
        Status::unimplemented("`xebec volume` needs a newer version on all masters").into()
    } else {
        anyhow!(status)
    }
}
