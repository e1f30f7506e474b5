//! CustomResourceDefinition: adds a custom resource type to the API.

use serde_json::Value;
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::Column;
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::{defaults, validation};

pub static CUSTOM_RESOURCE_DEFINITION: Kind = Kind {
    generation: true,
    needs_version: true,
    columns: &[Column::NAME, Column::CREATED_AT],
    defaults: &[
        FieldDefault::structure("spec.conversion"),
        FieldDefault::text("spec.conversion.strategy", "None"),
        FieldDefault::number("spec.conversion.webhook.clientConfig.service.port", 443),
    ],
    rules: &[
        FieldRule::required("spec.group"),
        FieldRule::named("spec.group", names::dns_subdomain),
        FieldRule::required("spec.scope"),
        FieldRule::one_of("spec.scope", &["Cluster", "Namespaced"]),
        FieldRule::required("spec.versions"),
        FieldRule::required("spec.versions[].name"),
        FieldRule::named("spec.versions[].name", names::dns_1035_label),
        FieldRule::required("spec.names.plural"),
        FieldRule::named("spec.names.plural", names::dns_1035_label),
        FieldRule::required("spec.names.kind"),
        FieldRule::named("spec.names.singular", names::dns_1035_label),
        FieldRule::named("spec.names.shortNames[]", names::dns_1035_label),
        FieldRule::named("spec.names.categories[]", names::dns_1035_label),
        FieldRule::one_of("spec.conversion.strategy", &["None", "Webhook"]),
        FieldRule::immutable("spec.group"),
        FieldRule::immutable("spec.scope"),
        FieldRule::immutable("spec.names.plural"),
    ],
    strategy: &DefinitionStrategy,
    ..Kind::new(&descriptors::CUSTOM_RESOURCE_DEFINITION)
};

struct DefinitionStrategy;

impl Strategy for DefinitionStrategy {
    fn default(&self, definition: &mut Value) {
        defaults::definition::names(definition);
    }

    fn prepare_create(&self, definition: &mut Value) {
        defaults::definition::initial_status(definition);
    }

    fn validate(&self, definition: &Value) -> FieldErrors {
        validation::definition::validate(definition)
    }
}
