//! Taints and tolerations.

use std::borrow::Cow;

use k8s_openapi::api::core::v1;

/// The taint of a node that reports it is not ready, or has not reported yet.
pub const NOT_READY: &str = "node.kubernetes.io/not-ready";

/// The taint of a node that has stopped sending heartbeats.
pub const UNREACHABLE: &str = "node.kubernetes.io/unreachable";

/// Keys that every pod tolerates. They are shared rather than allocated per pod.
const COMMON_KEYS: [&str; 2] = [NOT_READY, UNREACHABLE];

/// The fields of a toleration that determine which taints a pod tolerates, and for how long.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Toleration {
    key: Cow<'static, str>,
    /// The `Exists` operator: any value matches.
    exists: bool,
    /// `None` if empty.
    value: Option<Box<str>>,
    effect: Effect,
    /// How long a NoExecute taint is tolerated; `None` means forever.
    pub seconds: Option<i64>,
}

/// The effect of a taint, or the effects that a toleration matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    Any,
    NoExecute,
    NoSchedule,
    PreferNoSchedule,
    /// Rejected by API validation.
    Unknown,
}

impl Effect {
    fn read(word: &str) -> Self {
        match word {
            "" => Self::Any,
            "NoExecute" => Self::NoExecute,
            "NoSchedule" => Self::NoSchedule,
            "PreferNoSchedule" => Self::PreferNoSchedule,
            _ => Self::Unknown,
        }
    }
}

impl Toleration {
    /// Whether the toleration matches a taint. Empty fields act as wildcards.
    pub fn accepts(&self, key: &str, value: &str, effect: &str) -> bool {
        let effect_matches = self.effect == Effect::Any || self.effect == Effect::read(effect);
        let key_matches = if self.key.is_empty() { self.exists } else { &*self.key == key };
        effect_matches && key_matches && (self.exists || self.value.as_deref().unwrap_or_default() == value)
    }
}

impl From<&v1::Toleration> for Toleration {
    fn from(from: &v1::Toleration) -> Self {
        let key = from.key.as_deref().unwrap_or_default();
        let common = COMMON_KEYS.into_iter().find(|common| *common == key);
        Self {
            key: common.map_or_else(|| Cow::Owned(key.to_owned()), Cow::Borrowed),
            exists: from.operator.as_deref() == Some("Exists"),
            value: from.value.as_deref().filter(|value| !value.is_empty()).map(Into::into),
            effect: Effect::read(from.effect.as_deref().unwrap_or_default()),
            seconds: from.toleration_seconds,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn toleration_matches_set_fields_and_wildcards_empty_ones() {
        let toleration = |key: &str, operator: &str, value: &str, effect: &str| {
            let text = |text: &str| Some(text.to_owned());
            let (key, operator, value, effect) = (text(key), text(operator), text(value), text(effect));
            Toleration::from(&v1::Toleration { key, operator, value, effect, toleration_seconds: None })
        };
        let accepts = |toleration: Toleration| toleration.accepts("dedicated", "shop", "NoSchedule");
        assert!(accepts(toleration("dedicated", "Equal", "shop", "NoSchedule")));
        assert!(accepts(toleration("dedicated", "Exists", "", "")));
        assert!(accepts(toleration("", "Exists", "", "")));
        assert!(!accepts(toleration("", "Equal", "shop", "")), "an empty key matches all keys only with Exists");
        assert!(!accepts(toleration("dedicated", "", "till", "")));
        assert!(!accepts(toleration("dedicated", "Exists", "", "NoExecute")));
    }
}
