//! The phases of a leader's term. The scheduler and the controllers work while this master leads, and pause while it
//! has no majority.
//!
//! A short loss of contact is not a leader change. No other master has written in the meantime, so their state stays
//! valid and they resume where they stopped. Only a new term or another leader invalidates it.

use tokio::sync::watch;
use xebec_store::Leadership;

/// The state of a term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// This master is the leader.
    Leading,
    /// This master has lost contact with the majority, but may still continue as leader.
    Paused,
    /// Another master has been the leader, or may have been.
    Over,
}

/// Maps the store's leadership state to the phase of a term in which this master was the leader.
fn phase(term: u64, now: Leadership) -> Phase {
    match now {
        Leadership { term: newest, .. } if newest != term => Phase::Over,
        Leadership { is_leader: true, .. } => Phase::Leading,
        Leadership { leader: None, .. } => Phase::Paused,
        Leadership { leader: Some(_), .. } => Phase::Over,
    }
}

/// A term in which this master is the leader.
#[derive(Clone)]
pub(super) struct Term {
    pub(super) number: u64,
    leadership: watch::Receiver<Leadership>,
}

impl Term {
    /// Waits until this master is the leader. Returns `None` if the store has stopped.
    pub(super) async fn begin(leadership: &watch::Receiver<Leadership>) -> Option<Term> {
        let mut leadership = leadership.clone();
        let number = leadership.wait_for(|now| now.is_leader).await.ok()?.term;
        Some(Term { number, leadership })
    }

    /// Whether new work may be started now.
    pub(super) fn is_leading(&self) -> bool {
        self.phase() == Phase::Leading
    }

    fn phase(&self) -> Phase {
        phase(self.number, *self.leadership.borrow())
    }

    /// Waits for a change in the leadership state.
    pub(super) async fn changed(&mut self) {
        if self.leadership.changed().await.is_err() {
            // The store has stopped, so the term is over and the caller is about to be cancelled.
            std::future::pending::<()>().await;
        }
    }

    /// Waits until the term is over, and logs when it pauses and resumes.
    pub(super) async fn wait_until_over(mut self) {
        let mut before = Phase::Leading;
        while before != Phase::Over {
            if self.leadership.changed().await.is_err() {
                return;
            }
            let now = self.phase();
            match now {
                Phase::Paused if before != now => {
                    tracing::info!(
                        term = self.number,
                        "lost contact with the majority; pausing scheduler and controllers"
                    )
                }
                Phase::Leading if before != now => {
                    tracing::info!(
                        term = self.number,
                        "regained contact with the majority; resuming scheduler and controllers"
                    )
                }
                _ => {}
            }
            before = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_term_or_another_leader_ends_a_term() {
        let phase = |leader, term, is_leader| phase(5, Leadership { leader, term, is_leader });
        assert_eq!(phase(Some(1), 5, true), Phase::Leading);
        assert_eq!(phase(None, 5, false), Phase::Paused, "no contact with a majority");
        assert_eq!(phase(Some(2), 5, false), Phase::Over, "another master won the same term");
        assert_eq!(phase(None, 6, false), Phase::Over, "a new election has started");
        assert_eq!(phase(Some(1), 6, true), Phase::Over, "another master may have led in between");
    }
}
