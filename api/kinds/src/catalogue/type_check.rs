//! Type-checks a policy's expressions against the kinds that its rules match.
//!
//! A policy is compiled with dynamically typed objects, because its rules may match several kinds, or kinds that do not
//! exist yet. An unknown field is therefore not an error; it is reported as a warning in the policy's status.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value as Json;
use xebec_model::catalogue::TypeWarning;
use xebec_model::cel::{Environment, Expression, Field, ObjectType, Type};
use xebec_model::value::{list, text};

use crate::admission::policies;
use crate::admission::policy::variable_name;
use crate::catalogue::Catalogue;
use crate::custom::escape;
use crate::kind::Kind;
use crate::schema::{self, Schema, TypeId, ValueType};

/// Maximum number of kinds checked per rule.
const MAX_KINDS_PER_RULE: usize = 10;

/// The schema name of the metadata type that all kinds share.
const METADATA: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";

/// Type-checks the policy's validations against each matched kind.
pub fn type_warnings(policy: &Json, catalogue: &Catalogue) -> Vec<TypeWarning> {
    let spec = policy.get("spec").unwrap_or(&Json::Null);
    let environments = environments(spec, catalogue);
    let mut warnings = Vec::new();
    for (index, validation) in list(spec, "/validations").iter().enumerate() {
        for name in ["expression", "messageExpression"] {
            let Some(source) = text(validation, &format!("/{name}")) else { continue };
            let errors = environments.iter().filter_map(|(kind, environment)| {
                let error = Expression::compile(source, environment).err()?;
                Some(format!("{}/{}, Kind={}: {error}\n", kind.group, kind.version, kind.kind))
            });
            let errors: Vec<String> = errors.collect();
            if !errors.is_empty() {
                let field = format!("spec.validations[{index}].{name}");
                warnings.push(TypeWarning { field, text: errors.join("\n") });
            }
        }
    }
    warnings
}

/// Returns a typed environment for each kind that the rules match.
fn environments(spec: &Json, catalogue: &Catalogue) -> Vec<(&'static Kind, Environment)> {
    let mut types = TypeConverter::default();
    let params = spec.get("paramKind").filter(|kind| kind.is_object()).map(|kind| {
        let word = |pointer: &str| text(kind, pointer).unwrap_or_default();
        let kind = catalogue.find_api_version(word("/apiVersion"), word("/kind"));
        kind.map_or(Type::Dyn, |kind| types.of_kind(kind))
    });
    let environment = |(_, kind): (_, &'static Kind)| {
        let object = types.of_kind(kind);
        let env = policies(false).with("object", object.clone()).with("oldObject", object);
        let env = params.iter().fold(env, |env, params| env.with("params", params.clone()));
        (kind, list(spec, "/variables").iter().fold(env, with_variable))
    };
    matched_kinds(spec, catalogue).into_iter().map(environment).collect()
}

/// Declares a policy variable. If its expression does not compile, its type is `dyn`; errors are reported where it is
/// used.
fn with_variable(environment: Environment, variable: &Json) -> Environment {
    let (Some(name), Some(source)) = (text(variable, "/name"), text(variable, "/expression")) else {
        return environment;
    };
    let result_type =
        Expression::compile(source, &environment).map_or(Type::Dyn, |compiled| compiled.result_type().clone());
    environment.with(&variable_name(name), result_type)
}

/// Returns the kinds that the rules name, keyed by group, version and kind. Rules with wildcards are skipped.
fn matched_kinds(spec: &Json, catalogue: &Catalogue) -> BTreeMap<[&'static str; 3], &'static Kind> {
    let mut matched = BTreeMap::new();
    for rule in list(spec, "/matchConstraints/resourceRules") {
        let strings_at =
            |pointer: &str| -> BTreeSet<&str> { list(rule, pointer).iter().filter_map(Json::as_str).collect() };
        let (groups, versions, mut plurals) =
            (strings_at("/apiGroups"), strings_at("/apiVersions"), strings_at("/resources"));
        if groups.iter().chain(&versions).any(|word| word.contains('*')) {
            continue;
        }
        plurals.retain(|plural| !plural.contains(['*', '/']));
        let combinations = groups.iter().flat_map(|group| versions.iter().map(move |version| (group, version)));
        let combinations =
            combinations.flat_map(|group_version| plurals.iter().map(move |plural| (group_version, plural)));
        let found = combinations.filter_map(|((group, version), plural)| catalogue.find(group, version, plural));
        matched.extend(found.take(MAX_KINDS_PER_RULE).map(|kind| ([kind.group, kind.version, kind.kind], kind)));
    }
    matched
}

/// Converts schema types to CEL types, with caching.
#[derive(Default)]
struct TypeConverter {
    cached: BTreeMap<TypeId, Type>,
    in_progress: BTreeSet<TypeId>,
}

impl TypeConverter {
    fn of_kind(&mut self, kind: &'static Kind) -> Type {
        let schema = schema::builtin();
        if let Some(custom) = kind.custom {
            let metadata = schema.named(METADATA).map_or(Type::Dyn, |type_id| self.structure(schema, type_id));
            return custom.cel_type(metadata);
        }
        schema.of_kind(kind.group, kind.version, kind.kind).map_or(Type::Dyn, |type_id| self.structure(schema, type_id))
    }

    /// Converts a struct type. A recursive reference becomes `dyn`.
    fn structure(&mut self, schema: &Schema, id: TypeId) -> Type {
        if let Some(cached) = self.cached.get(&id) {
            return cached.clone();
        }
        if !self.in_progress.insert(id) {
            return Type::Dyn;
        }
        let type_def = schema.get(id);
        let mut fields = BTreeMap::new();
        for field in &type_def.fields {
            if let Some(name) = escape(&field.name) {
                fields.insert(name, Field::new(self.shape(schema, &field.shape)));
            }
        }
        self.in_progress.remove(&id);
        let converted = Type::Object(Arc::new(ObjectType { name: type_def.name.to_string(), fields }));
        self.cached.insert(id, converted.clone());
        converted
    }

    fn shape(&mut self, schema: &Schema, shape: &ValueType) -> Type {
        match shape {
            ValueType::String | ValueType::Quantity => Type::String,
            ValueType::Bool => Type::Bool,
            ValueType::Int32 | ValueType::Int64 => Type::Int,
            ValueType::Double => Type::Double,
            ValueType::Bytes => Type::Bytes,
            ValueType::Time | ValueType::MicroTime => Type::Timestamp,
            ValueType::IntOrString | ValueType::Any | ValueType::Either(..) => Type::Dyn,
            ValueType::Object(type_id) => self.structure(schema, *type_id),
            ValueType::List(item) => Type::list(self.shape(schema, item)),
            ValueType::Map(item) => Type::map(self.shape(schema, item)),
        }
    }
}
