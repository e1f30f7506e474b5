//! The type checker: resolves names to variables and functions, and rejects type mismatches.

use std::sync::Arc;

use crate::ast::{Bind, Entry, Expr, Loop, LoopKind, Node, dotted_name};
use crate::code::{Code, CodeEntry, CodeLoop, Op, Typed};
use crate::parser::MAX_DEPTH;
use crate::signature::Overload;
use crate::{CompileError, Environment, Key, Size, Type, Value, estimate};

/// Resolves all names and checks all types.
pub(crate) fn check(text: &str, node: &Node, environment: &Environment) -> Result<Typed, CompileError> {
    Checker { text, environment, locals: Vec::new() }.node(node)
}

struct Checker<'a> {
    text: &'a str,
    environment: &'a Environment,
    /// Variables bound by macros, innermost last.
    locals: Vec<Local>,
}

/// A variable bound by a macro: name, type and size bound.
type Local = (String, Type, Size);

type Checked = Result<Typed, CompileError>;

/// Type names that can be used as values.
const TYPE_NAMES: [&str; 13] = [
    "bool",
    "bytes",
    "double",
    "int",
    "list",
    "map",
    "null_type",
    "string",
    "type",
    "uint",
    "optional_type",
    "google.protobuf.Duration",
    "google.protobuf.Timestamp",
];

fn typed(op: Op, ty: Type) -> Checked {
    sized(op, ty, Size::default())
}

fn sized(op: Op, ty: Type, size: Size) -> Checked {
    Ok(Typed { code: Code(Box::new(op)), ty, size })
}

