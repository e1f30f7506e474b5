//! Keeps a protection from being turned off by omission.
//!
//! A missing ConfigMap or key means `warn`, as in a cluster that was just upgraded. So an enforced protection ends only
//! when it is set to `warn`, and the record of host owners cannot be deleted.

use xebec_gateway::hosts::OWNERS_CONFIG_MAP;
use xebec_model::Status;
use xebec_model::settings::network_settings::{self, Encryption};
use xebec_model::settings::security_settings::{self, Protection, WARN};

use crate::admission::{Admission, AdmissionRequest, Operation};

/// The admission plugin.
pub(crate) struct ClusterSettings;

impl Admission for ClusterSettings {
    fn name(&self) -> &'static str {
        "ClusterSettings"
    }

    fn mutate(&self, request: &mut AdmissionRequest<'_>) -> Result<(), Status> {
        let is_settings = is_system_config_map(request) && request.name == security_settings::NAME;
        let Some(old) = request.old.filter(|_| is_settings) else { return Ok(()) };
        let enforced = Protection::ALL.into_iter().filter(|protection| protection.is_enforced(Some(old)));
        for key in enforced.map(Protection::key) {
            let data = &mut request.object["data"];
            if data.is_null() || (data.is_object() && data[key].is_null()) {
                data[key] = old["data"][key].clone();
                request.warnings.add(format!("data.{key} stays enforced; set it to {WARN:?} to turn it off"));
            }
        }
        Ok(())
    }

    fn validate(&self, request: &AdmissionRequest<'_>) -> Result<(), Status> {
        if request.operation != Operation::Delete || !is_system_config_map(request) {
            return Ok(());
        }
        let stored = &*request.object;
        let refuse = |reason: &str| Err(Status::forbidden(request.kind, request.name, reason));
        match request.name {
            security_settings::NAME
                if Protection::ALL.iter().any(|protection| protection.is_enforced(Some(stored))) =>
            {
                refuse("deleting it would turn its protections off; to do that, set them to \"warn\"")
            }
            OWNERS_CONFIG_MAP => refuse("it records which namespace owns each host; edit it to transfer a host"),
            network_settings::NAME
                if stored["data"][network_settings::ENCRYPTION] == Encryption::Wireguard.as_str() =>
            {
                request.warnings.add("traffic between nodes is no longer encrypted".to_owned());
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

fn is_system_config_map(request: &AdmissionRequest<'_>) -> bool {
    request.is("configmaps") && request.namespace == Some(security_settings::NAMESPACE)
}
