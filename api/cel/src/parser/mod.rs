//! A recursive descent parser, with one function per precedence level.

mod macros;

use crate::ast::{Entry, Expr, Item, Node};
use crate::lexer::{LocatedToken, Token, tokens};
use crate::{CompileError, Key, Value};

/// Maximum length of an expression, in characters.
pub const MAX_TEXT: usize = 100_000;

/// Maximum nesting depth of an expression. Parentheses, arguments and chained operators all count.
pub const MAX_DEPTH: usize = 128;

/// Reserved words, which cannot be variable names.
pub const RESERVED: [&str; 19] = [
    "as",
    "break",
    "const",
    "continue",
    "else",
    "for",
    "function",
    "if",
    "import",
    "in",
    "let",
    "loop",
    "package",
    "namespace",
    "return",
    "var",
    "void",
    "while",
    "null",
];

const RELATIONS: [&str; 6] = ["<", "<=", ">", ">=", "==", "!="];

/// Parses source text into a syntax tree.
pub(crate) fn parse(text: &str) -> Result<Node, CompileError> {
    if text.chars().count() > MAX_TEXT {
        return Err(CompileError::new(text, 0, format!("expression has more than {MAX_TEXT} characters")));
    }
    let mut parser = Parser { text, tokens: tokens(text)?, next: 0, level: 0 };
    let node = parser.expression()?;
    match parser.peek() {
        Token::End => Ok(node),
        other => Err(parser.unexpected(&other.clone())),
    }
}

struct Parser<'a> {
    text: &'a str,
    tokens: Vec<LocatedToken>,
    next: usize,
    level: usize,
}

type Parsed = Result<Node, CompileError>;

