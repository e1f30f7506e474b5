//! Spreads the pods of one owner or Service over nodes. The first pod of the group on a node halves the score; each
//! further one lowers it less.

use super::{MAX, ScoreInput};

pub(super) fn score(input: &ScoreInput<'_>) -> i64 {
    MAX / (1 + i64::from(input.node.in_group(input.demand.group)))
}
