//! The phase of a pod.

use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use crate::value::text;

/// `status.phase`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Not all containers have been started.
    Pending,
    /// The state of the pod could not be determined.
    Unknown,
    /// At least one container is running or restarting.
    Running,
    /// All containers exited successfully and will not be restarted.
    Succeeded,
    /// All containers exited, at least one with a failure, and will not be restarted.
    Failed,
}

impl Phase {
    /// Parses a phase. A pod without one was just created and is pending.
    pub fn read(word: Option<&str>) -> Self {
        match word {
            Some("Running") => Self::Running,
            Some("Succeeded") => Self::Succeeded,
            Some("Failed") => Self::Failed,
            Some("Unknown") => Self::Unknown,
            _ => Self::Pending,
        }
    }

    /// Returns the name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Unknown => "Unknown",
            Self::Running => "Running",
            Self::Succeeded => "Succeeded",
            Self::Failed => "Failed",
        }
    }

    pub fn of(pod: &Pod) -> Self {
        Self::read(pod.status.as_ref().and_then(|status| status.phase.as_deref()))
    }

    /// Returns the phase of a JSON pod.
    pub fn of_value(pod: &Value) -> Self {
        Self::read(text(pod, "/status/phase"))
    }

    /// Whether the phase is terminal: the pod never runs again and uses no node resources.
    pub fn is_final(self) -> bool {
        matches!(self, Self::Succeeded | Self::Failed)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_succeeded_and_failed_are_final() {
        let ended = |phase: &str| Phase::of_value(&json!({"status": {"phase": phase}})).is_final();
        let phases = ["Pending", "Running", "Succeeded", "Failed", "Unknown", ""];
        assert_eq!(phases.map(ended), [false, false, true, true, false, false]);
    }
}
