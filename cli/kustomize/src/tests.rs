//! Tests of whole builds. The files in `testdata` hold kustomizations and the output of kubectl for them.

use std::path::Path;

use serde_json::{Value, json};
use xebec_model::encoding::yaml::{Reader, documents};

use crate::*;

fn temp_dir(files: &[(&str, &str)]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (name, text) in files {
        let path = dir.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    dir
}

fn build(temp_dir: &Path) -> Result<Vec<Value>, KustomizeError> {
    super::build(temp_dir, &BuildOptions::default())
}

/// Splits a txtar-style text into files, each introduced by a `-- name --` line.
fn files(text: &str) -> Vec<(String, String)> {
    let mut files: Vec<(String, String)> = Vec::new();
    for line in text.lines() {
        if let Some(name) = line.strip_prefix("-- ").and_then(|line| line.strip_suffix(" --")) {
            files.push((name.to_owned(), String::new()));
        } else {
            let (_, text) = files.last_mut().expect("a name comes first");
            text.push_str(line);
            text.push('\n');
        }
    }
    files
}

/// Builds the files and compares the result with the last file, which holds the output of the kubectl 1.35 command in
/// its name.
fn check(text: &str) {
    let mut files = files(text);
    let (command, printed) = files.pop().expect("the expected output");
    let named = command.strip_prefix("kubectl kustomize ").expect("the last file is named after a kubectl command");
    let files: Vec<(&str, &str)> = files.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
    let built = build(&temp_dir(&files).path().join(named)).unwrap();
    assert_eq!(built, documents::<Value>(&printed, Reader::Command).unwrap());
}

#[test]
fn components_transform_the_parent_resources() {
    check(include_str!("testdata/components.txt"));
}

#[test]
fn replacements_copy_values_between_objects() {
    check(include_str!("testdata/replacements.txt"));
    check(include_str!("testdata/local-config.txt"));
}

#[test]
fn output_follows_sort_options() {
    check(include_str!("testdata/order.txt"));
    check(include_str!("testdata/order-fifo.txt"));
    check(include_str!("testdata/order-legacy.txt"));
}

#[test]
fn labels_apply_to_templates_and_selectors() {
    check(include_str!("testdata/labels.txt"));
}

#[test]
fn references_follow_names_and_namespaces() {
    check(include_str!("testdata/references.txt"));
    check(include_str!("testdata/two-namespaces.txt"));
    check(include_str!("testdata/diamond.txt"));
}

#[test]
fn vars_expand_to_values_of_other_objects() {
    check(include_str!("testdata/vars.txt"));
}

#[test]
fn configurations_define_field_specs_for_custom_resources() {
    check(include_str!("testdata/configurations.txt"));
    check(include_str!("testdata/crds.txt"));
}

#[test]
fn build_metadata_adds_labels_and_annotations() {
    check(include_str!("testdata/build-metadata.txt"));
}

#[test]
fn patched_items_come_first_in_lists() {
    check(include_str!("testdata/patches.txt"));
}

#[test]
fn rename_by_patch_updates_references() {
    check(include_str!("testdata/renamed.txt"));
}

#[test]
fn generators_merge_into_objects_of_bases() {
    check(include_str!("testdata/generators.txt"));
}

#[test]
fn builtin_plugins_need_no_flag() {
    check(include_str!("testdata/builtin.txt"));
}

#[test]
fn subjects_and_webhooks_follow_a_move_without_a_rename() {
    check(include_str!("testdata/edge-cases/subjects.txt"));
}

#[test]
fn only_configured_references_follow_and_only_after_all_layers() {
    check(include_str!("testdata/edge-cases/reference-fields.txt"));
}

#[test]
fn image_names_are_patterns_and_may_have_a_tag() {
    check(include_str!("testdata/edge-cases/images.txt"));
}

#[test]
fn generators_read_and_hash_values_as_kustomize_does() {
    check(include_str!("testdata/edge-cases/generator-values.txt"));
}

#[test]
fn field_names_ignore_case_and_null_is_the_default() {
    check(include_str!("testdata/edge-cases/field-names.txt"));
}

#[test]
fn yaml_is_read_as_kustomize_reads_it() {
    check(include_str!("testdata/edge-cases/notation.txt"));
}

#[test]
fn json_patches_are_as_lenient_as_in_kustomize() {
    check(include_str!("testdata/edge-cases/json-patches.txt"));
}

#[test]
fn merge_patches_use_the_schema_and_targets_of_kustomize() {
    check(include_str!("testdata/edge-cases/merges.txt"));
}

#[test]
fn builtin_plugins_may_generate_and_come_from_directories() {
    check(include_str!("testdata/edge-cases/plugin-directories.txt"));
}

#[test]
fn field_spec_for_one_kind_hides_the_general_one() {
    check(include_str!("testdata/edge-cases/field-specs.txt"));
}

#[test]
fn block_scalars_have_the_line_breaks_of_kustomize() {
    check(include_str!("testdata/edge-cases/block-scalars.txt"));
}

#[test]
fn annotations_keep_their_folding_and_may_ask_for_a_hash() {
    check(include_str!("testdata/edge-cases/annotations.txt"));
}

#[test]
fn patch_without_a_protocol_leaves_a_port_that_has_one() {
    check(include_str!("testdata/edge-cases/ports.txt"));
}

#[test]
fn references_match_the_kind_that_an_object_had_under_its_old_name() {
    check(include_str!("testdata/edge-cases/changed-kind.txt"));
}

#[test]
fn null_labels_and_deletions_without_a_key_act_as_in_kustomize() {
    check(include_str!("testdata/edge-cases/deletions.txt"));
}

#[test]
fn empty_value_created_below_an_empty_map_is_a_string() {
    check(include_str!("testdata/edge-cases/empty-value.txt"));
}

const WEB: &str = "\
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      serviceAccountName: bot
      containers: [{name: c, image: 'nginx:1', envFrom: [{configMapRef: {name: conf}}]}]
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: bot}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: bot}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{kind: ServiceAccount, name: bot, namespace: default}]
";

