//! Calls of the history API.

use anyhow::Result;
use xebec_proto::v1::history_client::HistoryClient;
use xebec_proto::v1::read_at_request::Moment;
use xebec_proto::v1::{
    EraseHistoryRequest, GetHistoryEntryRequest, HistoryEntry, ListChunk, ListHistoryRequest, ListHistoryResponse,
    ListRequest, ReadAtRequest, Target,
};

use super::{CredentialedChannel, MAX_MESSAGE_SIZE, Session};

impl Session {
    /// Makes gets and lists return objects as they were at that moment.
    pub(crate) fn at(self, moment: Option<Moment>) -> Session {
        Session { moment, ..self }
    }

    pub(crate) async fn list_history(&self, message: ListHistoryRequest) -> Result<ListHistoryResponse> {
        self.call_with_retry(message, |_, request| async { self.history().list_history(request).await }).await
    }

    pub(crate) async fn history_entry(&self, revision: u64) -> Result<HistoryEntry> {
        let message = GetHistoryEntryRequest { revision };
        self.call_with_retry(message, |_, request| async { self.history().get_history_entry(request).await }).await
    }

    pub(crate) async fn erase_history(&self, target: Target) -> Result<()> {
        self.history().erase_history(self.request(EraseHistoryRequest { target: Some(target) })).await?;
        Ok(())
    }

    pub(super) async fn read_past(&self, list: ListRequest) -> Result<ListChunk> {
        let message = ReadAtRequest { list: Some(list), moment: self.moment };
        Box::pin(self.call_with_retry(message, |_, request| async { self.history().read_at(request).await })).await
    }

    fn history(&self) -> HistoryClient<CredentialedChannel> {
        HistoryClient::new(self.channel.clone()).max_decoding_message_size(MAX_MESSAGE_SIZE)
    }
}
