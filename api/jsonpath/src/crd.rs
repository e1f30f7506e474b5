//! The JSONPath subset used by printer columns and selectable fields: `.spec.replicas`, `.status.addresses[0].ip`,
//! `.metadata.annotations['example.com/a']`, `.status.conditions[?(@.type=="Ready")].status`, `[*]`.

use serde_json::Value;

use crate::evaluate;
use crate::parse::{self, Dialect};
use crate::syntax::PathSegment;

/// A parsed JSONPath.
#[derive(Clone, Debug, PartialEq)]
pub struct JsonPath(Vec<PathSegment>);

impl JsonPath {
    pub fn parse(text: &str) -> Result<Self, String> {
        let inner = text.strip_prefix('{').and_then(|text| text.strip_suffix('}')).unwrap_or(text);
        parse::path(inner.strip_prefix('$').unwrap_or(inner), Dialect::Crd).map(Self).map_err(|error| error.to_string())
    }

    /// Parses the path of a printer column, which may also use kubectl's dialect as far as that multiplies the work
    /// only by a small factor.
    pub fn parse_column(text: &str) -> Result<Self, String> {
        Self::parse(text).or_else(|error| {
            let count = |part: &str| text.matches(part).count();
            let is_bounded = count("..") <= 1 && count("...") + count("$") == 0 && count(",") <= 4 && count("[") <= 8;
            let parsed = (is_bounded && text.starts_with('.')).then(|| parse::path(text, Dialect::Kubectl).ok());
            parsed.flatten().map(Self).ok_or(error)
        })
    }

    /// Whether the path consists of field names only.
    pub fn is_plain(&self) -> bool {
        self.0.iter().all(|segment| matches!(segment, PathSegment::Field(_)))
    }

    /// Returns the first matching value.
    pub fn first<'a>(&self, object: &'a Value) -> Option<&'a Value> {
        evaluate::follow(&self.0, object, object).into_iter().next()
    }

    /// Sets the value at a path of field names, creating missing parents. Does nothing if a parent is not an object.
    pub fn set(&self, object: &mut Value, value: Value) {
        let mut current = object;
        for segment in &self.0 {
            let PathSegment::Field(name) = segment else { return };
            if current.is_null() {
                *current = Value::Object(serde_json::Map::new());
            }
            let Some(fields) = current.as_object_mut() else { return };
            current = fields.entry(name.clone()).or_insert(Value::Null);
        }
        *current = value;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn paths_select_values_and_invalid_paths_fail() {
        let object = json!({
            "spec": {"replicas": 3, "a.b/c": "x", "list": [1, 2]},
            "status": {"conditions": [{"type": "Ready", "status": "True"}, {"type": "Other", "status": "False"}]},
        });
        let cases = [
            (".spec.replicas", json!(3)),
            ("{.spec.replicas}", json!(3)),
            (".spec['a.b/c']", json!("x")),
            (".spec.a\\.b/c", json!("x")),
            (".spec.list[-1]", json!(2)),
            (".spec.list[*]", json!(1)),
            (".status.conditions[?(@.type==\"Other\")].status", json!("False")),
            (".status.conditions[?(@.type!='Ready')].status", json!("False")),
        ];
        for (path, expected) in cases {
            assert_eq!(JsonPath::parse(path).unwrap().first(&object), Some(&expected), "{path}");
        }
        assert_eq!(JsonPath::parse(".spec.none.more").unwrap().first(&object), None);
        for bad in ["", "spec", ".spec..a", ".a[x]", ".a[?(type=1)]", ".a['b"] {
            assert!(JsonPath::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn kubectl_extensions_and_malformed_paths_are_rejected_with_a_reason() {
        for (path, message) in [
            (" ", "the path is empty"),
            ("spec", "expected '.' or '[' before \"spec\""),
            ("..name", "empty field name"),
            (".a[0,1]", "invalid array index \"0,1\""),
            (".a[0:1]", "invalid array index \"0:1\""),
            (".a[0", "missing closing ]"),
            (".a[']", "unterminated quote"),
            (".a[?(@[?(@.b==1)]==1)]", "unterminated filter"),
            (".a[?(@.b>1)]", "the filter \"@.b>1\" has neither == nor !="),
            (".a[?($.b==1)]", "the filter \"$.b==1\" does not begin with @"),
            (".a[?(@.b==@.c)]", "invalid filter value @.c"),
        ] {
            assert_eq!(JsonPath::parse(path), Err(message.to_owned()), "{path}");
        }
    }

    #[test]
    fn filters_compare_array_items_exactly() {
        let object = json!({"list": [{}, {"n": 1.0}, {"n": 1}], "map": {"a": {"n": 1}}});
        let first = |path: &str| JsonPath::parse(path).unwrap().first(&object).cloned();
        assert_eq!(first(".list[?(@.n==1)]"), Some(json!({"n": 1})));
        assert_eq!(first(".list[?(@.n!=1)]"), Some(json!({})));
        assert_eq!(first(".map[?(@.n==1)]"), None);
    }

    #[test]
    fn columns_may_use_a_bounded_part_of_the_kubectl_dialect() {
        let object = json!({"list": [{"n": 1}, {"n": 2, "last": true}]});
        for path in [".list[-1:].n", ".list[?(@.n>1)].n", ".list[?(@.last)].n", "..list[1,0].n"] {
            assert_eq!(JsonPath::parse_column(path).expect(path).first(&object), Some(&json!(2)), "{path}");
        }
        for path in ["..a..b", ".a[0,0,0][0,0,0][0,0,0]", ".a[?($.a[*])]"] {
            assert!(JsonPath::parse_column(path).is_err(), "{path}");
        }
    }
}
