//! The wall clock, in the form that the plan takes as input.

use jiff::Timestamp;
use xebec_node_plan::unix_millis::UnixMillis;

/// Returns the current time.
pub fn now() -> UnixMillis {
    UnixMillis::from(Timestamp::now())
}
