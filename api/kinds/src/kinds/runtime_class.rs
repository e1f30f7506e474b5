//! RuntimeClass: selects the container runtime configuration for a pod.

use xebec_model::{kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::kind::Kind;

pub static RUNTIME_CLASS: Kind = Kind {
    needs_version: true,
    columns: &[
        Column::NAME,
        Column::text("Handler", "The name of the runtime handler on the nodes.", |o, _| cells::plain(o, "/handler")),
        Column::AGE,
    ],
    rules: &[
        FieldRule::required("handler"),
        FieldRule::named("handler", names::dns_label),
        FieldRule::amount("overhead.podFixed{}"),
        FieldRule::labels("scheduling.nodeSelector"),
        FieldRule::immutable("handler"),
    ],
    ..Kind::new(&descriptors::RUNTIME_CLASS)
};
