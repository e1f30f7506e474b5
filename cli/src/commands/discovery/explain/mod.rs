//! Implements `xebec explain`: documents the fields of a resource.
//!
//! The schemas of built-in kinds are compiled in, the same as on the masters. Those of custom resources are read from
//! their CRDs.

mod fields;

use anyhow::{Context, Result, ensure};
use fields::{Depth, Schemas};
use serde_json::Value;
use xebec_kinds::{Catalogue, openapi};
use xebec_proto::v1::{Kind, Representation};

use crate::args::{Connection, ExplainArguments};
use crate::client::{Kinds, Session, UnknownKind};
use crate::print;

pub(crate) async fn run(connection: &Connection, arguments: ExplainArguments) -> Result<()> {
    ensure!(
        arguments.output == "plaintext",
        "unsupported output format {:?}: only plaintext is supported",
        arguments.output
    );
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    let (kind, path) = split(&kinds, &arguments.what)?;
    let kind = match &arguments.api_version {
        Some(version) => kinds.find_manifest(version, &kind.kind)?,
        None => kind,
    };
    let document = document(&session, &kinds, kind).await?;
    let depth = if arguments.recursive { Depth::Recursive } else { Depth::Direct };
    print::out(&text(&document, kind, &path, depth)?)
}

/// Splits an argument such as `deployments.apps.spec.replicas` into a kind, optionally with its group, and a field
/// path.
fn split<'a, 'w>(kinds: &'a Kinds, field_path: &'w str) -> Result<(&'a Kind, Vec<&'w str>), UnknownKind> {
    let segments: Vec<&str> = field_path.trim_end_matches('.').split('.').collect();
    let longest = (2..=segments.len()).rev().find_map(|end| Some((kinds.find(&segments[..end].join(".")).ok()?, end)));
    let (kind, end) = match longest {
        Some(found) => found,
        None => (kinds.find(segments[0])?, 1),
    };
    Ok((kind, segments[end..].to_vec()))
}

/// Returns the OpenAPI document of a kind.
async fn document(session: &Session, kinds: &Kinds, kind: &Kind) -> Result<Value> {
    let mut catalogue = Catalogue::default();
    if catalogue.find(&kind.group, &kind.version, &kind.plural).is_none() {
        let name = format!("{}.{}", kind.plural, kind.group);
        let target = session.target(kinds.find("customresourcedefinitions")?, None, &name);
        let definition = session.get(target, Representation::Object).await;
        catalogue
            .define(&definition.with_context(|| format!("get the CustomResourceDefinition of {}", kind.plural))?)?;
    }
    let known = catalogue.find(&kind.group, &kind.version, &kind.plural);
    let document = openapi::document_of(known.into_iter());
    document.with_context(|| format!("no schema is available for {}", kind.plural))
}

