//! Named formats: `format.dns1123Label().validate(text)` returns the validation errors, or an empty optional.

use xebec_cel::{Library, Opaque, Row, Value};

use super::string_formats::string_matches;
use crate::names;

/// Validates a string against a format.
type Validator = fn(&str) -> Result<(), String>;

#[derive(Debug)]
struct Format {
    name: &'static str,
    check: Validator,
}

impl Opaque for Format {
    fn type_name(&self) -> &'static str {
        "format"
    }

    fn is_equal(&self, other: &dyn Opaque) -> bool {
        let other: &dyn std::any::Any = other;
        other.downcast_ref::<Self>().is_some_and(|other| other.name == self.name)
    }
}

const FORMATS: [(&str, Validator); 13] = [
    ("dns1123Label", names::dns_label),
    ("dns1123Subdomain", names::dns_subdomain),
    ("dns1035Label", names::dns_1035_label),
    ("qualifiedName", names::qualified_name),
    ("dns1123LabelPrefix", |text| names::dns_label(&mask_trailing_dash(text))),
    ("dns1123SubdomainPrefix", |text| names::dns_subdomain(&mask_trailing_dash(text))),
    ("dns1035LabelPrefix", |text| names::dns_1035_label(&mask_trailing_dash(text))),
    ("labelValue", names::label_value),
    ("uri", |text| check_format("uri", text)),
    ("uuid", |text| check_format("uuid", text)),
    ("byte", |text| check_format("byte", text)),
    ("date", |text| check_format("date", text)),
    ("datetime", |text| check_format("datetime", text)),
];

pub(super) const LIBRARY: Library = &[
    Row::new("format::dns1123Label() -> format", |_| Ok(format_value(0))),
    Row::new("format::dns1123Subdomain() -> format", |_| Ok(format_value(1))),
    Row::new("format::dns1035Label() -> format", |_| Ok(format_value(2))),
    Row::new("format::qualifiedName() -> format", |_| Ok(format_value(3))),
    Row::new("format::dns1123LabelPrefix() -> format", |_| Ok(format_value(4))),
    Row::new("format::dns1123SubdomainPrefix() -> format", |_| Ok(format_value(5))),
    Row::new("format::dns1035LabelPrefix() -> format", |_| Ok(format_value(6))),
    Row::new("format::labelValue() -> format", |_| Ok(format_value(7))),
    Row::new("format::uri() -> format", |_| Ok(format_value(8))),
    Row::new("format::uuid() -> format", |_| Ok(format_value(9))),
    Row::new("format::byte() -> format", |_| Ok(format_value(10))),
    Row::new("format::date() -> format", |_| Ok(format_value(11))),
    Row::new("format::datetime() -> format", |_| Ok(format_value(12))),
    Row::new("format::named(string) -> optional<format>", |a| {
        let name = a.text(0)?;
        let index = FORMATS.iter().position(|(known, _)| *known == name);
        Ok(index.map_or(Value::Optional(None), |index| Value::some(format_value(index))))
    }),
    Row::new("format.validate(string) -> optional<list<string>>", |a| {
        let format: &Format = a.opaque(0)?;
        Ok(match (format.check)(a.text(1)?) {
            Ok(()) => Value::Optional(None),
            Err(reason) => Value::some(Value::list([Value::text(reason)])),
        })
    }),
];

fn format_value(index: usize) -> Value {
    let (name, check) = FORMATS[index];
    Value::opaque(Format { name, check })
}

/// Makes a `generateName` prefix checkable as a full name; a prefix may end with a hyphen.
fn mask_trailing_dash(text: &str) -> String {
    text.strip_suffix('-').map_or_else(|| text.to_owned(), |stem| format!("{stem}a"))
}

fn check_format(format: &str, text: &str) -> Result<(), String> {
    if string_matches(format, text) { Ok(()) } else { Err(format!("does not match the format {format}")) }
}
