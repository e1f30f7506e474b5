//! Parses a priority level: its share of seats, and how it handles requests when no seat is free.

use serde_json::Value;
use xebec_model::value;

/// The spec of a PriorityLevelConfiguration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LevelSpec {
    pub(super) name: String,
    pub(super) uid: String,
    /// An exempt level has a separate pool of seats and never waits for other levels.
    pub(super) exempt: bool,
    /// The level's weight in the division of seats, relative to the shares of other levels.
    pub(super) shares: u32,
    /// Percentage of its seats that other levels may borrow while they are unused.
    pub(super) lendable_percent: u32,
    /// How many seats it may borrow, as a percentage of its own. `None` means no limit.
    pub(super) borrowing_percent: Option<u32>,
    /// `None` means that excess requests are rejected immediately.
    pub(super) queuing: Option<Queuing>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Queuing {
    pub(super) queues: usize,
    /// Number of queues that one flow may use.
    pub(super) hand_size: usize,
    /// Maximum number of requests per queue.
    pub(super) length_limit: usize,
}

/// Maximum number of queues per level. Each queue has a small cost even when unused.
const MAX_QUEUES: i64 = 1_024;
const MAX_QUEUE_LENGTH: i64 = 10_000;

impl LevelSpec {
    /// Parses a PriorityLevelConfiguration. Returns `None` if it has no name or type.
    pub(super) fn read(object: &Value) -> Option<LevelSpec> {
        let exempt = match value::text(object, "/spec/type")? {
            "Exempt" => true,
            "Limited" => false,
            _ => return None,
        };
        let branch = if exempt { "exempt" } else { "limited" };
        let number = |field: &str| value::number(object, &format!("/spec/{branch}/{field}"));
        let count =
            |field: &str, default: i64| u32::try_from(number(field).unwrap_or(default).clamp(0, 1_000_000)).ok();
        let queues = value::text(object, "/spec/limited/limitResponse/type") == Some("Queue");
        Some(LevelSpec {
            name: value::text(object, "/metadata/name")?.to_owned(),
            uid: value::text(object, "/metadata/uid").unwrap_or_default().to_owned(),
            exempt,
            shares: count("nominalConcurrencyShares", if exempt { 0 } else { 30 })?,
            lendable_percent: count("lendablePercent", 0)?.min(100),
            borrowing_percent: number("borrowingLimitPercent").and_then(|percent| u32::try_from(percent).ok()),
            queuing: queues.then(|| Queuing::read(object)),
        })
    }
}

impl Queuing {
    fn read(level: &Value) -> Queuing {
        let number = |field: &str, default: i64, max: i64| {
            let found = value::number(level, &format!("/spec/limited/limitResponse/queuing/{field}"));
            usize::try_from(found.unwrap_or(default).clamp(1, max)).unwrap_or(1)
        };
        let queues = number("queues", 64, MAX_QUEUES);
        let hand_size = number("handSize", 8, MAX_QUEUES).min(queues);
        Queuing { queues, hand_size, length_limit: number("queueLengthLimit", 50, MAX_QUEUE_LENGTH) }
    }
}
