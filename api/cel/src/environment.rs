//! The variables and functions available to an expression.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::signature::{Library, Overload};
use crate::{Field, Type, functions};

type Functions = BTreeMap<(String, bool), Vec<Arc<Overload>>>;

/// Declares the variables and functions that expressions may use.
#[derive(Clone, Debug)]
pub struct Environment {
    variables: BTreeMap<Arc<str>, Field>,
    functions: Arc<Functions>,
    objects: Vec<Arc<str>>,
}

/// Builds an [`Environment`].
#[derive(Debug, Default)]
pub struct EnvironmentBuilder {
    functions: Functions,
}

impl EnvironmentBuilder {
    /// Starts with the standard CEL functions and the cel-go extensions that Kubernetes enables.
    pub fn standard() -> Self {
        functions::standard_libraries().iter().fold(Self::default(), |builder, library| builder.library(library))
    }

    /// Adds the functions of `library`.
    #[must_use]
    pub fn library(mut self, library: Library) -> Self {
        for overload in library.iter().map(Overload::parse) {
            let name = (overload.name.clone(), overload.method);
            self.functions.entry(name).or_default().push(Arc::new(overload));
        }
        self
    }

    /// Returns an environment with no variables.
    pub fn build(self) -> Environment {
        Environment { variables: BTreeMap::new(), functions: Arc::new(self.functions), objects: Vec::new() }
    }
}

impl Environment {
    /// Declares a variable. The name may contain dots, as in `variables.image`.
    #[must_use]
    pub fn with(self, name: &str, ty: Type) -> Self {
        self.with_field(name, Field::new(ty))
    }

    /// Declares a variable with a known size bound.
    #[must_use]
    pub fn with_field(mut self, name: &str, field: Field) -> Self {
        self.variables.insert(name.into(), field);
        self
    }

    /// Allows object literals of type `root` and its nested types, such as `Object.spec{…}`. They evaluate to maps.
    #[must_use]
    pub fn with_objects(mut self, root: &str) -> Self {
        self.objects.push(root.into());
        self
    }

    pub(crate) fn variable(&self, name: &str) -> Option<(&Arc<str>, &Field)> {
        self.variables.get_key_value(name)
    }

    pub(crate) fn functions(&self, name: &str, method: bool) -> &[Arc<Overload>] {
        self.functions.get(&(name.to_owned(), method)).map_or(&[], Vec::as_slice)
    }

    /// Whether object literals of this type are allowed.
    pub(crate) fn has_object(&self, name: &str) -> bool {
        let within =
            |root: &Arc<str>| name.strip_prefix(&**root).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'));
        self.objects.iter().any(within)
    }
}
