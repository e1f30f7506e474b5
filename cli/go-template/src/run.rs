//! Evaluates a parsed template against an object.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::Value;

use crate::data::Data;
use crate::functions::{CallError, Function, is_true};
use crate::tree::{Base, Branch, BranchKind, Node, Pipeline, Term};
use crate::{RenderOptions, Template, format};

/// The maximum nesting depth of blocks, including those of templates that call each other.
const MAX_DEPTH: usize = 200;
/// This many bytes or items cost one step.
const SIZE_PER_STEP: usize = 10;

/// An error while rendering a template.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RenderError {
    /// Only returned if [`RenderOptions::allows_missing`] is false.
    #[error("map has no entry for key {0:?}")]
    NoEntry(String),
    /// A field was accessed on a value that is not an object.
    #[error("can't evaluate field {field} in {value}")]
    NoField {
        field: String,
        /// The Go type of the value.
        value: &'static str,
    },
    /// A function rejected its arguments.
    #[error("error calling {function}: {problem}")]
    Call { function: &'static str, problem: CallError },
    /// `{{1 2}}`
    #[error("can't give argument to non-function")]
    NoFunction,
    /// `{{range "text"}}`
    #[error("range can't iterate over {0}")]
    Range(String),
    /// The step budget is exhausted, for example by a very long loop.
    #[error("exceeded maximum number of template steps")]
    Steps,
    /// Nesting is too deep, for example because of unbounded template recursion.
    #[error("exceeded maximum template depth")]
    Depth,
}

/// Control flow within a `range`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flow {
    Next,
    Break,
    Continue,
}

struct Evaluator<'a> {
    defined: &'a BTreeMap<String, Vec<Node>>,
    allow_missing_keys: bool,
    /// The remaining step budget.
    steps: u64,
    depth: usize,
    variables: Vec<(&'a str, Data<'a>)>,
    text: String,
}

pub(crate) fn run(template: &Template, data: &Value, settings: RenderOptions) -> Result<String, RenderError> {
    let data = Cow::Borrowed(data);
    let mut run = Evaluator {
        defined: &template.defined,
        allow_missing_keys: settings.allows_missing,
        steps: settings.steps,
        depth: 0,
        variables: vec![("$", data.clone())],
        text: String::new(),
    };
    run.nodes(&template.main, &data)?;
    Ok(run.text)
}

impl<'a> Evaluator<'a> {
    fn nodes(&mut self, nodes: &'a [Node], dot: &Data<'a>) -> Result<Flow, RenderError> {
        if self.depth == MAX_DEPTH {
            return Err(RenderError::Depth);
        }
        self.depth += 1;
        let mut flow = Flow::Next;
        for node in nodes {
            flow = self.node(node, dot)?;
            if flow != Flow::Next {
                break;
            }
        }
        self.depth -= 1;
        Ok(flow)
    }

    /// Charges the budget for one step that produces `size` bytes or items.
    fn step(&mut self, size: usize) -> Result<(), RenderError> {
        let steps = u64::try_from(size / SIZE_PER_STEP).unwrap_or(u64::MAX).saturating_add(1);
        self.steps = self.steps.checked_sub(steps).ok_or(RenderError::Steps)?;
        Ok(())
    }

    fn write(&mut self, text: &str) -> Result<(), RenderError> {
        self.step(text.len())?;
        self.text.push_str(text);
        Ok(())
    }

    fn node(&mut self, node: &'a Node, dot: &Data<'a>) -> Result<Flow, RenderError> {
        self.step(0)?;
        match node {
            Node::Text(text) => self.write(text)?,
            Node::Action(pipeline) => {
                let value = self.pipeline(pipeline, dot)?;
                match &pipeline.assignment {
                    Some(_) => self.assign(pipeline, value),
                    None if value.is_null() => self.write("<no value>")?,
                    None => self.write(&format::format_value(&value))?,
                }
            }
            Node::Branch(branch) => return self.branch(branch, dot),
            Node::Template(name, argument) => self.template(name, argument.as_ref(), dot)?,
            Node::Break => return Ok(Flow::Break),
            Node::Continue => return Ok(Flow::Continue),
        }
        Ok(Flow::Next)
    }

    fn assign(&mut self, pipeline: &'a Pipeline, value: Data<'a>) {
        let Some(assignment) = &pipeline.assignment else { return };
        for name in &assignment.names {
            match self.variables.iter_mut().rev().find(|(known, _)| known == name) {
                Some((_, known)) if !assignment.is_declaration => *known = value.clone(),
                _ => self.variables.push((name, value.clone())),
            }
        }
    }

    /// Calls a named template, which sees its argument but none of the caller's variables.
    fn template(&mut self, name: &str, argument: Option<&'a Pipeline>, dot: &Data<'a>) -> Result<(), RenderError> {
        let argument = match argument {
            Some(pipeline) => self.pipeline(pipeline, dot)?,
            None => Cow::Owned(Value::Null),
        };
        let outer = std::mem::replace(&mut self.variables, vec![("$", argument.clone())]);
        let defined = self.defined;
        self.nodes(defined.get(name).map(Vec::as_slice).unwrap_or_default(), &argument)?;
        self.variables = outer;
        Ok(())
    }

    fn branch(&mut self, branch: &'a Branch, dot: &Data<'a>) -> Result<Flow, RenderError> {
        let scope_start = self.variables.len();
        let value = self.pipeline(&branch.pipeline, dot)?;
        let flow = if branch.kind == BranchKind::Range {
            self.range(branch, value, dot)?
        } else {
            if branch.pipeline.assignment.is_some() {
                self.assign(&branch.pipeline, value.clone());
            }
            let inner = if branch.kind == BranchKind::With { &value } else { dot };
            match is_true(&value) {
                true => self.nodes(&branch.then, inner)?,
                false => self.nodes(&branch.otherwise, dot)?,
            }
        };
        self.variables.truncate(scope_start);
        Ok(flow)
    }

