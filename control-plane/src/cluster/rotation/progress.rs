//! Pure decisions of a CA rotation: whether a node blocks the next stage, and which stage comes next.

use xebec_proto::v1::RotationChange;

use crate::agent_sessions::ReportedCertificate;
use crate::pki::rotation::RotationStage;

/// A node's rotation state, as observed by this master.
#[derive(Clone, Debug)]
pub(super) struct NodeRotationState {
    pub(super) name: String,
    pub(super) is_connected: bool,
    /// The certificate state that the node last reported, retained after it disconnects.
    pub(super) certificate: Option<ReportedCertificate>,
}

impl NodeRotationState {
    /// Whether the agent is from a release that supports only one CA. Also true if it has reported nothing.
    pub(super) fn is_older_release(&self) -> bool {
        self.certificate.is_none_or(|certificate| certificate.trusted.is_none())
    }
}

/// The CA state that nodes must reach.
#[derive(Clone, Copy, Debug)]
pub(super) struct DesiredCas {
    /// Fingerprint of the CAs that nodes must use to verify masters.
    pub(super) trusted: [u8; 32],
    /// Hash of the CA that must have signed node certificates, once the new CAs sign.
    pub(super) signer: [u8; 32],
}

/// The outcome of a request to advance the rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StageTransition {
    /// Remain in the current stage.
    Stay,
    /// Advance to this stage.
    To(RotationStage),
    End,
}

/// Returns why a node blocks the next stage and how to fix that, or `None` if it does not. While the old CAs are being
/// retired, only nodes that masters can still reach over an established session are waited for.
pub(super) fn blocking_reason(
    stage: RotationStage,
    node: &NodeRotationState,
    desired: &DesiredCas,
) -> Option<&'static str> {
    if stage == RotationStage::Drop || (stage == RotationStage::Switch && !node.is_connected) {
        return None;
    }
    let trusts = node.certificate.is_some_and(|certificate| certificate.trusted == Some(desired.trusted));
    let is_renewed = stage == RotationStage::Trust
        || node.certificate.is_some_and(|certificate| certificate.authority == Some(desired.signer));
    match (trusts && is_renewed, node.is_connected) {
        (true, _) => None,
        (false, false) => Some("is not connected: start it, delete it, or skip it with --force"),
        (false, true) if node.is_older_release() => Some("runs an older release: upgrade it"),
        (false, true) if !trusts => Some("does not trust the new CAs yet"),
        (false, true) => Some("has no certificate signed by the new CAs yet; if this persists, check its log"),
    }
}

/// Like [`blocking_reason`], for the ServiceAccount tokens of a node's pods, which the end of the rotation would
/// invalidate. Agents of older releases never report them renewed, so a node is waited for only if it `has_tokens`.
pub(super) fn token_blocking_reason(
    stage: RotationStage,
    node: &NodeRotationState,
    has_tokens: impl FnOnce() -> bool,
) -> Option<&'static str> {
    let is_renewed = node.certificate.is_some_and(|certificate| certificate.tokens_renewed);
    (stage == RotationStage::Renew && !is_renewed && has_tokens()).then_some(
        "has pods with ServiceAccount tokens signed by the old key; if this persists, upgrade its agent or \
         skip it with --force",
    )
}

/// Decides how a request changes the stage. Retiring the old CAs starts only on an explicit `Finish`; once started, any
/// request to advance continues it.
pub(super) fn next_transition(stage: RotationStage, change: RotationChange, is_ready: bool) -> StageTransition {
    let may_finish = change == RotationChange::Finish;
    if !is_ready || !(may_finish || change == RotationChange::GoOn) {
        return StageTransition::Stay;
    }
    match stage {
        RotationStage::Trust => StageTransition::To(RotationStage::Renew),
        RotationStage::Renew if may_finish => StageTransition::To(RotationStage::Switch),
        RotationStage::Renew => StageTransition::Stay,
        RotationStage::Switch => StageTransition::To(RotationStage::Drop),
        RotationStage::Drop => StageTransition::End,
    }
}

#[cfg(test)]
mod tests {
    use xebec_proto::validity::Validity;

    use super::*;

    const OLD: [u8; 32] = [1; 32];
    const NEW: [u8; 32] = [2; 32];
    const BOTH: [u8; 32] = [3; 32];