fn overlay() -> tempfile::TempDir {
    temp_dir(&[
        ("base/kustomization.yaml", "resources: [web.yaml]\nconfigMapGenerator: [{name: conf, literals: [A=1]}]"),
        ("base/web.yaml", WEB),
        (
            "prod/kustomization.yaml",
            "resources: [../base]\nnamespace: prod\nnamePrefix: p-\nlabels: [{pairs: {tier: t}, includeSelectors: true}]\n\
             images: [{name: nginx, newTag: '2'}]\nreplicas: [{name: web, count: 5}]\n\
             configMapGenerator: [{name: conf, behavior: merge, literals: [B=2]}]\n\
             patches: [{target: {kind: Deploy.*}, patch: '[{\"op\": \"add\", \"path\": \"/spec/paused\", \"value\": true}]'}]",
        ),
    ])
}

/// The output of `kubectl kustomize` for the overlay.
const PROD: &str = "\
apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    tier: t
  name: p-bot
  namespace: prod
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  labels:
    tier: t
  name: p-bot
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: view
subjects:
- kind: ServiceAccount
  name: p-bot
  namespace: prod
---
apiVersion: v1
data:
  A: \"1\"
  B: \"2\"
kind: ConfigMap
metadata:
  labels:
    tier: t
  name: p-conf-66h9cbh964
  namespace: prod
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    tier: t
  name: p-web
  namespace: prod
spec:
  paused: true
  replicas: 5
  selector:
    matchLabels:
      app: web
      tier: t
  template:
    metadata:
      labels:
        app: web
        tier: t
    spec:
      containers:
      - envFrom:
        - configMapRef:
            name: p-conf-66h9cbh964
        image: nginx:2
        name: c
      serviceAccountName: p-bot
";

#[test]
fn overlay_transforms_its_base_and_updates_references() {
    let temp_dir = overlay();
    let built = build(&temp_dir.path().join("prod")).unwrap();
    assert_eq!(built, documents::<Value>(PROD, Reader::Command).unwrap());
}

fn assert_rejected(files: &[(&str, &str)], expected: &str) {
    let temp_dir = temp_dir(files);
    let error = build(temp_dir.path()).expect_err(expected).to_string();
    assert!(error.contains(expected), "{error}");
}

#[test]
fn invalid_replacements_are_explained() {
    for (replacement, expected) in [
        ("{targets: [{select: {kind: Deployment}}]}", "exactly one of source and sourceValue"),
        ("{sourceValue: a}", "must have targets"),
        ("{source: {name: bot}, targets: [{select: {}}]}", "must match exactly one object: bot"),
        ("{source: {kind: Deployment, fieldPath: a.b}, targets: [{select: {}}]}", "Deployment web has no a.b"),
        (
            "{sourceValue: a, targets: [{select: {kind: Deployment}, fieldPaths: [spec.no]}]}",
            "field spec.no does not exist",
        ),
        ("{sourceValue: a, targets: [{select: {}, fieldPaths: [metadata]}]}", "metadata cannot be set to that value"),
        ("{path: r.yaml, sourceValue: a, targets: [{select: {}}]}", "path cannot be combined"),
    ] {
        let text = format!("resources: [r.yaml]\nreplacements: [{replacement}]");
        assert_rejected(&[("kustomization.yaml", text.as_str()), ("r.yaml", WEB)], expected);
    }
}

