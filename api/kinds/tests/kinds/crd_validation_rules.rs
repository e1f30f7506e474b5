//! Tests of CEL validation rules in CRDs, which are checked with the CRD and evaluated on every write.

use serde_json::{Value, json};
use xebec_kinds::{Kind, custom};

use super::yaml;

/// Returns a CRD whose objects have the given `spec` schema.
pub(crate) fn definition(spec: &str) -> Value {
    let mut definition = yaml(
        "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: carts.shop.example},
          spec: {group: shop.example, scope: Namespaced, names: {plural: carts, singular: cart, kind: Cart, listKind: CartList},
                 versions: [{name: v1, served: true, storage: true,
                             schema: {openAPIV3Schema: {type: object, properties: {spec: null}}}}]}}",
    );
    *definition
        .pointer_mut("/spec/versions/0/schema/openAPIV3Schema/properties/spec")
        .expect("the template has a spec schema") = yaml(spec);
    definition
}

pub(crate) fn kind(spec: &str) -> &'static Kind {
    let definition = definition(spec);
    let errors = custom::check(&definition);
    assert!(errors.is_empty(), "{errors}");
    xebec_kinds::catalogue::rows(&definition).expect("the kind table has capacity").expect("the CRD is valid").stored
}

pub(crate) fn cart(spec: &Value) -> Value {
    let metadata =
        json!({"name": "c", "namespace": "default", "uid": "1", "creationTimestamp": "2030-01-01T00:00:00Z"});
    json!({"apiVersion": "shop.example/v1", "kind": "Cart", "metadata": metadata, "spec": spec})
}

fn create_errors(kind: &Kind, spec: Value) -> String {
    kind.validate_create(&cart(&spec)).to_string()
}

fn update_errors(kind: &Kind, old: Value, new: Value) -> String {
    kind.validate_update(&cart(&new), &cart(&old)).to_string()
}

/// Returns a CRD's validation errors, without the common path prefix.
fn crd_errors(spec: &str) -> Vec<String> {
    let common = "spec.versions[0].schema.openAPIV3Schema.properties[spec].";
    let errors = custom::check(&definition(spec));
    errors.iter().map(|error| error.to_string().replace(common, "")).collect()
}

const NO_ERRORS: &str = "[]";