    fn check(
        stage: RotationStage,
        reported: Option<(Option<[u8; 32]>, [u8; 32])>,
        is_connected: bool,
        expected: Option<&str>,
    ) {
        let certificate = reported.map(|(trusted, authority)| ReportedCertificate {
            validity: Validity { from: 0, until: 1 },
            sha256: [9; 32],
            authority: trusted.map(|_| authority),
            trusted,
            tokens_renewed: false,
        });
        let node = NodeRotationState { name: "n1".into(), is_connected, certificate };
        let found = blocking_reason(stage, &node, &DesiredCas { trusted: BOTH, signer: NEW });
        assert_eq!(found.is_some(), expected.is_some(), "{stage:?} {node:?}: {found:?}");
        assert!(found.unwrap_or_default().contains(expected.unwrap_or_default()), "{found:?}");
    }

    #[test]
    fn node_must_trust_new_cas_then_renew_its_certificate() {
        check(RotationStage::Trust, Some((Some(OLD), OLD)), true, Some("does not trust"));
        check(RotationStage::Trust, Some((Some(BOTH), OLD)), true, None);
        check(RotationStage::Renew, Some((Some(BOTH), OLD)), true, Some("no certificate"));
        check(RotationStage::Renew, Some((Some(BOTH), NEW)), true, None);
    }

    #[test]
    fn disconnected_node_blocks_rotation_until_skipped() {
        check(RotationStage::Trust, None, false, Some("--force"));
        check(RotationStage::Renew, Some((Some(BOTH), OLD)), false, Some("--force"));
        check(RotationStage::Renew, Some((Some(BOTH), NEW)), false, None);
    }

    #[test]
    fn switch_stage_waits_only_for_connected_nodes() {
        check(RotationStage::Switch, None, false, None);
        check(RotationStage::Switch, Some((Some(BOTH), OLD)), true, Some("no certificate"));
        check(RotationStage::Switch, Some((Some(BOTH), NEW)), true, None);
        check(RotationStage::Drop, Some((Some(BOTH), OLD)), true, None);
    }

    #[test]
    fn older_agent_is_distinguished_from_a_slow_agent() {
        check(RotationStage::Trust, Some((None, OLD)), true, Some("older release"));
        check(RotationStage::Trust, None, true, Some("older release"));
    }

    #[test]
    fn old_cas_are_retired_only_on_finish() {
        use RotationChange::{Begin, Finish, GoOn, Unspecified};
        assert_eq!(next_transition(RotationStage::Trust, GoOn, true), StageTransition::To(RotationStage::Renew));
        assert_eq!(next_transition(RotationStage::Renew, GoOn, true), StageTransition::Stay);
        assert_eq!(next_transition(RotationStage::Renew, Finish, true), StageTransition::To(RotationStage::Switch));
        assert_eq!(
            [next_transition(RotationStage::Switch, GoOn, true), next_transition(RotationStage::Drop, GoOn, true)],
            [StageTransition::To(RotationStage::Drop), StageTransition::End]
        );
        for stage in [RotationStage::Trust, RotationStage::Renew, RotationStage::Switch, RotationStage::Drop] {
            assert_eq!(next_transition(stage, Finish, false), StageTransition::Stay, "a straggler blocks every stage");
            assert_eq!(
                [next_transition(stage, Begin, true), next_transition(stage, Unspecified, true)],
                [StageTransition::Stay; 2]
            );
        }
    }

    #[test]
    fn a_node_is_waited_for_until_its_pods_have_new_tokens() {
        let waits = |stage, tokens_renewed, has_tokens: bool| {
            let validity = Validity { from: 0, until: 1 };
            let certificate = ReportedCertificate {
                validity,
                sha256: OLD,
                authority: Some(NEW),
                trusted: Some(BOTH),
                tokens_renewed,
            };
            token_blocking_reason(
                stage,
                &NodeRotationState { name: "n1".into(), is_connected: true, certificate: Some(certificate) },
                || has_tokens,
            )
            .is_some()
        };
        assert!(waits(RotationStage::Renew, false, true));
        assert!(!waits(RotationStage::Renew, true, true) && !waits(RotationStage::Renew, false, false));
        assert!(!waits(RotationStage::Trust, false, true), "the new key does not sign yet");
    }
}
