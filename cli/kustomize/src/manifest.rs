//! Parses the objects in resource files, rendered charts and plugin output.

use std::collections::VecDeque;
use std::path::Path;
use std::rc::Rc;

use serde_json::{Map, Value};
use xebec_model::encoding::manifest::{self, Manifest, ManifestError};
use xebec_model::encoding::yaml::{self, Reader, YamlError};

use crate::error::KustomizeError;
use crate::notation::{self, Notation};
use crate::resource::{Origin, Resource};
use crate::root::read;

/// Parses YAML or JSON. `origin` names the text in errors.
pub(crate) fn parse(text: &str, origin: &str) -> Result<Vec<Manifest>, KustomizeError> {
    manifest::parse(&notation::translate(text).0, origin, Reader::Command)
        .map_err(|error| KustomizeError::Objects(Box::new(error)))
}

/// Reads a file of `resources`. Its objects may lack `apiVersion`, as those that only feed replacements often do.
pub(crate) fn read_resources(path: &Path) -> Result<Vec<Resource>, KustomizeError> {
    let invalid = |error| KustomizeError::Objects(Box::new(error));
    let file = path.display();
    let (objects, notation) =
        objects(&read(path)?).map_err(|reason| invalid(ManifestError::Syntax { origin: file.to_string(), reason }))?;
    let notation = Rc::new(notation);
    let has_several = objects.len() > 1;
    let mut resources = Vec::new();
    for (mut object, number) in objects.into_iter().zip(1..) {
        let is_set = |pointer| object.pointer(pointer).and_then(Value::as_str).is_some_and(|text| !text.is_empty());
        if !is_set("/kind") || !is_set("/metadata/name") {
            let origin = if has_several { format!("{file}, document {number}") } else { file.to_string() };
            object = Manifest::new(object, &origin).map_err(invalid)?.object;
        }
        let origin = Some(Origin { path: path.to_owned(), generator: None });
        resources.push(Resource { origin, notation: Rc::clone(&notation), ..Resource::new(object) });
    }
    Ok(resources)
}

/// Parses objects or merge patches. The items of Lists, which may be nested, come last.
pub(crate) fn objects(text: &str) -> Result<(Vec<Value>, Notation), YamlError> {
    let (text, notation) = notation::translate(text);
    let mut pending = VecDeque::from(yaml::values(&text, Reader::Command)?.documents);
    let mut objects = Vec::new();
    while let Some(mut object) = pending.pop_front() {
        let is_list = object["kind"].as_str().is_some_and(|kind| kind.ends_with("List"));
        match object.get_mut("items").filter(|_| is_list) {
            Some(Value::Array(items)) => pending.extend(items.drain(..)),
            Some(Value::Null) => {}
            _ => objects.push(object),
        }
    }
    objects.retain(|object| !object.as_object().is_some_and(Map::is_empty));
    Ok((objects, notation))
}
