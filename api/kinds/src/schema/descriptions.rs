//! The descriptions of built-in types and fields.
//!
//! This is half a megabyte of text that only `explain` and documentation need. It stays in the executable until then:
//! nothing is parsed or copied until a [`Descriptions`] is created.

use std::borrow::Cow;

const TEXT: &str = include_str!("descriptions.tsv");

/// An index of the built-in schema's descriptions, held only while needed.
#[derive(Debug)]
pub struct Descriptions {
    lines: Vec<&'static str>,
}

impl Descriptions {
    /// Builds the index.
    pub fn builtin() -> Self {
        Self { lines: TEXT.lines().collect() }
    }

    /// Returns the description for a line of the schema table.
    pub fn of(&self, line: usize) -> Cow<'static, str> {
        let text = self.lines.get(line).copied().unwrap_or_default();
        if text.contains('\\') { Cow::Owned(unescape(text)) } else { Cow::Borrowed(text) }
    }
}

fn unescape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => out.extend(letters.next().map(|escaped| match escaped {
                'n' => '\n',
                't' => '\t',
                other => other,
            })),
            other => out.push(other),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::builtin;

    #[test]
    fn descriptions_align_with_schema_table() {
        let (schema, descriptions) = (builtin(), Descriptions::builtin());
        let pod = schema.get(schema.of_kind("", "v1", "Pod").unwrap());
        assert!(descriptions.of(pod.line).starts_with("Pod is a collection of containers"));
        assert!(
            descriptions
                .of(pod.field("spec").unwrap().line)
                .starts_with("Specification of the desired behavior of the pod")
        );
    }
}