/// Order is ignored for lists of type `set` or `map`. The type of the left operand decides.
#[test]
fn set_and_map_lists_compare_equal_in_any_order() {
    let lists = "set: {type: array, x-kubernetes-list-type: set, items: {type: string}},
        map: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [name], items: {type: object,
            required: [name], properties: {name: {type: string}, port: {type: integer}}}},
        list: {type: array, items: {type: string}}";
    let rule_passes = |rule: &str| {
        let kind = kind(&format!(
            "{{type: object, properties: {{{lists}}}, x-kubernetes-validations: [{{rule: '{rule}', message: differs}}]}}"
        ));
        let object = json!({"set": ["b", "a"], "list": ["b", "a"],
            "map": [{"name": "b", "port": 2}, {"name": "a", "port": 1}]});
        let errors = create_errors(kind, object);
        assert!(errors == NO_ERRORS || errors == "spec: Invalid value: \"object\": differs", "{errors}");
        errors == NO_ERRORS
    };
    assert!(rule_passes(r#"self.set == ["a", "b"]"#));
    assert!(!rule_passes(r#"self.list == ["a", "b"]"#));
    assert!(!rule_passes(r#"["a", "b"] == self.set"#));
    assert!(!rule_passes(r#"self.set == ["a", "c"]"#));
    assert!(!rule_passes(r#"self.set == ["a"]"#));
    assert!(rule_passes("self.map == self.map.filter(x, x.port == 1) + self.map.filter(x, x.port == 2)"));
    assert!(!rule_passes("self.map == self.map.filter(x, x.port == 1)"));
    assert!(rule_passes(r#"self.set + ["a", "c"] == ["c", "b", "a"]"#));
    assert!(rule_passes(r#"self.list + ["a", "c"] == ["b", "a", "a", "c"]"#));
    assert!(rule_passes("size(self.map + self.map) == 2"));
    let changed = "{type: object, properties: {of: {type: array, x-kubernetes-list-type: set, items: {type: string},
        x-kubernetes-validations: [{rule: self == oldSelf, message: differs}]}}}";
    let kind = kind(changed);
    assert_eq!(update_errors(kind, json!({"of": ["a", "b"]}), json!({"of": ["b", "a"]})), NO_ERRORS);
    assert_ne!(update_errors(kind, json!({"of": ["a", "b"]}), json!({"of": ["b", "c"]})), NO_ERRORS);
}

/// A served version that is not the storage version has its own schema and rules. Unchanged values that violate them
/// are accepted (ratcheting).
#[test]
fn non_storage_version_validates_against_the_old_object() {
    let mut definition = definition("{type: object, x-kubernetes-preserve-unknown-fields: true}");
    let strict =
        "{name: v2, served: true, storage: false, schema: {openAPIV3Schema: {type: object, properties: {spec: {
        type: object, properties: {color: {type: string, enum: [red]}, note: {type: string},
            wheels: {type: integer, x-kubernetes-validations: [{rule: self < 5, message: too many}]},
            size: {type: integer, x-kubernetes-validations: [{rule: self >= oldSelf, message: shrinks}]}}}}}}}";
    definition["spec"]["versions"].as_array_mut().unwrap().push(yaml(strict));
    let errors = custom::check(&definition);
    assert!(errors.is_empty(), "{errors}");
    let rows = xebec_kinds::catalogue::rows(&definition).expect("the kind table has capacity").unwrap();
    let other = rows.served.iter().find(|kind| kind.version == "v2").expect("v2 is served");
    let old = cart(&json!({"color": "blue", "wheels": 6, "size": 2}));
    let check = |spec: Value, old: Option<&Value>| other.check_version(&mut cart(&spec), old).to_string();
    assert_eq!(check(json!({"color": "blue", "wheels": 6, "size": 2, "note": "n"}), Some(&old)), NO_ERRORS);
    assert_eq!(
        check(json!({"color": "red", "wheels": 4, "size": 1}), Some(&old)),
        "spec.size: Invalid value: \"integer\": shrinks"
    );
    assert!(check(json!({"color": "green"}), Some(&old)).contains("spec.color: Unsupported value"));
    assert!(check(json!({"color": "red", "wheels": 7}), Some(&old)).contains("too many"));
    assert!(check(json!({"color": "blue"}), None).contains("spec.color: Unsupported value"));
}

#[test]
fn rules_are_evaluated_at_every_schema_level() {
    let kind = kind(
        "{type: object,
          x-kubernetes-validations: [{rule: 'self.minReplicas <= self.replicas', message: too few replicas}],
          properties: {
            minReplicas: {type: integer}, replicas: {type: integer, x-kubernetes-validations: [{rule: self < 10}]},
            names: {type: array, items: {type: string, x-kubernetes-validations: [{rule: 'self.startsWith(\"a\")'}]}},
            limits: {type: object, additionalProperties: {x-kubernetes-int-or-string: true,
                x-kubernetes-validations: [{rule: 'type(self) == int ? self > 0 : isQuantity(self)'}]}},
            at: {type: string, format: date-time, x-kubernetes-validations: [{rule: 'self.getFullYear() > 2000'}]}}}",
    );
    let good = json!({"minReplicas": 1, "replicas": 2, "names": ["ab"], "limits": {"a": 1, "b": "1Gi"}, "at": "2030-01-01T00:00:00Z"});
    assert_eq!(create_errors(kind, good), NO_ERRORS);
    let few = json!({"minReplicas": 3, "replicas": 2});
    assert_eq!(create_errors(kind, few), "spec: Invalid value: \"object\": too few replicas");
    let bad = json!({"minReplicas": 1, "replicas": 12, "names": ["ab", "b"], "limits": {"a": "x"}, "at": "1999-01-01T00:00:00Z"});
    assert_eq!(
        create_errors(kind, bad),
        "[spec.at: Invalid value: \"string\": failed rule: self.getFullYear() > 2000, \
         spec.limits[a]: Invalid value: \"string\": failed rule: type(self) == int ? self > 0 : isQuantity(self), \
         spec.names[1]: Invalid value: \"string\": failed rule: self.startsWith(\"a\"), \
         spec.replicas: Invalid value: \"integer\": failed rule: self < 10]"
    );
    assert_eq!(
        create_errors(kind, json!({"replicas": 1})),
        "spec: Invalid value: \"object\": no such key: minReplicas evaluating rule: too few replicas"
    );
}

#[test]
fn rules_are_skipped_when_schema_validation_fails() {
    let kind = kind("{type: object, properties: {n: {type: integer, x-kubernetes-validations: [{rule: self > 0}]}}}");
    let errors = create_errors(kind, json!({"n": "x"}));
    assert!(errors.contains("spec.n in body must be of type integer"), "{errors}");
    assert!(errors.contains("some validation rules were not checked because the object was invalid"), "{errors}");
}

#[test]
fn errors_use_the_message_reason_and_field_path_of_the_rule() {
    let kind = kind(
        "{type: object, properties: {n: {type: integer}, names: {type: array, items: {type: string}}},
          x-kubernetes-validations: [
            {rule: self.n < 5, messageExpression: '\"n is \" + string(self.n)', reason: FieldValueForbidden, fieldPath: .n},
            {rule: size(self.names) < 2, messageExpression: 'self.names[7]', message: too many names, reason: FieldValueDuplicate, fieldPath: .names},
            {rule: 'self.n > 0', message: must be there, reason: FieldValueRequired, fieldPath: .n}]}",
    );
    let errors = create_errors(kind, json!({"n": 7, "names": ["a", "b"]}));
    assert_eq!(
        errors,
        "[spec.n: Forbidden: n is 7, spec.names: Duplicate value: {\"n\":7,\"names\":[\"a\",\"b\"]}: too many names]"
    );
    assert_eq!(create_errors(kind, json!({"n": 0, "names": []})), "spec.n: Required value: must be there");
}

#[test]
fn transition_rules_compare_with_old_self() {
    let kind = kind(
        "{type: object, properties: {
            color: {type: string, x-kubernetes-validations: [{rule: self == oldSelf, message: is immutable}]},
            size: {type: integer, x-kubernetes-validations: [
              {rule: '!oldSelf.hasValue() || self >= oldSelf.value()', message: may only grow, optionalOldSelf: true},
              {rule: 'oldSelf.hasValue() || self == 1', message: begins with one, optionalOldSelf: true}]},
            parts: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [name],
              items: {type: object, required: [name], properties: {name: {type: string},
                count: {type: integer, x-kubernetes-validations: [{rule: self >= oldSelf, message: may not shrink}]}}}},
            tags: {type: object, maxProperties: 9, additionalProperties: {type: string, maxLength: 9, x-kubernetes-validations: [{rule: self == oldSelf}]}}}}",
    );
    let part = |name: &str, count: i64| json!({"name": name, "count": count});
    let old = json!({"color": "red", "size": 1, "parts": [part("a", 1), part("b", 2)], "tags": {"x": "1"}});
    assert_eq!(create_errors(kind, old.clone()), NO_ERRORS);
    assert_eq!(create_errors(kind, json!({"size": 2})), "spec.size: Invalid value: \"integer\": begins with one");
    let good = json!({"color": "red", "size": 3, "parts": [part("b", 3), part("c", 0), part("a", 1)], "tags": {"x": "1", "y": "2"}});
    assert_eq!(update_errors(kind, old.clone(), good), NO_ERRORS);
    let bad = json!({"color": "blue", "size": 0, "parts": [part("b", 1)], "tags": {"x": "2"}});
    assert_eq!(
        update_errors(kind, old, bad),
        "[spec.color: Invalid value: \"string\": is immutable, \
         spec.parts[0].count: Invalid value: \"integer\": may not shrink, \
         spec.size: Invalid value: \"integer\": may only grow, \
         spec.tags[x]: Invalid value: \"string\": failed rule: self == oldSelf]"
    );
    assert_eq!(update_errors(kind, json!({}), json!({"color": "red", "size": 1})), NO_ERRORS);
}