    fn range(&mut self, branch: &'a Branch, collection: Data<'a>, dot: &Data<'a>) -> Result<Flow, RenderError> {
        let scope_start = self.variables.len();
        let mut is_empty = true;
        for (key, item) in items(collection)? {
            is_empty = false;
            self.step(0)?;
            match branch.pipeline.assignment.as_ref().map(|assignment| assignment.names.as_slice()) {
                Some([name]) => self.variables.push((name, item.clone())),
                Some([first, second, ..]) => {
                    self.variables.extend([(first.as_str(), key), (second.as_str(), item.clone())])
                }
                _ => {}
            }
            let flow = self.nodes(&branch.then, &item)?;
            self.variables.truncate(scope_start);
            if flow == Flow::Break {
                break;
            }
        }
        if is_empty { self.nodes(&branch.otherwise, dot) } else { Ok(Flow::Next) }
    }

    fn pipeline(&mut self, pipeline: &'a Pipeline, dot: &Data<'a>) -> Result<Data<'a>, RenderError> {
        let mut value = None;
        for command in &pipeline.commands {
            value = Some(self.command(command, value, dot)?);
        }
        Ok(value.unwrap_or(Cow::Owned(Value::Null)))
    }

    /// `last` is the result of the previous command in the pipeline.
    fn command(&mut self, terms: &'a [Term], last: Option<Data<'a>>, dot: &Data<'a>) -> Result<Data<'a>, RenderError> {
        match terms {
            [Term { base: Base::Function(function), .. }, arguments @ ..] => self.call(*function, arguments, last, dot),
            [only] if last.is_none() => self.term(only, dot),
            _ => Err(RenderError::NoFunction),
        }
    }

    fn term(&mut self, term: &'a Term, dot: &Data<'a>) -> Result<Data<'a>, RenderError> {
        let base = match &term.base {
            Base::Dot => dot.clone(),
            Base::Nil => Cow::Owned(Value::Null),
            Base::Literal(value) => Cow::Borrowed(value),
            Base::Variable(name) => {
                let known = self.variables.iter().rev().find(|(known, _)| known == name);
                known.map_or(Cow::Owned(Value::Null), |(_, value)| value.clone())
            }
            Base::Function(function) => self.call(*function, &[], None, dot)?,
            Base::Pipeline(pipeline) => self.pipeline(pipeline, dot)?,
        };
        term.fields.iter().try_fold(base, |value, name| self.field(value, name))
    }

    fn field(&self, value: Data<'a>, name: &str) -> Result<Data<'a>, RenderError> {
        let found = match value {
            Cow::Borrowed(Value::Object(fields)) => fields.get(name).map(Cow::Borrowed),
            Cow::Owned(Value::Object(mut fields)) => fields.remove(name).map(Cow::Owned),
            value if value.is_null() => None,
            value => return Err(RenderError::NoField { field: name.to_owned(), value: format::type_of(&value) }),
        };
        match found {
            Some(found) => Ok(found),
            None if self.allow_missing_keys => Ok(Cow::Owned(Value::Null)),
            None => Err(RenderError::NoEntry(name.to_owned())),
        }
    }

    fn call(
        &mut self,
        function: Function,
        terms: &'a [Term],
        last: Option<Data<'a>>,
        dot: &Data<'a>,
    ) -> Result<Data<'a>, RenderError> {
        let mut arguments = Vec::new();
        for term in terms {
            let value = self.term(term, dot)?;
            let short_circuits = match function {
                Function::And => !is_true(&value),
                Function::Or => is_true(&value),
                _ => false,
            };
            if short_circuits {
                return Ok(value); // Short-circuit: the remaining arguments are not evaluated.
            }
            arguments.push(value);
        }
        arguments.extend(last);
        if matches!(function, Function::And | Function::Or)
            && let Some(last) = arguments.pop()
        {
            return Ok(last);
        }
        let result = function.call(arguments);
        let result = result.map_err(|problem| RenderError::Call { function: function.name(), problem })?;
        self.step(size(&result))?;
        Ok(result)
    }
}

fn size(value: &Value) -> usize {
    value.as_str().map_or_else(|| value.as_array().map_or(0, Vec::len), str::len)
}

type Items<'a> = Box<dyn Iterator<Item = (Data<'a>, Data<'a>)> + 'a>;

/// Iterates over the (key or index, item) pairs of a value. An integer n yields 0 to n - 1.
fn items(collection: Data<'_>) -> Result<Items<'_>, RenderError> {
    Ok(match collection {
        Cow::Borrowed(Value::Array(items)) => {
            Box::new(items.iter().enumerate().map(|(index, item)| (owned(index), Cow::Borrowed(item))))
        }
        Cow::Owned(Value::Array(items)) => {
            Box::new(items.into_iter().enumerate().map(|(index, item)| (owned(index), owned(item))))
        }
        Cow::Borrowed(Value::Object(fields)) => {
            Box::new(fields.iter().map(|(key, item)| (owned(key.as_str()), Cow::Borrowed(item))))
        }
        Cow::Owned(Value::Object(fields)) => Box::new(fields.into_iter().map(|(key, item)| (owned(key), owned(item)))),
        collection => match &*collection {
            Value::Null => Box::new(std::iter::empty()),
            Value::Number(count) if count.as_i64().is_some() => {
                Box::new((0..count.as_i64().unwrap_or_default()).map(|index| (owned(index), owned(index))))
            }
            other => return Err(RenderError::Range(format::format_value(other))),
        },
    })
}

fn owned<'a>(value: impl Into<Value>) -> Data<'a> {
    Cow::Owned(value.into())
}
