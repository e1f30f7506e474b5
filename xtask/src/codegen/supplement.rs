//! Parses `supplement.tsv`, the hand-maintained annotations that neither source provides.
//!
//! Each line has an annotation, a target type or field, and for some annotations a value. A line that matches nothing
//! is an error, so the file contains only what is needed.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};

/// The kind of annotation that a line applies to a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Annotation {
    /// A number, boolean or union that Go stores by value and omits when it is zero.
    Plain,
    /// A string that Go stores as a pointer, so that an empty string differs from an unset one.
    Pointer,
    /// The protobuf tag, where the JSON and protobuf names differ.
    Tag,
    /// How server-side apply merges the field.
    List,
    /// How a strategic merge patch merges the field.
    Merge,
    /// The default value that is published to clients.
    Default,
    /// A field that Go stores by value and serializes even when it is empty.
    Always,
}

/// The annotations, each with its value and whether it has been used.
pub(super) struct Supplement {
    annotations: BTreeMap<(Annotation, String), (String, bool)>,
}

impl Supplement {
    pub(super) fn read(text: &str) -> Result<Supplement> {
        let mut annotations = BTreeMap::new();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let parts: Vec<&str> = line.split('\t').collect();
            let kind = parts
                .first()
                .and_then(|word| parse_annotation(word))
                .with_context(|| format!("unknown annotation in supplement.tsv: {line}"))?;
            let target = *parts.get(1).with_context(|| format!("missing target in supplement.tsv: {line}"))?;
            let value = parts.get(2).copied().unwrap_or_default();
            annotations.insert((kind, target.to_owned()), (value.to_owned(), false));
        }
        Ok(Supplement { annotations })
    }

    /// Returns the value of an annotation on a type or field, and marks it as used.
    pub(super) fn take(&mut self, kind: Annotation, target: &str) -> Option<String> {
        let (value, used) = self.annotations.get_mut(&(kind, target.to_owned()))?;
        *used = true;
        Some(value.clone())
    }

    /// Fails if any line was never used.
    pub(super) fn finish(&self) -> Result<()> {
        let unused: Vec<String> = self
            .annotations
            .iter()
            .filter(|(_, (_, used))| !used)
            .map(|((kind, target), _)| format!("{kind:?} {target}"))
            .collect();
        ensure!(unused.is_empty(), "unused lines in supplement.tsv: {}", unused.join(", "));
        Ok(())
    }
}

fn parse_annotation(word: &str) -> Option<Annotation> {
    Some(match word {
        "plain" => Annotation::Plain,
        "pointer" => Annotation::Pointer,
        "tag" => Annotation::Tag,
        "list" => Annotation::List,
        "merge" => Annotation::Merge,
        "default" => Annotation::Default,
        "always" => Annotation::Always,
        _ => return None,
    })
}