impl Checker<'_> {
    fn error<T>(&self, node: &Node, message: impl Into<String>) -> Result<T, CompileError> {
        Err(CompileError::new(self.text, node.offset, message))
    }

    /// Checks a node and limits the depth of its type. The tree depth limit is not enough, because a bound variable
    /// stands for a whole tree.
    fn node(&mut self, node: &Node) -> Checked {
        let found = self.check_expr(node)?;
        if found.ty.depth() > MAX_DEPTH {
            return self.error(node, format!("expression type is nested more than {MAX_DEPTH} levels deep"));
        }
        Ok(found)
    }

    fn check_expr(&mut self, node: &Node) -> Checked {
        match &node.expr {
            Expr::Literal(value) => sized(Op::Constant(value.clone()), type_of(value), length_of(value)),
            Expr::Name(name) => self.name(node, name),
            Expr::Select { operand, field, optional } => self.select(node, operand, (field, *optional)),
            Expr::Has { operand, field } => self.has(node, operand, field),
            Expr::Call { function, target, args } => self.call(node, function, target.as_deref(), args),
            Expr::And(nodes) => typed(Op::And(self.bool_operands(nodes)?), Type::Bool),
            Expr::Or(nodes) => typed(Op::Or(self.bool_operands(nodes)?), Type::Bool),
            Expr::If(nodes) => self.condition(nodes),
            Expr::List(items) => self.list(items),
            Expr::Map(entries) => self.map(entries),
            Expr::Struct { name, fields } => self.object(node, name, fields),
            Expr::Loop(comprehension) => self.comprehension(node, comprehension),
            Expr::Bind(bind) => self.bind(bind),
            Expr::OptionalMap { bind, flat } => self.optional_map(node, bind, *flat),
        }
    }

    fn name(&self, node: &Node, name: &str) -> Checked {
        if let Some(index) = self.locals.iter().rposition(|(local, ..)| local == name) {
            let (_, ty, size) = &self.locals[index];
            return sized(Op::Local(index), ty.clone(), size.clone());
        }
        match self.global(name) {
            Some(found) => Ok(found),
            None => self.error(node, format!("undeclared reference to '{name}' (in container '')")),
        }
    }

    fn global(&self, name: &str) -> Option<Typed> {
        if let Some((name, field)) = self.environment.variable(name) {
            return sized(Op::Variable(name.clone()), field.of.clone(), field.size.clone()).ok();
        }
        let name = TYPE_NAMES.iter().find(|known| **known == name)?;
        typed(Op::Constant(Value::Type((*name).into())), Type::Type).ok()
    }

    /// Resolves a field selection that is really a variable with dots in its name.
    fn qualified(&self, node: &Node) -> Option<Typed> {
        let name = dotted_name(node)?;
        let first = name.split('.').next().unwrap_or_default();
        let hidden = self.locals.iter().any(|(local, ..)| local == first);
        if hidden { None } else { self.global(&name) }
    }

    fn select(&mut self, node: &Node, operand: &Node, (field, optional): (&Key, bool)) -> Checked {
        if !optional && let Some(found) = self.qualified(node) {
            return Ok(found);
        }
        let operand = self.node(operand)?;
        let (inner, yields_optional) = match &operand.ty {
            Type::Optional(inner) => ((**inner).clone(), true),
            other => (other.clone(), optional),
        };
        let value_type = self.field(node, &inner, field)?;
        let size = field_size(&inner, &operand.size, field);
        let op = Op::Select { operand: operand.code, field: field.clone(), optional };
        sized(op, if yields_optional { Type::optional(value_type) } else { value_type }, size)
    }

    /// Returns the type of `field` in a value of the given type.
    fn field(&self, node: &Node, ty: &Type, field: &Key) -> Result<Type, CompileError> {
        let name = field.as_str().unwrap_or_default();
        match ty {
            Type::Dyn => Ok(Type::Dyn),
            Type::Map(_, value) => Ok((**value).clone()),
            Type::Object(object) => match object.fields.get(name) {
                Some(field) => Ok(field.of.clone()),
                None => self.error(node, format!("undefined field '{name}'")),
            },
            other => self.error(node, format!("type '{other}' does not support field selection")),
        }
    }

    fn has(&mut self, node: &Node, operand: &Node, field: &Key) -> Checked {
        let operand = self.node(operand)?;
        let inner = if let Type::Optional(inner) = &operand.ty { inner } else { &operand.ty };
        self.field(node, inner, field)?;
        typed(Op::Has { operand: operand.code, field: field.clone() }, Type::Bool)
    }

    fn nodes(&mut self, nodes: &[Node]) -> Result<Vec<Typed>, CompileError> {
        nodes.iter().map(|node| self.node(node)).collect()
    }

    fn call(&mut self, node: &Node, function: &str, target: Option<&Node>, args: &[Node]) -> Checked {
        match function {
            "_[_]" | "_[?_]" => return self.index(node, args, function == "_[?_]"),
            "dyn" if target.is_none() && args.len() == 1 => {
                return Ok(Typed { ty: Type::Dyn, ..self.node(&args[0])? });
            }
            _ => {}
        }
        let environment = self.environment;
        if let Some(namespace) = target.and_then(dotted_name) {
            let name = format!("{namespace}.{function}");
            let functions = environment.functions(&name, false);
            if !functions.is_empty() {
                let args = self.nodes(args)?;
                return self.resolve(node, &name, functions, args);
            }
        }
        let functions = environment.functions(function, target.is_some());
        if functions.is_empty() {
            return self.error(node, format!("undeclared reference to '{function}' (in container '')"));
        }
        let mut operands = target.map(|target| self.node(target)).transpose()?.into_iter().collect::<Vec<_>>();
        operands.extend(self.nodes(args)?);
        self.resolve(node, function, functions, operands)
    }

    /// Selects the overloads that may accept these arguments.
    fn resolve(&self, node: &Node, name: &str, functions: &[Arc<Overload>], args: Vec<Typed>) -> Checked {
        let types: Vec<Type> = args.iter().map(|arg| arg.ty.clone()).collect();
        let (mut overloads, mut result): (Vec<Arc<Overload>>, Option<Type>) = (Vec::new(), None);
        for overload in functions {
            if let Some(ty) = overload.result_for(&types) {
                result = Some(result.map_or_else(|| ty.clone(), |previous| previous.join(&ty)));
                overloads.push(overload.clone());
            }
        }
        let Some(result) = result else {
            let types: Vec<String> = types.iter().map(ToString::to_string).collect();
            return self
                .error(node, format!("found no matching overload for '{name}' applied to '({})'", types.join(", ")));
        };
        let cost = estimate::call(name, &args);
        let mut args: Vec<Code> = args.into_iter().map(|arg| arg.code).collect();
        for (index, prepare) in overloads.iter().filter_map(|overload| overload.prepare) {
            if let Some(Op::Constant(value)) = args.get_mut(index).map(|code| code.0.as_mut()) {
                *value = prepare(value).or_else(|reason| self.error(node, reason))?;
            }
        }
        typed(Op::Call { name: name.into(), overloads: overloads.into(), args, cost }, result)
    }

    fn index(&mut self, node: &Node, args: &[Node], optional: bool) -> Checked {
        let [operand, index] = args else { return self.error(node, "index operator takes exactly one argument") };
        let (operand, index) = (self.node(operand)?, self.node(index)?);
        let (inner, yields_optional) = match &operand.ty {
            Type::Optional(inner) => ((**inner).clone(), true),
            other => (other.clone(), optional),
        };
        let number = || [Type::Int, Type::Uint, Type::Double].iter().any(|number| number.is_compatible(&index.ty));
        let value_type = match &inner {
            Type::Dyn => Some(Type::Dyn),
            Type::List(item) if number() => Some((**item).clone()),
            Type::Map(key, value) if key.is_compatible(&index.ty) || number() => Some((**value).clone()),
            Type::Object(_) if Type::String.is_compatible(&index.ty) => Some(Type::Dyn),
            _ => None,
        };
        let Some(value_type) = value_type else {
            return self.error(
                node,
                format!("found no matching overload for '_[_]' applied to '({}, {})'", operand.ty, index.ty),
            );
        };
        let op = Op::Index { operand: operand.code, index: index.code, optional };
        sized(op, if yields_optional { Type::optional(value_type) } else { value_type }, operand.size.item())
    }

    /// Checks operands that must be boolean.
    fn bool_operands(&mut self, nodes: &[Node]) -> Result<Vec<Code>, CompileError> {
        nodes.iter().map(|node| self.bool_operand(node)).collect()
    }

    fn bool_operand(&mut self, node: &Node) -> Result<Code, CompileError> {
        let found = self.node(node)?;
        if !Type::Bool.is_compatible(&found.ty) {
            return self.error(node, format!("expected type 'bool' but found '{}'", found.ty));
        }
        Ok(found.code)
    }

    fn condition(&mut self, [condition, if_true, if_false]: &[Node; 3]) -> Checked {
        let condition = self.bool_operand(condition)?;
        let (if_true, if_false) = (self.node(if_true)?, self.node(if_false)?);
        typed(Op::If([condition, if_true.code, if_false.code]), if_true.ty.join(&if_false.ty))
    }

    fn list(&mut self, items: &[crate::ast::Item]) -> Checked {
        let (mut codes, mut item_type) = (Vec::new(), None);
        for item in items {
            let checked = self.node(&item.node)?;
            let value_type = self.element_type(&item.node, item.optional, checked.ty)?;
            item_type = Some(join_types(item_type, value_type));
            codes.push((item.optional, checked.code));
        }
        let size = Size::with_max_len(u64::try_from(codes.len()).ok());
        sized(Op::List(codes), Type::list(item_type.unwrap_or(Type::Dyn)), size)
    }

    /// Returns the type of an element, unwrapping the optional if it is written as `?value`.
    fn element_type(&self, node: &Node, optional: bool, ty: Type) -> Result<Type, CompileError> {
        match ty {
            Type::Optional(inner) if optional => Ok((*inner).clone()),
            Type::Dyn => Ok(Type::Dyn),
            other if optional => self.error(node, format!("expected an optional value but found '{other}'")),
            other => Ok(other),
        }
    }

    fn map(&mut self, entries: &[Entry]) -> Checked {
        let (mut codes, mut keys, mut values) = (Vec::new(), None, None);
        for entry in entries {
            let (key, value) = (self.node(&entry.key)?, self.node(&entry.value)?);
            if !matches!(key.ty, Type::Dyn | Type::Bool | Type::Int | Type::Uint | Type::String) {
                return self.error(&entry.key, format!("unsupported key type '{}'", key.ty));
            }
            keys = Some(join_types(keys, key.ty));
            values = Some(join_types(values, self.element_type(&entry.value, entry.optional, value.ty)?));
            codes.push(CodeEntry { optional: entry.optional, key: key.code, value: value.code });
        }
        let (key, value) = (keys.unwrap_or(Type::Dyn), values.unwrap_or(Type::Dyn));
        typed(Op::Map(codes), Type::Map(Arc::new(key), Arc::new(value)))
    }

    /// Checks an object literal. Nested object types follow the field path: field `spec` of `Object` has type
    /// `Object.spec`.
    fn object(&mut self, node: &Node, name: &str, fields: &[Entry]) -> Checked {
        if !self.environment.has_object(name) {
            return self.error(node, format!("undeclared reference to '{name}' (in container '')"));
        }
        let mut codes = Vec::new();
        for entry in fields {
            let (key, value) = (self.node(&entry.key)?, self.node(&entry.value)?);
            self.check_nested_object(name, entry, (&key, &value))?;
            self.element_type(&entry.value, entry.optional, value.ty)?;
            codes.push(CodeEntry { optional: entry.optional, key: key.code, value: value.code });
        }
        typed(Op::Map(codes), Type::Opaque(name.into()))
    }

    /// Checks that a nested object is assigned to the field that its type is named after.
    fn check_nested_object(
        &self,
        name: &str,
        entry: &Entry,
        (key, value): (&Typed, &Typed),
    ) -> Result<(), CompileError> {
        let (Op::Constant(Value::String(field)), Some(found)) = (key.code.0.as_ref(), object_name(&value.ty)) else {
            return Ok(());
        };
        let (root, _) = name.split_once('.').unwrap_or((name, ""));
        let same_root = found.strip_prefix(root).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'));
        let expected = format!("{name}.{field}");
        if !same_root || found == expected {
            return Ok(());
        }
        self.error(
            &entry.key,
            format!("expected type of field '{field}' is '{expected}' but provided type is '{found}'"),
        )
    }

    /// Checks `body` with additional local variables in scope.
    fn with_locals<T>(
        &mut self,
        names: impl IntoIterator<Item = Local>,
        body: impl FnOnce(&mut Self) -> Result<T, CompileError>,
    ) -> Result<T, CompileError> {
        let before = self.locals.len();
        self.locals.extend(names);
        let out = body(self);
        self.locals.truncate(before);
        out
    }

    fn bind(&mut self, bind: &Bind) -> Checked {
        let value = self.node(&bind.value)?;
        let body = self.with_locals([(bind.name.clone(), value.ty, value.size)], |checker| checker.node(&bind.body))?;
        sized(Op::Bind { value: value.code, body: body.code }, body.ty, body.size)
    }

    fn optional_map(&mut self, node: &Node, bind: &Bind, flat: bool) -> Checked {
        let value = self.node(&bind.value)?;
        let inner = match value.ty {
            Type::Optional(inner) => (*inner).clone(),
            Type::Dyn => Type::Dyn,
            other => return self.error(node, format!("expected an optional value but found '{other}'")),
        };
        let body = self.with_locals([(bind.name.clone(), inner, value.size)], |checker| checker.node(&bind.body))?;
        if flat && !matches!(body.ty, Type::Optional(_) | Type::Dyn) {
            return self.error(&bind.body, format!("expected an optional value but found '{}'", body.ty));
        }
        let ty = if flat { body.ty } else { Type::optional(body.ty) };
        typed(Op::OptionalMap { operand: value.code, body: body.code, flat }, ty)
    }

    fn comprehension(&mut self, node: &Node, comprehension: &Loop) -> Checked {
        let range = self.node(&comprehension.range)?;
        let (first, second) = match &range.ty {
            Type::Dyn => (Type::Dyn, Type::Dyn),
            Type::List(item) => (Type::Int, (**item).clone()),
            Type::Map(key, value) => ((**key).clone(), (**value).clone()),
            Type::Object(_) => (Type::String, Type::Dyn),
            other => return self.error(
                node,
                format!(
                    "expression of type '{other}' cannot be range of a comprehension (must be list, map, or dynamic)"
                ),
            ),
        };
        let (is_list, item_size) = (matches!(range.ty, Type::List(_)), range.size.item());
        let names: Vec<Local> = match comprehension.names.as_slice() {
            [name] if is_list => vec![(name.clone(), second.clone(), item_size)],
            [name] => vec![(name.clone(), first.clone(), Size::default())],
            pair => {
                let bindings = [(first.clone(), Size::default()), (second.clone(), item_size)];
                pair.iter().cloned().zip(bindings).map(|(name, (ty, size))| (name, ty, size)).collect()
            }
        };
        let count = names.len();
        let (filter, result) = self.with_locals(names.clone(), |checker| {
            let filter = comprehension.filter.as_ref().map(|node| checker.bool_operand(node)).transpose()?;
            Ok((filter, comprehension.result.as_ref().map(|node| checker.node(node)).transpose()?))
        })?;
        let transformed = result.as_ref().map(|result| result.ty.clone());
        let item = names.into_iter().next().map_or(Type::Dyn, |(_, ty, _)| ty);
        let value_type = match comprehension.kind {
            LoopKind::All | LoopKind::Exists | LoopKind::ExistsOne => Type::Bool,
            LoopKind::List => Type::list(transformed.unwrap_or(item)),
            LoopKind::Map => Type::Map(Arc::new(first), Arc::new(transformed.unwrap_or(second))),
            LoopKind::Entries => transformed.unwrap_or(Type::Dyn),
            LoopKind::Sort => Type::list(item),
        };
        let result = result.map(|typed| typed.code);
        let code = CodeLoop {
            kind: comprehension.kind,
            range: range.code,
            two_variables: count == 2,
            filter,
            result,
            size: range.size.most,
        };
        sized(Op::Loop(code), value_type, Size::with_max_len(range.size.most))
    }
}

