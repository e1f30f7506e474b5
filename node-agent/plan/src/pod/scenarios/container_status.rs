//! Scenarios for the status details of running containers.

use serde_json::json;

use super::*;

fn first_status(scenario: &Scenario) -> Value {
    let status = status(&scenario.desired, &scenario.observed, None, [10, 0, 0, 1].into(), scenario.now);
    serde_json::to_value(&status.container_statuses.unwrap()[0]).unwrap()
}

#[test]
fn status_shows_the_user_and_recursive_read_only_mounts() {
    let mount = |name: &str, recursive: &str| {
        let path = format!("/{name}");
        json!({"name": name, "mountPath": path, "readOnly": true, "recursiveReadOnly": recursive})
    };
    let free = json!({"name": "free", "mountPath": "/free"});
    let plain = json!({"name": "plain", "mountPath": "/plain", "readOnly": true});
    let mounts = json!([free, plain, mount("all", "Enabled"), mount("some", "IfPossible"), mount("one", "Disabled")]);
    let mut scenario = Scenario::new(json!({"containers": [{"name": "a", "volumeMounts": mounts}]}));
    assert_eq!(
        (&first_status(&scenario)["user"], &first_status(&scenario)["volumeMounts"]),
        (&Value::Null, &Value::Null)
    );
    scenario.check(&["volumes", "sandbox", "start a 0"]);
    assert_eq!(first_status(&scenario)["user"], json!({"linux": {"uid": 1, "gid": 2, "supplementalGroups": [2, 3]}}));
    let expected_mounts =
        [free, mount("plain", "Disabled"), mount("all", "Enabled"), mount("some", "Enabled"), mount("one", "Disabled")];
    assert_eq!(first_status(&scenario)["volumeMounts"], json!(expected_mounts));

    assert_eq!(first_status(&scenario)["imageID"], "r@i");
    scenario.observed.containers.get_mut("a").unwrap().shown = InstanceDetails::default();
    assert_eq!(
        first_status(&scenario)["volumeMounts"][3]["recursiveReadOnly"],
        Value::Null,
        "not recorded by an older agent"
    );
    assert_eq!(first_status(&scenario)["volumeMounts"][4], mount("one", "Disabled"));
    assert_eq!(first_status(&scenario)["imageID"], "i");
}
