//! Builds the pod for debugging a node, with access to the node's processes, network and files.

use anyhow::Result;
use serde_json::{Value, json};

use super::container_spec;
use super::profile::DebugStyle;
use crate::args::{DebugArguments, Profile};

const VOLUME: &str = "host-root";

/// The pod tolerates every taint and is never restarted.
pub(super) fn pod(name: &str, node: &str, container: &str, arguments: &DebugArguments) -> Result<Value> {
    let mut debugger = json!({ "name": container, "terminationMessagePolicy": "File" });
    container_spec::configure(&mut debugger, arguments, DebugStyle::Node)?;
    let mut spec = json!({
        "nodeName": node,
        "restartPolicy": "Never",
        "tolerations": [{ "operator": "Exists" }],
    });
    if matches!(arguments.profile, Profile::Legacy | Profile::General | Profile::Netadmin | Profile::Sysadmin) {
        for field in ["hostNetwork", "hostPID", "hostIPC"] {
            spec[field] = json!(true);
        }
    }
    if matches!(arguments.profile, Profile::Legacy | Profile::General | Profile::Sysadmin) {
        spec["volumes"] = json!([{ "name": VOLUME, "hostPath": { "path": "/" } }]);
        debugger["volumeMounts"] = json!([{ "name": VOLUME, "mountPath": "/host" }]);
    }
    spec["containers"] = json!([debugger]);
    let metadata = json!({ "name": name, "labels": { "app.kubernetes.io/managed-by": "xebec-debug" } });
    Ok(json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec }))
}

#[cfg(test)]
mod tests {
    use super::super::tests::parsed;
    use super::*;

    #[test]
    fn host_access_depends_on_the_profile() {
        let build =
            |flags: &str| pod("p", "n1", "debugger", &parsed(&format!("node/n1 --image=busybox{flags}"))).unwrap();
        let spec = build("")["spec"].take();
        assert_eq!((&spec["hostPID"], &spec["nodeName"]), (&json!(true), &json!("n1")));
        assert_eq!(spec["containers"][0]["volumeMounts"][0]["mountPath"], "/host");
        let spec = build(" --profile=restricted")["spec"].take();
        assert_eq!((&spec["hostPID"], &spec["volumes"]), (&Value::Null, &Value::Null));
    }
}
