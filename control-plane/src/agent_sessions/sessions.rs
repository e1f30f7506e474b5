//! The table of established sessions, one per node.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;
use xebec_proto::v1::node_down::Message;

use super::caller::Caller;
use super::outbox::Outbox;

/// The format in which an agent accepts changes of a Service's endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EndpointsFormat {
    /// As added and removed endpoints.
    Delta,
    /// As the whole Service, which is all that older agents support.
    WholeService,
}

struct SessionEntry {
    id: u64,
    caller: Caller,
    outbox: Outbox,
    /// Notified when the Node object changes.
    node_changed: Arc<Notify>,
    /// Set once the session has subscribed.
    subscribed: Option<EndpointsFormat>,
}

#[derive(Default)]
struct SessionTable {
    last_id: u64,
    nodes: BTreeMap<String, SessionEntry>,
}

#[derive(Default)]
pub(super) struct Sessions {
    table: Mutex<SessionTable>,
}

impl Sessions {
    /// Registers a session and closes any older one of the same node, since an agent has only one.
    pub(super) fn register(&self, node: &str, caller: Caller, outbox: Outbox, node_changed: Arc<Notify>) -> u64 {
        let mut table = self.lock();
        table.last_id += 1;
        let id = table.last_id;
        let session = SessionEntry { id, caller, outbox, node_changed, subscribed: None };
        if let Some(older) = table.nodes.insert(node.to_owned(), session) {
            older.outbox.close();
        }
        id
    }

    pub(super) fn end(&self, node: &str, id: u64) {
        let mut table = self.lock();
        if table.nodes.get(node).is_some_and(|session| session.id == id) {
            table.nodes.remove(node);
        }
    }

    /// Marks the session as subscribed to changes. Returns its outbox, unless it has ended meanwhile.
    pub(super) fn subscribe(&self, node: &str, id: u64, endpoints: EndpointsFormat) -> Option<Outbox> {
        let mut table = self.lock();
        let session = table.nodes.get_mut(node).filter(|session| session.id == id)?;
        session.subscribed = Some(endpoints);
        Some(session.outbox.clone())
    }

    pub(super) fn caller(&self, node: &str) -> Option<Caller> {
        self.lock().nodes.get(node).map(|session| session.caller.clone())
    }

    pub(super) fn outbox(&self, node: &str) -> Option<Outbox> {
        self.lock().nodes.get(node).map(|session| session.outbox.clone())
    }

    pub(super) fn send_to_all(&self, message: &Message) {
        self.lock().nodes.values().for_each(|session| session.outbox.send(vec![message.clone()]));
    }

    /// Sends messages to all subscribed sessions. `to_whole_service` converts a message for agents that accept only whole
    /// Services; it is not called if there are none.
    pub(super) fn send_to_subscribed(
        &self,
        messages: Arc<[Message]>,
        to_whole_service: impl Fn(&Message) -> Option<Message>,
    ) {
        let whole_services = LazyCell::new(|| messages.iter().filter_map(to_whole_service).collect::<Arc<[_]>>());
        self.subscribed(|session| {
            session.outbox.send_shared(match session.subscribed {
                Some(EndpointsFormat::WholeService) => Arc::clone(&whole_services),
                _ => messages.clone(),
            });
        });
    }

    pub(super) fn send_to_node(&self, node: &str, messages: Vec<Message>) {
        if let Some(session) = self.lock().nodes.get(node).filter(|session| session.subscribed.is_some()) {
            session.outbox.send(messages);
        }
    }

    pub(super) fn close_subscribed(&self) {
        self.subscribed(|session| session.outbox.close());
    }

    pub(super) fn close(&self, node: &str) {
        if let Some(session) = self.lock().nodes.get(node) {
            session.outbox.close();
        }
    }

    pub(super) fn is_subscribed(&self, node: &str) -> bool {
        self.lock().nodes.get(node).is_some_and(|session| session.subscribed.is_some())
    }

    pub(super) fn any_subscribed(&self) -> bool {
        self.lock().nodes.values().any(|session| session.subscribed.is_some())
    }

    pub(super) fn node_changed(&self, node: &str) {
        if let Some(session) = self.lock().nodes.get(node) {
            session.node_changed.notify_one();
        }
    }

    fn subscribed(&self, action: impl Fn(&SessionEntry)) {
        self.lock().nodes.values().filter(|session| session.subscribed.is_some()).for_each(action);
    }

    fn lock(&self) -> MutexGuard<'_, SessionTable> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
