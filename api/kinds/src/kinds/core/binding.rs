//! Binding: assigns a pod to a node. It is not stored; `pods/binding` accepts the same object.

use xebec_model::kinds as descriptors;

use crate::kind::Kind;

pub static BINDING: Kind = Kind { ..Kind::new(&descriptors::BINDING) };