#[test]
fn unchanged_invalid_values_are_ratcheted() {
    let kind = kind(
        "{type: object, properties: {n: {type: integer, x-kubernetes-validations: [{rule: self > 5}]}, m: {type: integer}}}",
    );
    assert_eq!(update_errors(kind, json!({"n": 1}), json!({"n": 1, "m": 2})), NO_ERRORS);
    let changed = update_errors(kind, json!({"n": 1}), json!({"n": 2}));
    assert_eq!(changed, "spec.n: Invalid value: \"integer\": failed rule: self > 5");
}

#[test]
fn property_names_that_are_not_identifiers_are_escaped() {
    let kind = kind(
        "{type: object, properties: {foo-bar: {type: integer}, namespace: {type: string}, x: {type: string, nullable: true}},
          x-kubernetes-validations: [{rule: 'self.foo__dash__bar > 0 && self.__namespace__ != \"\"'},
                                     {rule: '!has(self.x) || self.x == null || self.x.size() > 1'}]}",
    );
    assert_eq!(create_errors(kind, json!({"foo-bar": 1, "namespace": "a", "x": null})), NO_ERRORS);
    assert!(create_errors(kind, json!({"foo-bar": 0, "namespace": "a"})).contains("failed rule"));
}

#[test]
fn invalid_rules_are_reported_when_the_crd_is_validated() {
    let rule = |rule: &str| {
        format!("{{type: object, properties: {{n: {{type: integer}}}}, x-kubernetes-validations: [{rule}]}}")
    };
    let table = [
        (
            "{rule: 'self.m > 1'}",
            "x-kubernetes-validations[0].rule: Invalid value: \"self.m > 1\": compilation failed: ERROR: <input>:1:5: undefined field 'm'\n | self.m > 1\n | ....^",
        ),
        (
            "{rule: self.n}",
            "x-kubernetes-validations[0].rule: Invalid value: \"self.n\": compilation failed: ERROR: <input>:1:1: must evaluate to bool, not int\n | self.n\n | ^",
        ),
        ("{rule: ' '}", "x-kubernetes-validations[0].rule: Required value: rule is not specified"),
        (
            "{rule: 'true', reason: Bad}",
            "x-kubernetes-validations[0].reason: Unsupported value: \"Bad\": supported values: \"FieldValueInvalid\", \"FieldValueForbidden\", \"FieldValueRequired\", \"FieldValueDuplicate\"",
        ),
        (
            "{rule: 'true', fieldPath: .m}",
            "x-kubernetes-validations[0].fieldPath: Invalid value: \".m\": must name a field of the schema, such as .spec.replicas",
        ),
        (
            "{rule: 'true', message: \"a\\nb\"}",
            "x-kubernetes-validations[0].message: Invalid value: \"a\\nb\": message must not contain line breaks",
        ),
        (
            "{rule: \"true\\n&& true\"}",
            "x-kubernetes-validations[0].message: Required value: message must be specified if rule contains line breaks",
        ),
        (
            "{rule: 'true', optionalOldSelf: true}",
            "x-kubernetes-validations[0].optionalOldSelf: Invalid value: true: may not be set if oldSelf is not used in rule",
        ),
        (
            "{rule: 'true', messageExpression: '1'}",
            "x-kubernetes-validations[0].messageExpression: Invalid value: \"1\": compilation failed: ERROR: <input>:1:1: must evaluate to string, not int\n | 1\n | ^",
        ),
    ];
    for (bad, expected) in table {
        assert_eq!(crd_errors(&rule(bad)), [expected], "{bad}");
    }
    let within_a_set = crd_errors(
        "{type: object, properties: {l: {type: array, maxItems: 9, x-kubernetes-list-type: set, items: {type: string, maxLength: 9, x-kubernetes-validations: [{rule: self == oldSelf}]}}}}",
    );
    assert_eq!(within_a_set.len(), 1);
    assert!(
        within_a_set[0].contains("oldSelf cannot be used on the uncorrelatable portion of the schema"),
        "{within_a_set:?}"
    );
}

