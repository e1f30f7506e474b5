//! NetworkPolicy: restricts the ingress and egress traffic of pods.

use serde_json::{Value, json};
use xebec_model::{FieldErrors, kinds as descriptors, value};

use crate::checks;
use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static NETWORK_POLICY: Kind = Kind {
    generation: true,
    columns: &[
        Column::NAME,
        Column::text("Pod-Selector", "The pods that the policy applies to.", |o, _| {
            cells::selector_at(o, "/spec/podSelector")
        }),
        Column::AGE,
    ],
    rules: &[
        FieldRule::selector("spec.podSelector"),
        FieldRule::max_items("spec.policyTypes", 2),
        FieldRule::one_of("spec.policyTypes[]", &["Egress", "Ingress"]),
    ],
    strategy: &NetworkPolicyStrategy,
    ..Kind::new(&descriptors::NETWORK_POLICY)
};

struct NetworkPolicyStrategy;

impl Strategy for NetworkPolicyStrategy {
    fn default(&self, policy: &mut Value) {
        let Some(spec) = value::child(policy, "spec") else { return };
        for rules in ["ingress", "egress"] {
            for rule in value::items(spec, rules) {
                value::items(rule, "ports").for_each(|port| value::fill(port, "protocol", "TCP"));
            }
        }
        if value::list(spec, "/policyTypes").is_empty() {
            let types =
                if value::list(spec, "/egress").is_empty() { json!(["Ingress"]) } else { json!(["Ingress", "Egress"]) };
            spec["policyTypes"] = types;
        }
    }

    fn validate(&self, policy: &Value) -> FieldErrors {
        checks::typed(policy, validation::networking::network::policy)
    }
}