#[test]
fn invalid_and_unsupported_kustomizations_are_explained() {
    assert_rejected(&[], "must contain exactly one kustomization.yaml");
    let files_with = |text: &'static str| [("kustomization.yaml", text), ("r.yaml", WEB)];
    assert_rejected(&files_with("openapi: {path: x}"), "openapi: only version v1.21.2");
    assert_rejected(&files_with("openapi: {version: v1.20.4}"), "openapi: only version v1.21.2");
    assert_rejected(&files_with("configurations: [r.yaml]"), "unknown field `apiVersion`");
    assert_rejected(&files_with("helmChartInflationGenerator: [{}]"), "helmChartInflationGenerator");
    assert_rejected(&files_with("helmCharts: [{name: x}]"), "--enable-helm");
    assert_rejected(&files_with("transformers: [r.yaml]"), "--enable-alpha-plugins");
    assert_rejected(&files_with("validators: [r.yaml]"), "--enable-alpha-plugins");
    assert_rejected(
        &files_with("transformers: ['{apiVersion: builtin, kind: Unknown, metadata: {name: a}}']"),
        "Unknown is not a built-in transformer",
    );
    assert_rejected(
        &files_with("generators: ['{apiVersion: builtin, kind: Made, metadata: {name: a}}']"),
        "Made is not supported as a plugin",
    );
    assert_rejected(
        &files_with("resources: [https://example.org/x.yaml]"),
        "remote base https://example.org/x.yaml is not supported",
    );
    assert_rejected(&files_with("resources: [r.yaml]\nreplicas: [{name: nope, count: 1}]"), "nope");
    assert_rejected(
        &files_with("resources: [r.yaml]\npatches: [{patch: '{kind: Pod, metadata: {name: x}}'}]"),
        "no object matches the patch",
    );
    assert_rejected(&files_with("resources: [r.yaml]\nconfigMapGenerator: [{name: c, behavior: merge}]"), "to merge");
    assert_rejected(
        &files_with("configMapGenerator: [{name: c, files: [/etc/passwd]}]"),
        "outside of its kustomization",
    );
    assert_rejected(
        &files_with("sortOptions: {order: fifo, legacySortOptions: {orderFirst: [Pod]}}"),
        "requires order: legacy",
    );
    assert_rejected(
        &files_with("resources: [r.yaml]\nvars: [{name: A, objref: {name: bot}}]"),
        "A must refer to exactly one object",
    );
    assert_rejected(
        &files_with("resources: [r.yaml]\nvars: [{name: A, objref: {name: web}, fieldref: {fieldPath: spec}}]"),
        "Deployment web has no scalar field spec",
    );
    assert_rejected(&files_with("crds: [r.yaml]"), "expected mapping start");
    let patch = "resources: [r.yaml]\npatches: [{target: {kind: Deployment}, patch: '{metadata: none}'}]";
    assert_rejected(&files_with(patch), "Deployment web is not an object with metadata");
    assert_rejected(&files_with("buildMetadata: [transformerAnnotations]"), "transformerAnnotations are not supported");
    assert_rejected(&files_with("resources: [.]"), "is its own base");
    let part = |kind, text| [("part/kustomization.yaml", kind), ("kustomization.yaml", text)];
    assert_rejected(&part("kind: Component", "resources: [part]"), "must be listed in components");
    assert_rejected(&part("resources: []", "components: [part]"), "the kind is not Component");
    assert_rejected(&files_with("resources: [r.yaml, r.yaml]"), "Deployment web is defined twice");
    assert!(
        build(Path::new("https://example.org/x"))
            .unwrap_err()
            .to_string()
            .contains("remote base https://example.org/x is not supported")
    );
}

