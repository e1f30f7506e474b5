//! VolumeAttachment: a request to attach a volume to a node.

use xebec_model::{kinds as descriptors, names};

use crate::checks::rule::FieldRule;
use crate::columns::{Column, cells};
use crate::kind::Kind;

pub static VOLUME_ATTACHMENT: Kind = Kind {
    shown_deleted: true,
    needs_version: true,
    columns: &[
        Column::NAME,
        Column::text("Attacher", "The CSI driver that attaches the volume.", |o, _| cells::plain(o, "/spec/attacher")),
        Column::text("PV", "The volume.", |o, _| cells::plain(o, "/spec/source/persistentVolumeName")),
        Column::text("Node", "The node.", |o, _| cells::plain(o, "/spec/nodeName")),
        Column::text("Attached", "Whether the volume is attached.", |o, _| cells::flag(o, "/status/attached"))
            .boolean(),
        Column::AGE,
    ],
    rules: &[
        FieldRule::required("spec.attacher"),
        FieldRule::named("spec.attacher", names::dns_subdomain),
        FieldRule::required("spec.nodeName"),
        FieldRule::named("spec.nodeName", names::dns_subdomain),
        FieldRule::required("spec.source"),
        FieldRule::immutable("spec"),
    ],
    ..Kind::new(&descriptors::VOLUME_ATTACHMENT)
};