impl Parser<'_> {
    fn peek(&self) -> &Token {
        &self.tokens[self.next].token
    }

    fn at(&self) -> usize {
        self.tokens[self.next].at
    }

    /// Consumes the next token. Never advances past the end token.
    fn take(&mut self) -> Token {
        let token = self.peek().clone();
        self.next = (self.next + 1).min(self.tokens.len() - 1);
        token
    }

    fn is(&self, symbol: &str) -> bool {
        matches!(self.peek(), Token::Symbol(found) if *found == symbol)
    }

    /// Consumes `symbol` if it is the next token.
    fn eat(&mut self, symbol: &str) -> bool {
        let found = self.is(symbol);
        if found {
            self.take();
        }
        found
    }

    fn expect(&mut self, symbol: &str) -> Result<(), CompileError> {
        if self.eat(symbol) {
            return Ok(());
        }
        let found = self.peek().clone();
        Err(self.error(self.at(), format!("Syntax error: expecting '{symbol}', found {}", describe(&found))))
    }

    fn error(&self, at: usize, message: impl Into<String>) -> CompileError {
        CompileError::new(self.text, at, message)
    }

    fn unexpected(&self, token: &Token) -> CompileError {
        self.error(self.at(), format!("Syntax error: unexpected {}", describe(token)))
    }

    /// Creates a node, or fails if the tree would be too deep.
    fn node(&self, at: usize, expr: Expr) -> Parsed {
        let depth = 1 + Node::children(&expr).iter().map(|child| child.depth).max().unwrap_or(0);
        if depth > MAX_DEPTH {
            return Err(self.too_deep(at));
        }
        Ok(Node { offset: at, depth, expr })
    }

    fn too_deep(&self, at: usize) -> CompileError {
        self.error(at, format!("expression is nested more than {MAX_DEPTH} levels deep"))
    }

    fn call(&self, at: usize, function: &str, args: Vec<Node>) -> Parsed {
        self.node(at, Expr::Call { function: function.to_owned(), target: None, args })
    }

    fn expression(&mut self) -> Parsed {
        self.level += 1;
        if self.level > MAX_DEPTH {
            return Err(self.too_deep(self.at()));
        }
        let condition = self.or()?;
        let at = self.at();
        let node = if self.eat("?") {
            let if_true = self.or()?;
            self.expect(":")?;
            let if_false = self.expression()?;
            self.node(at, Expr::If(Box::new([condition, if_true, if_false])))
        } else {
            Ok(condition)
        };
        self.level -= 1;
        node
    }

    fn or(&mut self) -> Parsed {
        let at = self.at();
        let mut nodes = vec![self.and()?];
        while self.eat("||") {
            nodes.push(self.and()?);
        }
        self.single_or_many(at, nodes, Expr::Or)
    }

    fn and(&mut self) -> Parsed {
        let at = self.at();
        let mut nodes = vec![self.relation()?];
        while self.eat("&&") {
            nodes.push(self.relation()?);
        }
        self.single_or_many(at, nodes, Expr::And)
    }

    fn single_or_many(&self, at: usize, mut nodes: Vec<Node>, combine: fn(Vec<Node>) -> Expr) -> Parsed {
        match nodes.pop() {
            Some(node) if nodes.is_empty() => Ok(node),
            last => {
                nodes.extend(last);
                self.node(at, combine(nodes))
            }
        }
    }

    fn relation(&mut self) -> Parsed {
        let mut left = self.sum()?;
        loop {
            let at = self.at();
            let operator = match self.peek() {
                Token::Symbol(symbol) if RELATIONS.contains(symbol) => format!("_{symbol}_"),
                Token::Name(word) if word == "in" => "@in".to_owned(),
                _ => return Ok(left),
            };
            self.take();
            let right = self.sum()?;
            left = self.call(at, &operator, vec![left, right])?;
        }
    }

    fn sum(&mut self) -> Parsed {
        self.chain(&["+", "-"], Self::product)
    }

    fn product(&mut self) -> Parsed {
        self.chain(&["*", "/", "%"], Self::unary)
    }

    fn chain(&mut self, operators: &[&str], operand: fn(&mut Self) -> Parsed) -> Parsed {
        let mut left = operand(self)?;
        while let Some(operator) = operators.iter().find(|operator| self.is(operator)) {
            let at = self.at();
            self.take();
            let right = operand(self)?;
            left = self.call(at, &format!("_{operator}_"), vec![left, right])?;
        }
        Ok(left)
    }

    fn unary(&mut self) -> Parsed {
        let at = self.at();
        let mut count = 0_usize;
        let symbol = if self.is("!") { "!" } else { "-" };
        while self.eat(symbol) {
            count += 1;
        }
        if symbol == "-" && count % 2 == 1 && matches!(self.peek(), Token::Int(_) | Token::Double(_)) {
            return self.negative(at);
        }
        let operand = self.member()?;
        if count.is_multiple_of(2) {
            return Ok(operand);
        }
        self.call(at, if symbol == "!" { "!_" } else { "-_" }, vec![operand])
    }

    /// Parses the sign as part of the literal, because the smallest integer has no positive counterpart.
    fn negative(&mut self, at: usize) -> Parsed {
        let value = match self.take() {
            Token::Int(digits) => self.integer(at, &format!("-{digits}"))?,
            Token::Double(number) => Value::Double(-number),
            other => return Err(self.unexpected(&other)),
        };
        let node = self.node(at, Expr::Literal(value))?;
        self.members(node)
    }

    fn integer(&self, at: usize, text: &str) -> Result<Value, CompileError> {
        let number = match text.split_once("0x") {
            Some((sign, digits)) => i64::from_str_radix(&format!("{sign}{digits}"), 16),
            None => text.parse(),
        };
        number.map(Value::Int).map_err(|_| self.error(at, format!("invalid int literal {text}")))
    }

    fn member(&mut self) -> Parsed {
        let node = self.primary()?;
        self.members(node)
    }

    fn members(&mut self, mut node: Node) -> Parsed {
        loop {
            let at = self.at();
            if self.eat(".") {
                node = self.dot(at, node)?;
            } else if self.eat("[") {
                node = self.index(at, node)?;
            } else {
                return Ok(node);
            }
        }
    }

    fn index(&mut self, at: usize, operand: Node) -> Parsed {
        let function = if self.eat("?") { "_[?_]" } else { "_[_]" };
        let index = self.expression()?;
        self.expect("]")?;
        self.call(at, function, vec![operand, index])
    }

    /// Parses the field or method call after a dot.
    fn dot(&mut self, at: usize, operand: Node) -> Parsed {
        let optional = self.eat("?");
        let (name, quoted) = match self.take() {
            Token::Name(name) if name != "in" => (name, false),
            Token::Quoted(name) => (name, true),
            other => {
                return Err(self.error(at, format!("Syntax error: expecting a field name, found {}", describe(&other))));
            }
        };
        if optional || quoted || !self.eat("(") {
            return self
                .node(at, Expr::Select { operand: Box::new(operand), field: Key::String(name.into()), optional });
        }
        let args = self.list(")", Self::expression)?;
        macros::expand(self, at, Some(operand), name, args)
    }

    /// Parses comma-separated items up to the closing symbol. A trailing comma is allowed.
    fn list<T>(
        &mut self,
        close: &str,
        parse_item: fn(&mut Self) -> Result<T, CompileError>,
    ) -> Result<Vec<T>, CompileError> {
        let mut nodes = Vec::new();
        while !self.eat(close) {
            nodes.push(parse_item(self)?);
            if !self.eat(",") {
                self.expect(close)?;
                break;
            }
        }
        Ok(nodes)
    }

    fn primary(&mut self) -> Parsed {
        let at = self.at();
        let value = match self.take() {
            Token::Int(digits) => self.integer(at, &digits)?,
            Token::Uint(number) => Value::Uint(number),
            Token::Double(number) => Value::Double(number),
            Token::String(text) => Value::text(text),
            Token::Bytes(bytes) => Value::Bytes(bytes.into()),
            Token::Symbol("(") => {
                let node = self.expression()?;
                self.expect(")")?;
                return Ok(node);
            }
            Token::Symbol("[") => {
                let items = self.list("]", Self::item)?;
                return self.node(at, Expr::List(items));
            }
            Token::Symbol("{") => {
                let entries = self.list("}", Self::entry)?;
                return self.node(at, Expr::Map(entries));
            }
            Token::Symbol(".") => match self.take() {
                Token::Name(name) => return self.name(at, name),
                other => return Err(self.unexpected(&other)),
            },
            Token::Name(name) => return self.name(at, name),
            other => return Err(self.error(at, format!("Syntax error: unexpected {}", describe(&other)))),
        };
        self.node(at, Expr::Literal(value))
    }

    /// Parses a constant, variable, function call or object literal that starts with `name`.
    fn name(&mut self, at: usize, name: String) -> Parsed {
        match name.as_str() {
            "true" => return self.node(at, Expr::Literal(Value::Bool(true))),
            "false" => return self.node(at, Expr::Literal(Value::Bool(false))),
            "null" => return self.node(at, Expr::Literal(Value::Null)),
            _ => {}
        }
        if RESERVED.contains(&name.as_str()) {
            return Err(self.error(at, format!("reserved identifier: {name}")));
        }
        if let Some(qualified) = self.object_name(&name) {
            let fields = self.list("}", Self::object_field)?;
            return self.node(at, Expr::Struct { name: qualified, fields });
        }
        if self.eat("(") {
            let args = self.list(")", Self::expression)?;
            return macros::expand(self, at, None, name, args);
        }
        self.node(at, Expr::Name(name))
    }

    /// If `name` starts an object literal such as `Object.spec{…}`, consumes the opening brace and returns the full
    /// type name.
    fn object_name(&mut self, name: &str) -> Option<String> {
        let mut qualified = name.to_owned();
        let mut next = self.next;
        while let [LocatedToken { token: Token::Symbol("."), .. }, LocatedToken { token: Token::Name(part), .. }, ..] =
            &self.tokens[next..]
        {
            qualified.push('.');
            qualified.push_str(part);
            next += 2;
        }
        if self.tokens[next].token != Token::Symbol("{") {
            return None;
        }
        self.next = next + 1;
        Some(qualified)
    }

    fn item(&mut self) -> Result<Item, CompileError> {
        Ok(Item { optional: self.eat("?"), node: self.expression()? })
    }

    fn entry(&mut self) -> Result<Entry, CompileError> {
        let optional = self.eat("?");
        let key = self.expression()?;
        self.expect(":")?;
        Ok(Entry { optional, key, value: self.expression()? })
    }

    fn object_field(&mut self) -> Result<Entry, CompileError> {
        let optional = self.eat("?");
        let at = self.at();
        let name = match self.take() {
            Token::Name(name) | Token::Quoted(name) => name,
            other => {
                return Err(self.error(at, format!("Syntax error: expecting a field name, found {}", describe(&other))));
            }
        };
        let key = self.node(at, Expr::Literal(Value::text(name)))?;
        self.expect(":")?;
        Ok(Entry { optional, key, value: self.expression()? })
    }
}

fn describe(token: &Token) -> String {
    match token {
        Token::Name(name) | Token::Quoted(name) | Token::Int(name) => format!("'{name}'"),
        Token::Uint(number) => format!("'{number}u'"),
        Token::Double(number) => format!("'{number}'"),
        Token::String(_) => "a string".to_owned(),
        Token::Bytes(_) => "bytes".to_owned(),
        Token::Symbol(symbol) => format!("'{symbol}'"),
        Token::End => "the end of the expression".to_owned(),
    }
}