#[test]
fn results_that_would_differ_from_kubectl_are_rejected() {
    let job = "{kind: Job, metadata: {name: a, annotations: {internal.config.kubernetes.io/needsHashSuffix: enabled}}}";
    assert_rejected(&[("kustomization.yaml", "resources: [r.yaml]"), ("r.yaml", job)], "needsHashSuffix");
    assert_rejected(&[("kustomization.yaml", "images: [{name: 'a('}]")], "images: name must be");
    let generator = "{apiVersion: builtin, kind: SecretGenerator, metadata: {name: a}}";
    let top = ("kustomization.yaml", "{generators: [g.yaml], buildMetadata: [originAnnotations]}");
    assert_rejected(&[top, ("g.yaml", generator)], "originAnnotations are not supported");
}

#[test]
fn subject_that_fits_accounts_in_two_namespaces_is_rejected() {
    let other = "{apiVersion: v1, kind: ServiceAccount, metadata: {name: bot, namespace: other}}";
    let objects = format!("{}---\n{other}", WEB.replace(", namespace: default", ""));
    let top = ("kustomization.yaml", "{resources: [r.yaml], namePrefix: a-}");
    assert_rejected(&[top, ("r.yaml", &objects)], "subjects matches a ServiceAccount in several namespaces");
}

#[test]
fn field_spec_cannot_replace_all_metadata() {
    for change in ["namePrefix", "nameSuffix", "namespace", "replicas"] {
        for path in ["metadata", "/metadata", "'metadata[]'"] {
            let text = format!("{change}: [{{path: {path}}}]");
            let top = ("kustomization.yaml", "resources: [r.yaml]\nconfigurations: [c.yaml]");
            assert_rejected(
                &[top, ("r.yaml", WEB), ("c.yaml", text.as_str())],
                &format!("c.yaml: {change}: metadata as a whole"),
            );
        }
    }
    let marked = "{a.Till: {Schema: {properties: {apiVersion: {}, kind: {}, metadata: {x-kubernetes-identity: ''}}}}}";
    assert_rejected(&[("kustomization.yaml", "crds: [c.yaml]"), ("c.yaml", marked)], "c.yaml: namePrefix: metadata");
    for (kind, more) in [
        ("PrefixTransformer", "prefix: a"),
        ("SuffixTransformer", "suffix: a"),
        ("NamespaceTransformer", "unsetOnly: false"),
        ("ReplicaCountTransformer", "replica: {name: web, count: 2}"),
    ] {
        let config = format!("{kind}, metadata: {{name: a, namespace: b}}, {more}, fieldSpecs: [{{path: metadata}}]");
        let text = format!("resources: [r.yaml]\ntransformers: ['{{apiVersion: builtin, kind: {config}}}']");
        assert_rejected(
            &[("kustomization.yaml", text.as_str()), ("r.yaml", WEB)],
            &format!("{kind}: fieldSpecs: metadata"),
        );
    }
}

#[test]
fn outside_files_load_only_without_restriction() {
    let temp_dir = temp_dir(&[("prod/kustomization.yaml", "resources: [../web.yaml]"), ("web.yaml", WEB)]);
    let prod = temp_dir.path().join("prod");
    assert!(build(&prod).unwrap_err().to_string().contains("outside of its kustomization"));
    let options = BuildOptions { load_restriction: LoadRestriction::Unrestricted, ..BuildOptions::default() };
    assert_eq!(super::build(&prod, &options).unwrap().len(), 3);
}

#[test]
fn exponentially_many_bases_are_rejected() {
    let layers = (0..20).map(|layer| {
        let next = layer + 1;
        (format!("{layer}/kustomization.yaml"), format!("resources: [../{next}, ../{next}]"))
    });
    let layers: Vec<(String, String)> =
        layers.chain([("20/kustomization.yaml".into(), "resources: []".into())]).collect();
    let files: Vec<(&str, &str)> = layers.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
    let error = build(&temp_dir(&files).path().join("0")).expect_err("a million bases exceed the limit").to_string();
    assert!(error.contains("too many bases"), "{error}");
}

#[test]
fn patch_can_delete_an_object() {
    let temp_dir = temp_dir(&[
        (
            "kustomization.yml",
            "resources: [r.yaml]\npatches: [{patch: '{apiVersion: v1, kind: ServiceAccount, metadata: {name: bot}, $patch: delete}'}]",
        ),
        ("r.yaml", WEB),
    ]);
    let kinds: Vec<Value> = build(temp_dir.path()).unwrap().iter().map(|object| object["kind"].clone()).collect();
    assert_eq!(kinds, [json!("ClusterRoleBinding"), json!("Deployment")]);
    assert!(build(Path::new("/no/such")).is_err());
}