/// However deeply unbounded lists are nested, the cost estimate counts only as many values as fit into one request.
#[test]
fn cost_estimate_in_nested_lists_is_bounded_by_the_request_size() {
    let deep = |rule: &str| {
        let schema = format!(
            "{{type: object, properties: {{l: {{type: array, items: {{type: object, additionalProperties: {{type: array, items:
               {{type: object, properties: {{a: {{type: string}}, b: {{type: string}}, n: {{type: integer}}}},
                 x-kubernetes-validations: [{{rule: \"{rule}\"}}]}}}}}}}}}}}}"
        );
        crd_errors(&schema)
    };
    for cheap in [
        "!has(self.a) || has(self.b)",
        "!has(self.a) || !has(self.b) || size(self.b) == 0",
        "has(self.a) ? self.a != '' : self.n > 0",
    ] {
        assert_eq!(deep(cheap), [""; 0], "{cheap}");
    }
    let expensive = deep("self.a.contains(self.b)");
    assert!(expensive[0].contains("estimated rule cost exceeds budget by factor of more than 100x"));
}

#[test]
fn expensive_rule_is_rejected_until_lists_and_strings_are_bounded() {
    let pairs = |bound: &str| {
        format!(
            "{{type: object, x-kubernetes-validations: [{{rule: 'self.l.all(x, self.l.exists(y, x == y))'}}],
               properties: {{l: {{type: array {bound}, items: {{type: string, maxLength: 5}}}}}}}}"
        )
    };
    assert!(crd_errors(&pairs(""))[0].contains("rule: Forbidden: estimated rule cost exceeds budget"));
    assert_eq!(crd_errors(&pairs(", maxItems: 500")), [""; 0]);
    let is_accepted = |rule: &str, bound: &str| {
        let schema = format!(
            "{{type: object, x-kubernetes-validations: [{{rule: \"{rule}\"}}],
               properties: {{l: {{type: array, maxItems: 100, items: {{type: string {bound}}}}}, t: {{type: string}}}}}}"
        );
        crd_errors(&schema).is_empty()
    };
    for rule in [
        "self.l.all(x, x.contains('a string'))",
        "self.l.all(x, x.matches('^[a-z]+$'))",
        "self.l.all(x, x.lowerAscii() != '')",
        "self.l.all(x, self.l.all(y, x == y))",
    ] {
        assert_eq!((is_accepted(rule, ""), is_accepted(rule, ", maxLength: 10")), (false, true), "{rule}");
    }
    assert!(is_accepted("self.t.matches('^[a-z]+$')", ""));
}

#[test]
fn object_that_exceeds_the_runtime_cost_limit_is_rejected() {
    let kind = kind(
        "{type: object, properties: {t: {type: string, maxLength: 10000}},
          x-kubernetes-validations: [{rule: 'self.t.split(\"\").all(x, !self.t.split(\"\").exists(y, x + y == \"zz\"))'}]}",
    );
    let errors = create_errors(kind, json!({ "t": "a".repeat(10_000) }));
    assert!(errors.contains("call cost exceeds limit") || errors.contains("out of cost budget"), "{errors}");
}

/// The VolumeSnapshot CRD uses this combination.
#[test]
fn int_or_string_overrides_the_declared_type() {
    let kind = kind("{type: object, properties: {size: {type: string, x-kubernetes-int-or-string: true}}}");
    assert_eq!(create_errors(kind, json!({"size": "1Gi"})), NO_ERRORS);
    assert_eq!(create_errors(kind, json!({"size": 1024})), NO_ERRORS);
    assert!(create_errors(kind, json!({"size": true})).contains("spec.size"));
}

/// Helm charts render `null` for values that are not set.
#[test]
fn null_in_a_non_nullable_field_is_treated_as_absent() {
    let kind = kind(
        "{type: object, properties: {list: {type: array, items: {type: string}}, size: {type: integer, default: 1},
          note: {type: string, nullable: true}, map: {type: object, additionalProperties: {type: string}}}}",
    );
    let mut cart = cart(&json!({"list": null, "size": null, "note": null, "map": {"a": null, "b": "c"}}));
    kind.apply_defaults(&mut cart);
    assert_eq!(cart["spec"], json!({"size": 1, "note": null, "map": {"b": "c"}}));
}
