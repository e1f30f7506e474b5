//! Rules of custom kinds in CEL: judged with the definition, run with every write.

use serde_json::{Value, json};
use xebec_api::{Kind, custom};

use super::yaml;

/// A definition whose objects have this `spec`.
fn definition(spec: &str) -> Value {
    let mut definition = yaml(
        "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: carts.shop.example},
          spec: {group: shop.example, scope: Namespaced, names: {plural: carts, singular: cart, kind: Cart, listKind: CartList},
                 versions: [{name: v1, served: true, storage: true,
                             schema: {openAPIV3Schema: {type: object, properties: {spec: null}}}}]}}",
    );
    *definition.pointer_mut("/spec/versions/0/schema/openAPIV3Schema/properties/spec").expect("there") = yaml(spec);
    definition
}

fn kind(spec: &str) -> &'static Kind {
    let definition = definition(spec);
    let errors = custom::check(&definition);
    assert!(errors.is_empty(), "{errors}");
    custom::rows(&definition).expect("there is room").expect("rows").stored
}

fn cart(spec: &Value) -> Value {
    let metadata =
        json!({"name": "c", "namespace": "default", "uid": "1", "creationTimestamp": "2030-01-01T00:00:00Z"});
    json!({"apiVersion": "shop.example/v1", "kind": "Cart", "metadata": metadata, "spec": spec})
}

fn created(kind: &Kind, spec: Value) -> String {
    kind.validate_create(&cart(&spec)).to_string()
}

fn updated(kind: &Kind, old: Value, new: Value) -> String {
    kind.validate_update(&cart(&new), &cart(&old)).to_string()
}

/// What is wrong with a definition, each error's path without what all have in common, and text.
fn refusals(spec: &str) -> Vec<String> {
    let common = "spec.versions[0].schema.openAPIV3Schema.properties[spec].";
    let errors = custom::check(&definition(spec));
    errors.iter().map(|error| error.to_string().replace(common, "")).collect()
}

const NONE: &str = "[]";

