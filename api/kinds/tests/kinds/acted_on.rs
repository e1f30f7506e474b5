//! Pins the list of Pod and Service fields. Each field is implemented, rejected (`unsupported.rs`, in this crate and in
//! the node agent's plan) or warned about (`xebec_kinds::warnings`), never silently ignored. When a new Kubernetes
//! release adds a field, this test fails: decide how to handle the field before regenerating the list.

use expect_test::expect_file;
use xebec_kinds::schema;

#[test]
fn all_pod_and_service_fields_have_been_reviewed() {
    let schema = schema::builtin();
    let line = |name: &str| {
        let id = schema.named(&format!("io.k8s.api.core.v1.{name}")).unwrap();
        let fields: Vec<&str> = schema.get(id).fields.iter().map(|field| &*field.name).collect();
        format!("{name}: {}\n", fields.join(" "))
    };
    let types =
        ["PodSpec", "Container", "PodSecurityContext", "SecurityContext", "Volume", "VolumeMount", "ServiceSpec"];
    expect_file!["acted_on.txt"].assert_eq(&types.map(line).concat());
}