fn text(document: &Value, kind: &Kind, path: &[&str], depth: Depth) -> Result<String> {
    let types = Schemas(&document["components"]["schemas"]);
    let schema = types.of_kind(&kind.group, &kind.version, &kind.kind);
    let schema = schema.with_context(|| format!("no schema is available for {}", kind.plural))?;
    let last = path.last().copied().unwrap_or_default();
    let schema = types.find(schema, path).with_context(|| format!("field {last:?} does not exist"))?;
    let group = if kind.group.is_empty() { String::new() } else { format!("GROUP:      {}\n", kind.group) };
    let head =
        print::escape(&format!("{group}KIND:       {}\nVERSION:    {}\n\n", kind.kind, kind.version)).into_owned();
    let field = match path {
        [] => String::new(),
        _ => format!("FIELD: {last} <{}>\n{}\n\n", types.name_of(schema), fields::values(schema)),
    };
    Ok(format!("{head}{field}{}", types.explain(schema, depth)))
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use serde_json::json;

    use super::*;

    fn kind(group: &str, version: &str, kind: &str, plural: &str) -> Kind {
        Kind {
            group: group.to_owned(),
            version: version.to_owned(),
            kind: kind.to_owned(),
            plural: plural.to_owned(),
            singular: kind.to_lowercase(),
            ..Kind::default()
        }
    }

    #[test]
    fn argument_splits_into_kind_and_field_path() {
        let kinds = Kinds::from(vec![
            kind("", "v1", "Event", "events"),
            kind("events.k8s.io", "v1", "Event", "events"),
            kind("apps", "v1", "Deployment", "deployments"),
        ]);
        let check = |field_path: &str, group: &str, path: &[&str]| {
            let (kind, found) = split(&kinds, field_path).unwrap_or_else(|error| panic!("{field_path}: {error}"));
            assert_eq!((kind.group.as_str(), found.as_slice()), (group, path), "{field_path}");
        };
        check("events", "", &[]);
        check("events.note", "", &["note"]);
        check("events.events.k8s.io.note", "events.k8s.io", &["note"]);
        check("deployments.v1.apps.spec.replicas", "apps", &["spec", "replicas"]);
        check("deployment.spec.", "apps", &["spec"]);
        assert!(split(&kinds, "nope.spec").is_err() && split(&kinds, "").is_err());
    }

    /// Explains a custom resource that has a list of objects, a map and an enum.
    fn check(path: &[&str], depth: Depth, expected: &Expect) {
        let boat = json!({
            "description": "Boat floats.",
            "x-kubernetes-group-version-kind": [{"group": "sea.example", "version": "v1", "kind": "Boat"}],
            "required": ["masts"],
            "properties": {
                "masts": {"type": "array", "description": "From bow to stern.", "items": {
                    "type": "object", "description": "Mast carries sails.",
                    "properties": {"rig": {"type": "string", "enum": ["", "lateen", "square", "gaff", "bermuda"]}},
                }},
                "crew": {"type": "object", "additionalProperties": {"type": "integer"}},
                "towed": {"allOf": [{"$ref": "#/components/schemas/example.sea.v1.Boat"}], "description": "Another."},
            },
        });
        let document = json!({"components": {"schemas": {"example.sea.v1.Boat": boat}}});
        let text = text(&document, &kind("sea.example", "v1", "Boat", "boats"), path, depth).expect("the field exists");
        expected.assert_eq(&text);
    }

    #[test]
    fn kind_is_explained_with_its_fields() {
        let expected = expect![[r#"
            GROUP:      sea.example
            KIND:       Boat
            VERSION:    v1

            DESCRIPTION:
                Boat floats.

            FIELDS:
              crew	<map[string]integer>
                <no description>

              masts	<[]Object> -required-
                From bow to stern.

              towed	<Boat>
                Another.


        "#]];
        check(&[], Depth::Direct, &expected);
    }

    #[test]
    fn recursive_type_terminates() {
        let expected = expect![[r#"
            GROUP:      sea.example
            KIND:       Boat
            VERSION:    v1

            DESCRIPTION:
                Boat floats.

            FIELDS:
              crew	<map[string]integer>
              masts	<[]Object> -required-
                rig	<string>
                enum: "", lateen, square, gaff, ....
              towed	<Boat>
                crew	<map[string]integer>
                masts	<[]Object> -required-
                  rig	<string>
                  enum: "", lateen, square, gaff, ....
                towed	<Boat>

        "#]];
        check(&[], Depth::Recursive, &expected);
    }

    #[test]
    fn field_path_descends_into_lists() {
        let expected = expect![[r#"
            GROUP:      sea.example
            KIND:       Boat
            VERSION:    v1

            FIELD: rig <string>
            ENUM:
                ""
                lateen
                square
                gaff
                bermuda

            DESCRIPTION:
                <empty>

        "#]];
        check(&["towed", "masts", "rig"], Depth::Direct, &expected);
    }

    #[test]
    fn built_in_kinds_need_no_cluster() {
        let document = openapi::document("apps", "v1").unwrap();
        let deployment = kind("apps", "v1", "Deployment", "deployments");
        let explain = |path: &[&str]| text(&document, &deployment, path, Depth::Direct);
        let text = explain(&["spec", "template", "spec", "containers"]).expect("the field exists");
        assert!(text.starts_with(
            "GROUP:      apps\nKIND:       Deployment\nVERSION:    v1\n\nFIELD: containers <[]Container>"
        ));
        assert!(text.contains("\n  name\t<string> -required-\n    Name of the container"), "{text}");
        assert_eq!(
            explain(&["spec", "nope"]).expect_err("the field does not exist").to_string(),
            "field \"nope\" does not exist"
        );
    }
}
