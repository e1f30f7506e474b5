//! API Priority and Fairness: queues requests by FlowSchema and PriorityLevelConfiguration, so that a flood from one
//! client cannot starve others.
//!
//! The first matching FlowSchema assigns a request to a priority level and a flow. Each level has its own seats (units
//! of concurrency), lends those it does not need, and queues requests that find no free seat. A flow may use only a few
//! of the queues, and the least-served queue is dispatched next. A flow with a thousand requests therefore fills only
//! its own queues, and a flow with one request is served next.
//!
//! ```text
//! request ─► schema ─► level: a free seat? ─┬─► runs, and holds its seats until it is answered
//!              │                            ├─► waits in the shortest of its flow's queues, up to a timeout
//!              └─ flow: user or namespace    └─► 429: the queue is full, or the level does not queue
//! ```
//!
//! `core` and `queues` make the decisions, without clocks or tasks; `dispatcher` suspends and wakes requests. `config`
//! parses the cluster's objects, `reload` watches them, and `defaults` has the objects that every cluster starts with.

mod config;
mod core;
pub mod defaults;
mod dispatcher;
mod flow;
mod level;
mod metrics;
mod queues;
mod reload;

pub use config::Config;
pub use dispatcher::{AdmittedRequest, Classification, Fairness, RejectedRequest, Seat};
pub use reload::watch_config;
