//! Subresources: parts of objects, and actions on them, that have their own URL path.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Subresource {
    /// The observed state.
    Status,
    /// The replica count, in a form common to all scalable kinds.
    Scale,
    /// The approval of a CertificateSigningRequest.
    Approval,
    /// The `spec.finalizers` of a namespace.
    Finalize,
    /// Debug containers added to a running pod.
    EphemeralContainers,
    /// The container resources of a running pod.
    Resize,
    /// Assigns a pod to a node.
    Binding,
    /// Deletes a pod if its disruption budget allows.
    Eviction,
    /// The logs of a container.
    Log,
    /// Runs a command in a container.
    Exec,
    /// Attaches to the main process of a container.
    Attach,
    PortForward,
    /// Proxies requests to a pod, Service or node.
    Proxy,
    /// Creates a ServiceAccount token.
    Token,
}

impl Subresource {
    const ALL: [Self; 14] = [
        Self::Status,
        Self::Scale,
        Self::Approval,
        Self::Finalize,
        Self::EphemeralContainers,
        Self::Resize,
        Self::Binding,
        Self::Eviction,
        Self::Log,
        Self::Exec,
        Self::Attach,
        Self::PortForward,
        Self::Proxy,
        Self::Token,
    ];

    /// Returns the last segment of the URL path.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Status => "status",
            Self::Scale => "scale",
            Self::Approval => "approval",
            Self::Finalize => "finalize",
            Self::EphemeralContainers => "ephemeralcontainers",
            Self::Resize => "resize",
            Self::Binding => "binding",
            Self::Eviction => "eviction",
            Self::Log => "log",
            Self::Exec => "exec",
            Self::Attach => "attach",
            Self::PortForward => "portforward",
            Self::Proxy => "proxy",
            Self::Token => "token",
        }
    }

    /// Parses the last segment of a URL path.
    pub fn parse(segment: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|s| s.as_str() == segment)
    }

    /// Whether the subresource is read and written as the whole object, of which only its own fields change.
    pub fn is_object_view(self) -> bool {
        matches!(self, Self::Status | Self::Approval | Self::Finalize | Self::EphemeralContainers | Self::Resize)
    }

    /// Whether a write to the subresource may also change labels, annotations, finalizers and owner references.
    pub fn may_change_metadata(self) -> bool {
        matches!(self, Self::Status | Self::Approval | Self::Finalize)
    }
}
