//! The result of a diagnosis: the object's state, the cause, and advice.

/// The health of an object, ordered from best to worst. Of several findings, the worst is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Health {
    /// Running or completed.
    Healthy,
    /// Expected to run without intervention.
    Pending,
    /// Will not run without intervention.
    Unhealthy,
}

/// A diagnosis as two sentences, without their final periods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    pub(crate) state: Health,
    /// The object's status and its cause. It is printed after the object's name.
    pub(crate) explanation: String,
    /// How to fix the problem. Empty if there is nothing to do.
    pub(crate) advice: String,
    pub(super) subject: Subject,
}

/// Where a diagnosis has found the cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    Itself,
    Pod(Box<serde_json::Value>),
    /// A backend of an Ingress, by name.
    Service(String),
}

impl Finding {
    pub(crate) fn healthy(explanation: impl Into<String>) -> Finding {
        Finding {
            state: Health::Healthy,
            explanation: explanation.into(),
            advice: String::new(),
            subject: Subject::Itself,
        }
    }

    pub(crate) fn pending(explanation: impl Into<String>, advice: impl Into<String>) -> Finding {
        Finding {
            state: Health::Pending,
            explanation: explanation.into(),
            advice: advice.into(),
            subject: Subject::Itself,
        }
    }

    pub(crate) fn unhealthy(explanation: impl Into<String>, advice: impl Into<String>) -> Finding {
        Finding {
            state: Health::Unhealthy,
            explanation: explanation.into(),
            advice: advice.into(),
            subject: Subject::Itself,
        }
    }

    /// Adds `-n` to each suggested command for namespaced objects, so that it can be pasted.
    pub(super) fn in_namespace(self, namespace: &str) -> Finding {
        const CLUSTER_WIDE: [&str; 10] = [
            "agent",
            "cluster",
            "token",
            "uncordon",
            "label node",
            "get nodes",
            "get resourceslices",
            "get storageclasses",
            "get deviceclasses",
            "get ingressclasses",
        ];
        let complete = |part: &str| {
            let command = part.strip_prefix("xebec ").filter(|command| !command.contains(" -n "));
            let is_namespaced =
                command.is_some_and(|command| !CLUSTER_WIDE.iter().any(|start| command.starts_with(start)));
            if is_namespaced { format!("{part} -n {namespace}") } else { part.to_owned() }
        };
        Finding { advice: self.advice.split('`').map(complete).collect::<Vec<_>>().join("`"), ..self }
    }

    /// Returns the first finding with the worst state.
    pub(crate) fn worst(findings: impl IntoIterator<Item = Finding>) -> Option<Finding> {
        findings.into_iter().reduce(|worst, next| if next.state > worst.state { next } else { worst })
    }
}