/// Where a list is a set, or has keys, places do not matter; the list on the left decides.
#[test]
fn lists_are_the_same_in_any_order_where_they_have_no_order() {
    let lists = "set: {type: array, x-kubernetes-list-type: set, items: {type: string}},
        map: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [name], items: {type: object,
            required: [name], properties: {name: {type: string}, port: {type: integer}}}},
        list: {type: array, items: {type: string}}";
    let holds = |rule: &str| {
        let kind = kind(&format!(
            "{{type: object, properties: {{{lists}}}, x-kubernetes-validations: [{{rule: '{rule}', message: differs}}]}}"
        ));
        let object = json!({"set": ["b", "a"], "list": ["b", "a"],
            "map": [{"name": "b", "port": 2}, {"name": "a", "port": 1}]});
        let said = created(kind, object);
        assert!(said == NONE || said == "spec: Invalid value: \"object\": differs", "{said}");
        said == NONE
    };
    assert!(holds(r#"self.set == ["a", "b"]"#));
    assert!(!holds(r#"self.list == ["a", "b"]"#));
    assert!(!holds(r#"["a", "b"] == self.set"#));
    assert!(!holds(r#"self.set == ["a", "c"]"#));
    assert!(!holds(r#"self.set == ["a"]"#));
    assert!(holds("self.map == self.map.filter(x, x.port == 1) + self.map.filter(x, x.port == 2)"));
    assert!(!holds("self.map == self.map.filter(x, x.port == 1)"));
    assert!(holds(r#"self.set + ["a", "c"] == ["c", "b", "a"]"#));
    assert!(holds(r#"self.list + ["a", "c"] == ["b", "a", "a", "c"]"#));
    assert!(holds("size(self.map + self.map) == 2"));
    let changed = "{type: object, properties: {of: {type: array, x-kubernetes-list-type: set, items: {type: string},
        x-kubernetes-validations: [{rule: self == oldSelf, message: differs}]}}}";
    let kind = kind(changed);
    assert_eq!(updated(kind, json!({"of": ["a", "b"]}), json!({"of": ["b", "a"]})), NONE);
    assert_ne!(updated(kind, json!({"of": ["a", "b"]}), json!({"of": ["b", "c"]})), NONE);
}

/// A version that is not stored has a schema and rules of its own. What they forbid now, and what is there, may stay as it is.
#[test]
fn a_version_that_is_not_stored_knows_what_was() {
    let mut definition = definition("{type: object, x-kubernetes-preserve-unknown-fields: true}");
    let strict =
        "{name: v2, served: true, storage: false, schema: {openAPIV3Schema: {type: object, properties: {spec: {
        type: object, properties: {color: {type: string, enum: [red]}, note: {type: string},
            wheels: {type: integer, x-kubernetes-validations: [{rule: self < 5, message: too many}]},
            size: {type: integer, x-kubernetes-validations: [{rule: self >= oldSelf, message: shrinks}]}}}}}}}";
    definition["spec"]["versions"].as_array_mut().expect("versions").push(yaml(strict));
    let errors = custom::check(&definition);
    assert!(errors.is_empty(), "{errors}");
    let rows = custom::rows(&definition).expect("there is room").expect("rows");
    let other = rows.served.iter().find(|kind| kind.version == "v2").expect("it is served");
    let old = cart(&json!({"color": "blue", "wheels": 6, "size": 2}));
    let check = |spec: Value, old: Option<&Value>| other.check_version(&mut cart(&spec), old).to_string();
    assert_eq!(check(json!({"color": "blue", "wheels": 6, "size": 2, "note": "n"}), Some(&old)), NONE);
    assert_eq!(
        check(json!({"color": "red", "wheels": 4, "size": 1}), Some(&old)),
        "spec.size: Invalid value: \"integer\": shrinks"
    );
    assert!(check(json!({"color": "green"}), Some(&old)).contains("spec.color: Unsupported value"));
    assert!(check(json!({"color": "red", "wheels": 7}), Some(&old)).contains("too many"));
    assert!(check(json!({"color": "blue"}), None).contains("spec.color: Unsupported value"));
}

#[test]
fn a_rule_holds_at_every_level() {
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
    assert_eq!(created(kind, good), NONE);
    let few = json!({"minReplicas": 3, "replicas": 2});
    assert_eq!(created(kind, few), "spec: Invalid value: \"object\": too few replicas");
    let bad = json!({"minReplicas": 1, "replicas": 12, "names": ["ab", "b"], "limits": {"a": "x"}, "at": "1999-01-01T00:00:00Z"});
    assert_eq!(
        created(kind, bad),
        "[spec.at: Invalid value: \"string\": failed rule: self.getFullYear() > 2000, \
         spec.limits[a]: Invalid value: \"string\": failed rule: type(self) == int ? self > 0 : isQuantity(self), \
         spec.names[1]: Invalid value: \"string\": failed rule: self.startsWith(\"a\"), \
         spec.replicas: Invalid value: \"integer\": failed rule: self < 10]"
    );
    assert_eq!(
        created(kind, json!({"replicas": 1})),
        "spec: Invalid value: \"object\": no such key: minReplicas evaluating rule: too few replicas"
    );
}

#[test]
fn rules_are_not_run_over_what_the_schema_refuses() {
    let kind = kind("{type: object, properties: {n: {type: integer, x-kubernetes-validations: [{rule: self > 0}]}}}");
    let refused = created(kind, json!({"n": "x"}));
    assert!(refused.contains("spec.n in body must be of type integer"), "{refused}");
    assert!(refused.contains("some validation rules were not checked because the object was invalid"), "{refused}");
}

#[test]
fn a_rule_says_what_its_author_says_where_and_why() {
    let kind = kind(
        "{type: object, properties: {n: {type: integer}, names: {type: array, items: {type: string}}},
          x-kubernetes-validations: [
            {rule: self.n < 5, messageExpression: '\"n is \" + string(self.n)', reason: FieldValueForbidden, fieldPath: .n},
            {rule: size(self.names) < 2, messageExpression: 'self.names[7]', message: too many names, reason: FieldValueDuplicate, fieldPath: .names},
            {rule: 'self.n > 0', message: must be there, reason: FieldValueRequired, fieldPath: .n}]}",
    );
    let refused = created(kind, json!({"n": 7, "names": ["a", "b"]}));
    assert_eq!(
        refused,
        "[spec.n: Forbidden: n is 7, spec.names: Duplicate value: {\"n\":7,\"names\":[\"a\",\"b\"]}: too many names]"
    );
    assert_eq!(created(kind, json!({"n": 0, "names": []})), "spec.n: Required value: must be there");
}

#[test]
fn a_transition_rule_compares_with_what_was() {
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
    assert_eq!(created(kind, old.clone()), NONE);
    assert_eq!(created(kind, json!({"size": 2})), "spec.size: Invalid value: \"integer\": begins with one");
    let good = json!({"color": "red", "size": 3, "parts": [part("b", 3), part("c", 0), part("a", 1)], "tags": {"x": "1", "y": "2"}});
    assert_eq!(updated(kind, old.clone(), good), NONE);
    let bad = json!({"color": "blue", "size": 0, "parts": [part("b", 1)], "tags": {"x": "2"}});
    assert_eq!(
        updated(kind, old, bad),
        "[spec.color: Invalid value: \"string\": is immutable, \
         spec.parts[0].count: Invalid value: \"integer\": may not shrink, \
         spec.size: Invalid value: \"integer\": may only grow, \
         spec.tags[x]: Invalid value: \"string\": failed rule: self == oldSelf]"
    );
    assert_eq!(updated(kind, json!({}), json!({"color": "red", "size": 1})), NONE);
}

#[test]
fn what_was_wrong_before_may_stay_as_it_is() {
    let kind = kind(
        "{type: object, properties: {n: {type: integer, x-kubernetes-validations: [{rule: self > 5}]}, m: {type: integer}}}",
    );
    assert_eq!(updated(kind, json!({"n": 1}), json!({"n": 1, "m": 2})), NONE);
    let changed = updated(kind, json!({"n": 1}), json!({"n": 2}));
    assert_eq!(changed, "spec.n: Invalid value: \"integer\": failed rule: self > 5");
}

#[test]
fn names_that_are_no_identifiers_are_escaped() {
    let kind = kind(
        "{type: object, properties: {foo-bar: {type: integer}, namespace: {type: string}, x: {type: string, nullable: true}},
          x-kubernetes-validations: [{rule: 'self.foo__dash__bar > 0 && self.__namespace__ != \"\"'},
                                     {rule: '!has(self.x) || self.x == null || self.x.size() > 1'}]}",
    );
    assert_eq!(created(kind, json!({"foo-bar": 1, "namespace": "a", "x": null})), NONE);
    assert!(created(kind, json!({"foo-bar": 0, "namespace": "a"})).contains("failed rule"));
}

#[test]
fn what_is_wrong_with_a_rule_is_told_with_the_definition() {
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
        assert_eq!(refusals(&rule(bad)), [expected], "{bad}");
    }
    let within_a_set = refusals(
        "{type: object, properties: {l: {type: array, maxItems: 9, x-kubernetes-list-type: set, items: {type: string, maxLength: 9, x-kubernetes-validations: [{rule: self == oldSelf}]}}}}",
    );
    assert_eq!(within_a_set.len(), 1);
    assert!(
        within_a_set[0].contains("oldSelf cannot be used on the uncorrelatable portion of the schema"),
        "{within_a_set:?}"
    );
}

/// However deep the lists are that nothing bounds, a value runs its rule no more often than it fits into a request.
#[test]
fn rules_in_lists_cost_no_more_than_what_a_request_holds() {
    let deep = |rule: &str| {
        let schema = format!(
            "{{type: object, properties: {{l: {{type: array, items: {{type: object, additionalProperties: {{type: array, items:
               {{type: object, properties: {{a: {{type: string}}, b: {{type: string}}, n: {{type: integer}}}},
                 x-kubernetes-validations: [{{rule: \"{rule}\"}}]}}}}}}}}}}}}"
        );
        refusals(&schema)
    };
    for cheap in [
        "!has(self.a) || has(self.b)",
        "!has(self.a) || !has(self.b) || size(self.b) == 0",
        "has(self.a) ? self.a != '' : self.n > 0",
    ] {
        assert_eq!(deep(cheap), [""; 0], "{cheap}");
    }
    let dear = deep("self.a.contains(self.b)");
    assert!(dear[0].contains("estimated rule cost exceeds budget by factor of more than 100x"));
}

#[test]
fn a_rule_that_may_cost_too_much_is_refused_until_lists_and_texts_are_bounded() {
    let pairs = |bound: &str| {
        format!(
            "{{type: object, x-kubernetes-validations: [{{rule: 'self.l.all(x, self.l.exists(y, x == y))'}}],
               properties: {{l: {{type: array {bound}, items: {{type: string, maxLength: 5}}}}}}}}"
        )
    };
    assert!(refusals(&pairs(""))[0].contains("rule: Forbidden: estimated rule cost exceeds budget"));
    assert_eq!(refusals(&pairs(", maxItems: 500")), [""; 0]);
    let searched = |rule: &str, bound: &str| {
        let schema = format!(
            "{{type: object, x-kubernetes-validations: [{{rule: \"{rule}\"}}],
               properties: {{l: {{type: array, maxItems: 100, items: {{type: string {bound}}}}}, t: {{type: string}}}}}}"
        );
        refusals(&schema).is_empty()
    };
    for rule in [
        "self.l.all(x, x.contains('a string'))",
        "self.l.all(x, x.matches('^[a-z]+$'))",
        "self.l.all(x, x.lowerAscii() != '')",
        "self.l.all(x, self.l.all(y, x == y))",
    ] {
        assert_eq!((searched(rule, ""), searched(rule, ", maxLength: 10")), (false, true), "{rule}");
    }
    assert!(searched("self.t.matches('^[a-z]+$')", ""));
}

#[test]
fn an_object_that_needs_too_much_work_is_refused() {
    let kind = kind(
        "{type: object, properties: {t: {type: string, maxLength: 10000}},
          x-kubernetes-validations: [{rule: 'self.t.split(\"\").all(x, !self.t.split(\"\").exists(y, x + y == \"zz\"))'}]}",
    );
    let refused = created(kind, json!({ "t": "a".repeat(10_000) }));
    assert!(refused.contains("call cost exceeds limit") || refused.contains("out of cost budget"), "{refused}");
}

/// As the definition of VolumeSnapshots has it.
#[test]
fn a_number_or_a_text_is_either_whatever_its_type_says() {
    let kind = kind("{type: object, properties: {size: {type: string, x-kubernetes-int-or-string: true}}}");
    assert_eq!(created(kind, json!({"size": "1Gi"})), NONE);
    assert_eq!(created(kind, json!({"size": 1024})), NONE);
    assert!(created(kind, json!({"size": true})).contains("spec.size"));
}

/// Charts write `null` for each value that nobody has given.
#[test]
fn a_field_that_may_not_be_null_is_absent_then() {
    let kind = kind(
        "{type: object, properties: {list: {type: array, items: {type: string}}, size: {type: integer, default: 1},
          note: {type: string, nullable: true}, map: {type: object, additionalProperties: {type: string}}}}",
    );
    let mut cart = cart(&json!({"list": null, "size": null, "note": null, "map": {"a": null, "b": "c"}}));
    kind.apply_defaults(&mut cart);
    assert_eq!(cart["spec"], json!({"size": 1, "note": null, "map": {"b": "c"}}));
}
