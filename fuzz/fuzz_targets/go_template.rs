//! Go templates: the input either fails to parse or renders deterministically within the step limit.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use serde_json::json;
use xebec_go_template::{RenderOptions, Template};

/// Low enough that no input runs for long.
const MAX_STEPS: u64 = 10_000;

fuzz_target!(|text: &str| {
    let Ok(template) = text.parse::<Template>() else { return };
    let object = json!({"kind": "Pod", "items": [{"metadata": {"name": "web", "labels": {"app": "shop"}}, "n": 3}],
        "spec": {"containers": [{"name": "c", "ports": [80, 443]}], "ratio": 0.5, "paused": false, "none": null}});
    for allows_missing in [true, false] {
        let settings = RenderOptions { allows_missing, steps: MAX_STEPS };
        assert_eq!(template.render(&object, settings), template.render(&object, settings));
    }
});