fn join_types(previous: Option<Type>, next: Type) -> Type {
    match previous {
        Some(previous) => previous.join(&next),
        None => next,
    }
}

/// Returns the size bound of a field, given the type and size bound of its parent.
fn field_size(ty: &Type, size: &Size, field: &Key) -> Size {
    let Type::Object(object) = ty else { return size.item() };
    let field = field.as_str().and_then(|name| object.fields.get(name));
    field.map(|field| field.size.clone()).unwrap_or_default()
}

fn length_of(value: &Value) -> Size {
    Size::with_max_len(value.as_str().and_then(|text| u64::try_from(text.len()).ok()))
}

/// Returns the object type name of a value, or of its elements if it is a list.
fn object_name(ty: &Type) -> Option<&str> {
    match ty {
        Type::Opaque(name) => Some(name),
        Type::List(item) => object_name(item),
        _ => None,
    }
}

fn type_of(value: &Value) -> Type {
    match value {
        Value::Null => Type::Null,
        Value::Bool(_) => Type::Bool,
        Value::Int(_) => Type::Int,
        Value::Uint(_) => Type::Uint,
        Value::Double(_) => Type::Double,
        Value::String(_) => Type::String,
        Value::Bytes(_) => Type::Bytes,
        _ => Type::Dyn,
    }
}
