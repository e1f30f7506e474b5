//! DRA device selectors: CEL expressions over `device` and its driver, attributes and capacity.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use k8s_openapi::api::resource::v1::{Device, DeviceAttribute};

use super::{
    Budget, CompileError, Environment, EvaluationError, Expression, Field, Key, Map, ObjectType, Size, Type, Value,
    Variables, environment, evaluate, parse_semver, quantities,
};
use crate::Quantity;

const DEVICE_VARIABLE: &str = "device";
/// Maximum length of a driver name or domain, in bytes.
const MAX_DOMAIN_LEN: u64 = 63;
/// Maximum length of a string attribute, in bytes.
const MAX_ATTRIBUTE_LEN: u64 = 64;
/// Maximum number of attributes and capacities of a device.
const MAX_ATTRIBUTES: u64 = 32;

/// A compiled expression that selects devices.
#[derive(Debug)]
pub struct DeviceSelector(Expression);

impl DeviceSelector {
    /// Compiles an expression, which must evaluate to a boolean.
    pub fn compile(text: &str) -> Result<Self, CompileError> {
        static ENVIRONMENT: LazyLock<Environment> =
            LazyLock::new(|| environment().with_field(DEVICE_VARIABLE, Field::new(device_type())));
        Expression::compile_to(text, &Type::Bool, &ENVIRONMENT).map(Self)
    }

    /// Returns the estimated worst-case cost.
    pub fn cost(&self) -> u64 {
        self.0.cost()
    }

    /// Whether a device, as converted by [`value`], matches. The cost is charged to the budget shared by all selectors.
    pub fn matches(&self, device: &Value, shared_budget: &mut Budget) -> Result<bool, EvaluationError> {
        let found = evaluate(&self.0, &Variables::new().with(DEVICE_VARIABLE, device.clone()), shared_budget)?;
        found
            .as_bool()
            .ok_or_else(|| EvaluationError::NoSuchOverload(format!("expected bool, found {}", found.type_name())))
    }
}

fn device_type() -> Type {
    let sized = |max: u64, items: Option<Size>| Size { most: Some(max), items: items.map(Arc::new) };
    let names = |value_type: Type, item: Option<Size>| Field {
        of: Type::map(Type::map(value_type)),
        size: sized(MAX_ATTRIBUTES, Some(sized(MAX_ATTRIBUTES, item))),
    };
    let fields = [
        ("driver", Field { of: Type::String, size: sized(MAX_DOMAIN_LEN, None) }),
        ("attributes", names(Type::Dyn, Some(sized(MAX_ATTRIBUTE_LEN, None)))),
        ("capacity", names(Type::Opaque("quantity".into()), None)),
    ];
    let fields = fields.into_iter().map(|(name, field)| (name.to_owned(), field)).collect();
    Type::Object(Arc::new(ObjectType { name: "kubernetes.DRADevice".to_owned(), fields }))
}

/// Converts a device to the value of the `device` variable.
pub fn value(driver: &str, device: &Device) -> Value {
    let attributes = device.attributes.iter().flatten();
    let attributes = attributes.filter_map(|(name, entry)| Some((name.as_str(), attribute(entry)?)));
    let capacity = device.capacity.iter().flatten();
    let capacity = capacity
        .filter_map(|(name, entry)| Some((name.as_str(), quantities::value(Quantity::parse(&entry.value.0).ok()?))));
    Value::map([
        ("driver", Value::text(driver)),
        ("attributes", by_domain(driver, attributes)),
        ("capacity", by_domain(driver, capacity)),
    ])
}

fn attribute(entry: &DeviceAttribute) -> Option<Value> {
    let number = entry.int.map(Value::Int);
    let flag = || entry.bool.map(Value::Bool);
    let text = || entry.string.as_deref().map(Value::text);
    number.or_else(flag).or_else(text).or_else(|| parse_semver(entry.version.as_deref()?))
}

/// Groups values by domain. Unqualified names belong to the driver's domain. An unknown domain yields an empty map, so
/// that `has()` works on it.
fn by_domain<'a>(driver: &'a str, values: impl Iterator<Item = (&'a str, Value)>) -> Value {
    let mut domains: BTreeMap<&str, Map> = BTreeMap::new();
    for (name, value) in values {
        let (domain, id) = name.split_once('/').unwrap_or((driver, name));
        domains.entry(domain).or_default().insert(Key::String(id.into()), value);
    }
    let domains = domains.into_iter().map(|(domain, names)| (Key::String(domain.into()), Value::Map(Arc::new(names))));
    let domains: Map = domains.collect();
    Value::Map(Arc::new(domains.with_default(Value::Map(Arc::default()))))
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::json;

    use super::*;

    fn check(text: &str, expect: Result<bool, &str>) {
        let device = json!({"name": "gpu-0", "capacity": {"memory": {"value": "40Gi"}}, "attributes": {
            "model": {"string": "a100"}, "cores": {"int": 7}, "fast": {"bool": true}, "driverVersion": {"version": "1.10.3"},
            "dra.example.net/numa": {"int": 1}}});
        let device = value("gpu.example.com", &Device::deserialize(&device).unwrap());
        let selector = DeviceSelector::compile(text).unwrap();
        let found = selector.matches(&device, &mut Budget::new(10_000)).map_err(|error| error.to_string());
        match (found, expect) {
            (Ok(found), Ok(expect)) => assert_eq!(found, expect, "{text}"),
            (Err(found), Err(expect)) => assert!(found.contains(expect), "{text}: {found}"),
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn selectors_can_read_driver_attributes_and_capacity() {
        check("device.driver == 'gpu.example.com'", Ok(true));
        check("device.attributes['gpu.example.com'].model == 'a100'", Ok(true));
        check("device.attributes['gpu.example.com'].cores > 7", Ok(false));
        check("device.attributes['gpu.example.com'].fast", Ok(true));
        check("device.attributes['dra.example.net'].numa == 1", Ok(true));
        check("device.attributes['gpu.example.com'].driverVersion.isGreaterThan(semver('1.9.0'))", Ok(true));
        check("device.capacity['gpu.example.com'].memory.compareTo(quantity('10Gi')) >= 0", Ok(true));
        check("cel.bind(own, device.attributes['gpu.example.com'], own.fast && own.cores == 7)", Ok(true));
    }

    #[test]
    fn unknown_domain_is_an_empty_map() {
        check("has(device.attributes['other.example.com'].model)", Ok(false));
        check("has(device.capacity['other.example.com'].memory)", Ok(false));
        check("'other.example.com' in device.attributes", Ok(false));
        check("device.attributes.size() == 2", Ok(true));
        check("device.attributes['other.example.com'].model == 'a100'", Err("no such key"));
    }

    #[test]
    fn selector_must_evaluate_to_bool() {
        assert!(DeviceSelector::compile("device.driver").is_err());
        assert!(DeviceSelector::compile("device.name == 'a'").is_err());
    }
}
