//! MutatingWebhookConfiguration and ValidatingWebhookConfiguration: admission webhooks.

use serde_json::{Value, json};
use xebec_model::{FieldErrors, kinds as descriptors, value};

use crate::columns::{Column, cells};
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::validation;
use crate::validation::admission::webhook::RULES;

const COLUMNS: &[Column] = &[
    Column::NAME,
    Column::number("Webhooks", "The number of webhooks.", |o, _| cells::length(o, "/webhooks")),
    Column::AGE,
];

pub static MUTATING_WEBHOOK_CONFIGURATION: Kind = Kind {
    generation: true,
    needs_version: true,
    columns: COLUMNS,
    rules: RULES,
    defaults: &[FieldDefault::text("webhooks[].reinvocationPolicy", "Never")],
    strategy: &WebhookStrategy,
    ..Kind::new(&descriptors::MUTATING_WEBHOOK_CONFIGURATION)
};

pub static VALIDATING_WEBHOOK_CONFIGURATION: Kind = Kind {
    generation: true,
    needs_version: true,
    columns: COLUMNS,
    rules: RULES,
    strategy: &WebhookStrategy,
    ..Kind::new(&descriptors::VALIDATING_WEBHOOK_CONFIGURATION)
};

struct WebhookStrategy;

impl Strategy for WebhookStrategy {
    fn default(&self, configuration: &mut Value) {
        for webhook in value::items(configuration, "webhooks") {
            value::fill(webhook, "failurePolicy", "Fail");
            value::fill(webhook, "matchPolicy", "Equivalent");
            value::fill(webhook, "timeoutSeconds", 10);
            value::fill(webhook, "namespaceSelector", json!({}));
            value::fill(webhook, "objectSelector", json!({}));
            value::items(webhook, "rules").for_each(|rule| value::fill(rule, "scope", "*"));
            let service =
                value::existing(webhook, "clientConfig").and_then(|client| value::existing(client, "service"));
            if let Some(service) = service {
                value::fill(service, "port", 443);
            }
        }
    }

    fn validate(&self, configuration: &Value) -> FieldErrors {
        validation::admission::webhook::validate(configuration)
    }
}
