//! Records warning Events for certificates that expire soon. The Event is attached to the node that holds the
//! certificate, or to the `kubernetes` Service for those of the masters. Runs only on the leader.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use xebec_apiserver::registry::{Registry, rfc3339};
use xebec_controllers::{EventType, ObjectEvent, ObjectRef, Resource};
use xebec_kinds::kinds::row_of;
use xebec_proto::v1::Certificate;
use xebec_proto::validity::ExpiryStatus;
use xebec_store::Leadership;

use super::default_objects::KUBERNETES;
use crate::cluster::certificates::{Certificates, NODE_PURPOSE, expiring};
use crate::controller_manager::{AUTHOR, Recorder, recorder};

const COMPONENT: &str = "certificate-controller";
/// Events expire an hour after they were last recorded.
const CHECK_INTERVAL: Duration = Duration::from_secs(30 * 60);

/// Checks all certificates periodically while this master is the leader.
pub(in crate::server) struct CertificateWarnings {
    pub(in crate::server) registry: Registry,
    pub(in crate::server) leadership: watch::Receiver<Leadership>,
    pub(in crate::server) certificates: Arc<Certificates>,
}

impl CertificateWarnings {
    /// Runs until shutdown.
    pub(in crate::server) async fn run(mut self, shutdown: CancellationToken) {
        let (recorder, recording) = recorder(self.registry.clone(), AUTHOR);
        let work = async {
            while self.leadership.wait_for(|now| now.is_leader).await.is_ok() {
                self.warn(&recorder).await;
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            () = shutdown.cancelled() => {}
            () = recording => {}
            () = work => {}
        }
    }

    async fn warn(&self, recorder: &Recorder) {
        let certificates = self.certificates.all().await.certificates;
        let now = Timestamp::now().as_second();
        for certificate in expiring(certificates, now) {
            tracing::warn!(certificate = certificate.name, "certificate has expired or expires within 30 days");
            let holder = holder(&certificate);
            if let Some(uid) = self.uid(&holder) {
                recorder.record(warning(&certificate, holder, uid, now));
            }
        }
    }

    fn uid(&self, object: &ObjectRef) -> Option<String> {
        let namespace = Some(&*object.namespace).filter(|namespace| !namespace.is_empty());
        let found = self.registry.cache().get(row_of(object.resource.kind()?)?, namespace, &object.name)?;
        Some(found.object.meta().uid.clone())
    }
}

fn holder(certificate: &Certificate) -> ObjectRef {
    match certificate.name.split_once('/') {
        Some((node, NODE_PURPOSE)) => ObjectRef::cluster(Resource::NODES, node),
        _ => ObjectRef::new(Resource::SERVICES, "default", KUBERNETES),
    }
}

/// Builds the Event. The message is the same each time, so that repeats are aggregated into one Event.
fn warning(certificate: &Certificate, regarding: ObjectRef, uid: String, now: i64) -> ObjectEvent {
    let (reason, verb) = match certificate.expiry_status(now) {
        Some(ExpiryStatus::Expired) => ("CertificateExpired", "expired"),
        _ => ("CertificateExpiring", "expires"),
    };
    // The expiry time that a node reports may be out of range.
    let until = rfc3339(Timestamp::from_second(certificate.valid_until).unwrap_or(Timestamp::UNIX_EPOCH));
    let message = format!("The certificate {} {verb} at {until}", certificate.name);
    ObjectEvent { regarding, uid, kind: EventType::Warning, reason, message, component: COMPONENT }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(name: &str, now: i64, expected: [&str; 3]) {
        let certificate = Certificate { name: name.into(), valid_until: 1_000_000_000, ..Certificate::default() };
        let event = warning(&certificate, holder(&certificate), "u1".into(), now);
        let regarding = event.regarding.to_string();
        assert_eq!([regarding.as_str(), event.reason, event.message.as_str()], expected);
    }

    #[test]
    fn warning_names_the_holder_and_the_expiry_time() {
        let node = "The certificate n1/node expires at 2001-09-09T01:46:40Z";
        check("n1/node", 999_999_999, ["nodes/n1", "CertificateExpiring", node]);
        let masters = "The certificate m1/peer expired at 2001-09-09T01:46:40Z";
        check("m1/peer", 1_000_000_001, ["services/default/kubernetes", "CertificateExpired", masters]);
        let ca = "The certificate serving-ca expires at 2001-09-09T01:46:40Z";
        check("serving-ca", 1_000_000_000, ["services/default/kubernetes", "CertificateExpiring", ca]);
    }
}
