//! Generates objects of any schema type from a seed. Every field can occur, with boundary values in the various
//! spellings that users and clients send.

use serde_json::{Map, Number, Value, json};
use xebec_kinds::schema::{Field, Schema, TypeId, ValueType};

const TEXTS: [&str; 8] = ["", "a", "text", "a/b~c", "é☃\u{1f600}", "\"quoted\"\n\tlines\\", "0", "false"];
const QUANTITIES: [&str; 14] = [
    "0",
    "1",
    "1000m",
    "0.1",
    "1.5Gi",
    "1e3",
    "100n",
    "-5",
    "1024Ki",
    "9223372036854775807",
    "1E",
    "0.5",
    "+3",
    "12e-1",
];
const TIMES: [&str; 9] = [
    "2030-01-02T03:04:05Z",
    "2030-01-02T03:04:05+05:30",
    "2030-01-02T03:04:05.999999999Z",
    "2030-01-02T03:04:05.000006-08:00",
    "0001-01-01T00:00:00Z",
    "0000-01-01T00:00:00Z",
    "9999-12-30T22:00:00Z",
    "1969-12-31T23:59:59.5Z",
    "1970-01-01T00:00:00Z",
];
const DOUBLES: [f64; 9] = [0.0, -0.0, 1.0, -2.5, 0.1, 1e300, 5e-324, 9_223_372_036_854_775_808.0, 1e15];
/// The maximum nesting depth. Needed because JSON schemas are recursive.
const MAX_DEPTH: usize = 9;
/// After this many values, only required fields are generated.
const VALUE_BUDGET: usize = 1500;

/// A seeded generator of API objects.
pub(crate) struct Generator<'a> {
    schema: &'a Schema,
    state: u64,
    /// How many of every eight optional fields are present.
    density: u64,
    remaining: usize,
}

impl<'a> Generator<'a> {
    pub(crate) fn new(schema: &'a Schema, seed: u64) -> Self {
        let mut out = Self { schema, state: seed, density: 0, remaining: VALUE_BUDGET };
        out.density = [1, 2, 4, 8][out.below(4)];
        out
    }

    /// Returns the next random number below `bound`, using SplitMix64.
    fn below(&mut self, bound: usize) -> usize {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.state;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        let number = usize::try_from((z ^ (z >> 31)) >> 1).expect("the number fits in 64 bits");
        number % bound
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    /// Generates an object of the given kind.
    pub(crate) fn object(&mut self, type_id: TypeId) -> Value {
        let mut object = self.structure(type_id, 0);
        let type_id = self.schema.get(type_id);
        let resource = type_id.resource.as_ref().expect("the type is a top-level kind");
        let version = format!("{}/{}", resource.group, resource.version);
        object["apiVersion"] = version.trim_start_matches('/').into();
        object["kind"] = type_id.short_name().into();
        object
    }

    fn structure(&mut self, type_id: TypeId, depth: usize) -> Value {
        let mut out = Map::new();
        // Fields without a protobuf tag hold the object's type, which embedded objects omit.
        for field in self.schema.get(type_id).fields.iter().filter(|field| !field.tags.is_empty()) {
            if self.should_include(field, depth) {
                out.insert(field.name.to_string(), self.value(&field.shape, depth));
            }
        }
        out.into()
    }

    fn should_include(&mut self, field: &Field, depth: usize) -> bool {
        if depth >= MAX_DEPTH && holds_structure(&field.shape) {
            return false;
        }
        let chosen = self.remaining > 0 && self.below(8) < usize::try_from(self.density).expect("at most eight");
        self.remaining = self.remaining.saturating_sub(1);
        chosen || field.required
    }

    fn value(&mut self, shape: &ValueType, depth: usize) -> Value {
        match shape {
            ValueType::String => self.pick(&TEXTS).into(),
            ValueType::Bool => (self.below(2) == 1).into(),
            ValueType::Int32 => self.pick(&[0, 1, -1, i32::MIN, i32::MAX]).into(),
            ValueType::Int64 => self.pick(&[0, 1, -1, i64::MIN, i64::MAX, i64::from(i32::MAX) + 1]).into(),
            ValueType::Double => Number::from_f64(self.pick(&DOUBLES)).expect("a finite number").into(),
            ValueType::Bytes => self.pick(&["", "AAEC/w==", "AAEC\n/w==\n"]).into(),
            ValueType::Time | ValueType::MicroTime => self.pick(&TIMES).into(),
            ValueType::Quantity if self.below(8) == 0 => self.pick(&[json!(5), json!(0.25), json!(-1)]),
            ValueType::Quantity => self.pick(&QUANTITIES).into(),
            ValueType::IntOrString => self.pick(&[
                json!(0),
                json!(80),
                json!(i32::MIN),
                json!(i32::MAX),
                json!("25%"),
                json!("http"),
                json!(""),
            ]),
            ValueType::Any => self.arbitrary_json(),
            ValueType::Object(type_id) => self.structure(*type_id, depth + 1),
            ValueType::List(item) => (0..self.below(4)).map(|_| self.value(item, depth)).collect(),
            ValueType::Map(item) => {
                let entry = |this: &mut Self| (this.pick(&TEXTS).to_owned(), this.value(item, depth));
                (0..self.below(4)).map(|_| entry(self)).collect::<Map<_, _>>().into()
            }
            ValueType::Either(first, second) => {
                let shape = if self.below(2) == 0 { first } else { second };
                self.value(shape, depth)
            }
        }
    }

    /// Generates free-form JSON.
    fn arbitrary_json(&mut self) -> Value {
        self.pick(&[
            json!({}),
            json!([]),
            json!(""),
            json!(false),
            json!(0),
            json!(u64::MAX),
            json!(i64::MIN),
            json!(1.5),
            json!("text"),
            json!({"": [], "deep": {"quantity": "1000m", "list": [{}, [[]], "", 0, false, -0.5]}}),
        ])
    }
}

fn holds_structure(shape: &ValueType) -> bool {
    match shape {
        ValueType::Object(_) | ValueType::Either(..) => true,
        ValueType::List(item) | ValueType::Map(item) => holds_structure(item),
        _ => false,
    }
}
