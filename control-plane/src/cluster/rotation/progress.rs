//! What a node lacks for the next stage, and which stage is next: decided from what is seen.

use xebec_proto::v1::RotationChange;

use crate::nodes::HeldCertificate;
use crate::pki::rotation::Stage;

/// A node as this master sees it.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) name: String,
    pub(super) is_connected: bool,
    /// What it has said, also if it has gone since.
    pub(super) held: Option<HeldCertificate>,
}

impl Node {
    /// Whether its agent knows one authority only, as far as it has said anything.
    pub(super) fn is_older(&self) -> bool {
        self.held.is_none_or(|held| held.trusted.is_none())
    }
}

/// What nodes are to have.
#[derive(Clone, Copy, Debug)]
pub(super) struct DesiredAuthorities {
    /// By which authorities they are to know masters.
    pub(super) trusted: [u8; 32],
    /// Who is to have signed their certificates, once the new authorities sign.
    pub(super) signer: [u8; 32],
}

/// What comes of a request to go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Nothing, now.
    Stay,
    /// Another stage.
    To(Stage),
    /// All is done.
    End,
}

/// What keeps a node from the next stage, and what to do about it; `None`: nothing. While the old authorities are given up, only those
/// are waited for that can still be helped: masters reach them over sessions that stand.
pub(super) fn lack(stage: Stage, node: &Node, wanted: &DesiredAuthorities) -> Option<&'static str> {
    if stage == Stage::Drop || (stage == Stage::Switch && !node.is_connected) {
        return None;
    }
    let trusts = node.held.is_some_and(|held| held.trusted == Some(wanted.trusted));
    let is_renewed = stage == Stage::Trust || node.held.is_some_and(|held| held.authority == Some(wanted.signer));
    match (trusts && is_renewed, node.is_connected) {
        (true, _) => None,
        (false, false) => Some("is not connected: start it, delete it, or leave it behind with --force"),
        (false, true) if node.is_older() => Some("runs an older release: upgrade it"),
        (false, true) if !trusts => Some("does not trust the new authorities yet"),
        (false, true) => Some("has no certificate by the new authorities yet; if that lasts, its log says why"),
    }
}

/// The same for the ServiceAccount tokens of a node's pods, which the end of the rotation would invalidate. Agents of older releases never
/// report them renewed, so a node is waited for only if it `has_tokens`.
pub(super) fn lacks_tokens(stage: Stage, node: &Node, has_tokens: impl FnOnce() -> bool) -> Option<&'static str> {
    let is_renewed = node.held.is_some_and(|held| held.tokens_renewed);
    (stage == Stage::Renew && !is_renewed && has_tokens()).then_some(
        "has pods with ServiceAccount tokens by the old key; if that lasts, upgrade its agent or leave it behind with --force",
    )
}

/// Where a request leads. The old authorities are given up only if that is asked for; what is begun then is also ended without.
pub(super) fn next(stage: Stage, change: RotationChange, is_ready: bool) -> Step {
    let may_finish = change == RotationChange::Finish;
    if !is_ready || !(may_finish || change == RotationChange::GoOn) {
        return Step::Stay;
    }
    match stage {
        Stage::Trust => Step::To(Stage::Renew),
        Stage::Renew if may_finish => Step::To(Stage::Switch),
        Stage::Renew => Step::Stay,
        Stage::Switch => Step::To(Stage::Drop),
        Stage::Drop => Step::End,
    }
}

#[cfg(test)]
mod tests {
    use xebec_proto::validity::Validity;

    use super::*;

    const OLD: [u8; 32] = [1; 32];
    const NEW: [u8; 32] = [2; 32];
    const BOTH: [u8; 32] = [3; 32];

    fn check(stage: Stage, said: Option<(Option<[u8; 32]>, [u8; 32])>, is_connected: bool, expected: Option<&str>) {
        let held = said.map(|(trusted, authority)| HeldCertificate {
            validity: Validity { from: 0, until: 1 },
            sha256: [9; 32],
            authority: trusted.map(|_| authority),
            trusted,
            tokens_renewed: false,
        });
        let node = Node { name: "n1".into(), is_connected, held };
        let found = lack(stage, &node, &DesiredAuthorities { trusted: BOTH, signer: NEW });
        assert_eq!(found.is_some(), expected.is_some(), "{stage:?} {node:?}: {found:?}");
        assert!(found.unwrap_or_default().contains(expected.unwrap_or_default()), "{found:?}");
    }

    #[test]
    fn a_node_first_trusts_then_renews() {
        check(Stage::Trust, Some((Some(OLD), OLD)), true, Some("does not trust"));
        check(Stage::Trust, Some((Some(BOTH), OLD)), true, None);
        check(Stage::Renew, Some((Some(BOTH), OLD)), true, Some("no certificate"));
        check(Stage::Renew, Some((Some(BOTH), NEW)), true, None);
    }

    #[test]
    fn who_is_off_is_waited_for_until_it_is_left_behind() {
        check(Stage::Trust, None, false, Some("--force"));
        check(Stage::Renew, Some((Some(BOTH), OLD)), false, Some("--force"));
        check(Stage::Renew, Some((Some(BOTH), NEW)), false, None);
    }

    #[test]
    fn who_comes_late_is_waited_for_as_long_as_it_can_be_reached() {
        check(Stage::Switch, None, false, None);
        check(Stage::Switch, Some((Some(BOTH), OLD)), true, Some("no certificate"));
        check(Stage::Switch, Some((Some(BOTH), NEW)), true, None);
        check(Stage::Drop, Some((Some(BOTH), OLD)), true, None);
    }

    #[test]
    fn an_older_agent_is_told_from_a_slow_one() {
        check(Stage::Trust, Some((None, OLD)), true, Some("older release"));
        check(Stage::Trust, None, true, Some("older release"));
    }

    #[test]
    fn the_old_authorities_are_given_up_only_on_request() {
        use RotationChange::{Begin, Finish, GoOn, Unspecified};
        assert_eq!(next(Stage::Trust, GoOn, true), Step::To(Stage::Renew));
        assert_eq!(next(Stage::Renew, GoOn, true), Step::Stay);
        assert_eq!(next(Stage::Renew, Finish, true), Step::To(Stage::Switch));
        assert_eq!(
            [next(Stage::Switch, GoOn, true), next(Stage::Drop, GoOn, true)],
            [Step::To(Stage::Drop), Step::End]
        );
        for stage in [Stage::Trust, Stage::Renew, Stage::Switch, Stage::Drop] {
            assert_eq!(next(stage, Finish, false), Step::Stay, "somebody is missing");
            assert_eq!([next(stage, Begin, true), next(stage, Unspecified, true)], [Step::Stay; 2]);
        }
    }

    #[test]
    fn a_node_is_waited_for_until_its_pods_have_new_tokens() {
        let waits = |stage, tokens_renewed, has_tokens: bool| {
            let validity = Validity { from: 0, until: 1 };
            let held =
                HeldCertificate { validity, sha256: OLD, authority: Some(NEW), trusted: Some(BOTH), tokens_renewed };
            lacks_tokens(stage, &Node { name: "n1".into(), is_connected: true, held: Some(held) }, || has_tokens)
                .is_some()
        };
        assert!(waits(Stage::Renew, false, true));
        assert!(!waits(Stage::Renew, true, true) && !waits(Stage::Renew, false, false));
        assert!(!waits(Stage::Trust, false, true), "the new key does not sign yet");
    }
}
