//! Renders objects in the format that `-o` selects.

use anyhow::{Context, Result};
use serde_json::Value;
use xebec_go_template::RenderOptions;

use super::{columns, document, escape, hide_managed_fields, objects, qualified_name_of};
use crate::args::{Format, Output, PrintOptions};

/// Step limit of a Go template: more than a reasonable template needs for all pods of a large cluster. It bounds the
/// output to a gigabyte.
const MAX_TEMPLATE_STEPS: u64 = 100_000_000;

/// Returns the rendered text, or `None` if the command should print its default message or table.
pub(crate) fn formatted(value: &Value, printing: &PrintOptions) -> Result<Option<String>> {
    let Some(format) = &printing.format else { return Ok(None) };
    let mut value = value.clone();
    if !printing.show_managed_fields {
        hide_managed_fields(&mut value);
        value.get_mut("items").and_then(Value::as_array_mut).into_iter().flatten().for_each(hide_managed_fields);
    }
    let items = value["items"].as_array().map_or(std::slice::from_ref(&value), Vec::as_slice);
    if let Format::JsonPath(template) | Format::JsonPathAsJson(template) = format {
        template.check_indexes(&value).context("error executing jsonpath")?;
    }
    Ok(Some(match format {
        Format::Plain(Output::Table | Output::Wide) => return Ok(None),
        Format::Plain(Output::Name) => {
            escape(&items.iter().map(|item| qualified_name_of(item) + "\n").collect::<String>()).into_owned()
        }
        Format::Plain(output) => document(&value, *output)?,
        Format::JsonPath(template) if printing.allow_missing_keys => template.render(&value),
        Format::JsonPath(template) => template.render_strict(&value).context("error executing jsonpath")?,
        Format::JsonPathAsJson(template) => template.lists(&value).iter().map(objects::json).collect::<Result<_>>()?,
        Format::Go(template) => {
            let settings = RenderOptions { allows_missing: printing.allow_missing_keys, steps: MAX_TEMPLATE_STEPS };
            template.render(&value, settings).context("error executing template")?
        }
        Format::Columns(wanted) => columns(wanted, items).render_with_header(),
    }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn render(format: &str, allows_missing: bool) -> Result<Option<String>, String> {
        let object =
            json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "managedFields": [1]}});
        let format = Some(format.parse().expect(format));
        let printing = PrintOptions { format, allow_missing_keys: allows_missing, ..PrintOptions::default() };
        formatted(&object, &printing).map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn object_renders_in_every_format() {
        let check =
            |format: &str, expected: &str| assert_eq!(render(format, true), Ok(Some(expected.to_owned())), "{format}");
        check("name", "deployment.apps/web\n");
        check("jsonpath={.metadata.name}", "web");
        check("jsonpath-as-json={.metadata}", "[\n    {\n        \"name\": \"web\"\n    }\n]\n");
        check(r#"go-template={{.metadata.name}}{{"\n"}}"#, "web\n");
        check("custom-columns=A:.kind", "A\nDeployment\n");
        assert_eq!(render("wide", true), Ok(None));
    }

    #[test]
    fn missing_key_is_an_error_when_not_allowed() {
        for format in ["jsonpath={.nope}", "go-template={{.nope}}"] {
            assert!(render(format, true).is_ok());
            assert!(render(format, false).expect_err(format).contains("nope"), "{format}");
        }
    }
}
