//! The parser: builds the syntax tree from tokens.

use std::collections::BTreeMap;

use crate::functions::Function;
use crate::lex::{self, Piece, Token, TokenKind};
use crate::tree::{Assignment, Base, Branch, BranchKind, Node, Pipeline, Term};
use crate::{ParseError, SyntaxError, Template};

/// The maximum nesting depth of blocks and parentheses.
const MAX_DEPTH: usize = 100;

pub(crate) fn template(text: &str) -> Result<Template, ParseError> {
    let mut parser = Parser {
        pieces: lex::pieces(text)?.into_iter(),
        defined: BTreeMap::new(),
        variables: vec!["$".to_owned()],
        called: Vec::new(),
        loop_depth: 0,
        depth: 0,
        line: 1,
    };
    let (main, end) = parser.nodes().map_err(|problem| ParseError { line: parser.line, problem })?;
    let unknown = parser.called.iter().find(|(_, name)| !parser.defined.contains_key(name));
    match (end, unknown) {
        (End::Eof, None) => Ok(Template { main, defined: parser.defined }),
        (End::Eof, Some((line, name))) => Err(ParseError { line: *line, problem: SyntaxError::Template(name.clone()) }),
        (End::Block, _) => {
            Err(ParseError { line: parser.line, problem: SyntaxError::Unexpected("{{end}}".to_owned()) })
        }
        (End::Else(_), _) => {
            Err(ParseError { line: parser.line, problem: SyntaxError::Unexpected("{{else}}".to_owned()) })
        }
    }
}

struct Parser<'a> {
    pieces: std::vec::IntoIter<Piece<'a>>,
    defined: BTreeMap<String, Vec<Node>>,
    /// The variables in scope.
    variables: Vec<String>,
    /// Referenced templates, with the line of each reference.
    called: Vec<(usize, String)>,
    loop_depth: usize,
    depth: usize,
    line: usize,
}

/// The token that ended a list of nodes.
enum End {
    Eof,
    /// `{{end}}`
    Block,
    /// `{{else}}`, with the tokens that follow the keyword.
    Else(Vec<Token>),
}

impl Parser<'_> {
    fn nodes(&mut self) -> Result<(Vec<Node>, End), SyntaxError> {
        let mut nodes = Vec::new();
        while let Some(piece) = self.pieces.next() {
            let (line, tokens) = match piece {
                Piece::Text(text) => {
                    nodes.push(Node::Text(text.to_owned()));
                    continue;
                }
                Piece::Action(line, tokens) => (line, tokens),
            };
            self.line = line;
            let keyword = match tokens.first().map(|token| &token.word) {
                Some(TokenKind::Name(name)) => name.clone(),
                _ => String::new(),
            };
            match keyword.as_str() {
                "end" => return self.expect_no_arguments(&tokens).map(|()| (nodes, End::Block)),
                "else" => return Ok((nodes, End::Else(tokens[1..].to_vec()))),
                "define" => self.define(&tokens[1..])?,
                keyword => nodes.push(self.node(keyword, &tokens)?),
            }
        }
        Ok((nodes, End::Eof))
    }

    fn expect_no_arguments(&self, tokens: &[Token]) -> Result<(), SyntaxError> {
        tokens.get(1).map_or(Ok(()), |token| Err(unexpected(token)))
    }

    fn node(&mut self, keyword: &str, tokens: &[Token]) -> Result<Node, SyntaxError> {
        match keyword {
            "if" => self.branch(BranchKind::If, &tokens[1..]),
            "with" => self.branch(BranchKind::With, &tokens[1..]),
            "range" => self.branch(BranchKind::Range, &tokens[1..]),
            "break" | "continue" if self.loop_depth == 0 => Err(SyntaxError::Unexpected(format!("{{{{{keyword}}}}}"))),
            "break" => self.expect_no_arguments(tokens).map(|()| Node::Break),
            "continue" => self.expect_no_arguments(tokens).map(|()| Node::Continue),
            "template" => self.call(&tokens[1..]),
            "block" => {
                let called = self.call(&tokens[1..])?;
                if let Node::Template(name, _) = &called {
                    let name = name.clone();
                    let body = self.body()?;
                    self.defined.entry(name).or_insert(body);
                }
                Ok(called)
            }
            _ => self.pipeline(tokens, None).map(Node::Action),
        }
    }

    /// Runs `read` one nesting level deeper, or fails at the depth limit.
    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T, SyntaxError>) -> Result<T, SyntaxError> {
        if self.depth == MAX_DEPTH {
            return Err(SyntaxError::Depth);
        }
        self.depth += 1;
        let read = read(self);
        self.depth -= 1;
        read
    }

    /// Parses the body of a named template, which cannot see outer variables.
    fn body(&mut self) -> Result<Vec<Node>, SyntaxError> {
        let outer = std::mem::replace(&mut self.variables, vec!["$".to_owned()]);
        let loop_depth = std::mem::take(&mut self.loop_depth);
        let (nodes, end) = self.nested(Self::nodes)?;
        (self.variables, self.loop_depth) = (outer, loop_depth);
        expect_end(&end).map(|()| nodes)
    }

    fn define(&mut self, tokens: &[Token]) -> Result<(), SyntaxError> {
        let name = template_name(tokens)?;
        tokens.get(1).map_or(Ok(()), |token| Err(unexpected(token)))?;
        let body = self.body()?;
        self.defined.insert(name, body);
        Ok(())
    }

    fn call(&mut self, tokens: &[Token]) -> Result<Node, SyntaxError> {
        let name = template_name(tokens)?;
        self.called.push((self.line, name.clone()));
        let argument = if tokens.len() > 1 { Some(self.pipeline(&tokens[1..], None)?) } else { None };
        Ok(Node::Template(name, argument))
    }

    /// Parses `if`, `with` or `range` up to its `end`.
    fn branch(&mut self, kind: BranchKind, tokens: &[Token]) -> Result<Node, SyntaxError> {
        if tokens.is_empty() {
            return Err(SyntaxError::Missing("value"));
        }
        let scope_start = self.variables.len();
        let pipeline = self.pipeline(tokens, Some(kind))?;
        self.loop_depth += usize::from(kind == BranchKind::Range);
        let (then, end) = self.nested(Self::nodes)?;
        self.loop_depth -= usize::from(kind == BranchKind::Range);
        let otherwise = match end {
            End::Else(tokens) if tokens.is_empty() => {
                let (nodes, end) = self.nested(Self::nodes)?;
                expect_end(&end).map(|()| nodes)?
            }
            // `{{else if …}}` shares the outer `{{end}}`.
            End::Else(tokens) => vec![self.nested(|parser| parser.else_branch(kind, &tokens))?],
            end => expect_end(&end).map(|()| Vec::new())?,
        };
        self.variables.truncate(scope_start);
        Ok(Node::Branch(Branch { kind, pipeline, then, otherwise }))
    }

    fn else_branch(&mut self, kind: BranchKind, tokens: &[Token]) -> Result<Node, SyntaxError> {
        match (kind, &tokens[0].word) {
            (BranchKind::If, TokenKind::Name(name)) if name == "if" => self.branch(kind, &tokens[1..]),
            (BranchKind::With, TokenKind::Name(name)) if name == "with" => self.branch(kind, &tokens[1..]),
            _ => Err(unexpected(&tokens[0])),
        }
    }

    /// Parses a pipeline. `branch` is the block that it opens, if any, which determines the declarations allowed.
    fn pipeline(&mut self, tokens: &[Token], branch: Option<BranchKind>) -> Result<Pipeline, SyntaxError> {
        let (assignment, rest) = assignment(tokens, branch)?;
        let mut commands = Vec::new();
        let mut rest = rest;
        loop {
            let (command, after) = self.command(rest)?;
            commands.push(command);
            match after.split_first() {
                None => break,
                Some((Token { word: TokenKind::Punctuation("|"), .. }, after)) => rest = after,
                Some((token, _)) => return Err(unexpected(token)),
            }
        }
        if let Some(assignment) = &assignment {
            match assignment.names.iter().find(|name| !assignment.is_declaration && !self.variables.contains(name)) {
                Some(unknown) => return Err(SyntaxError::Variable(unknown.clone())),
                None if assignment.is_declaration => self.variables.extend(assignment.names.iter().cloned()),
                None => {}
            }
        }
        Ok(Pipeline { assignment, commands })
    }

    /// Parses a function or value with its arguments, and returns the remaining tokens.
    fn command<'t>(&mut self, tokens: &'t [Token]) -> Result<(Vec<Term>, &'t [Token]), SyntaxError> {
        let mut terms: Vec<Term> = Vec::new();
        let mut rest = tokens;
        while let Some((token, after)) = rest.split_first() {
            match &token.word {
                TokenKind::Punctuation("|" | ")") => break,
                TokenKind::Field(name) if token.is_joined => match terms.last_mut() {
                    Some(Term { base: Base::Dot | Base::Nil | Base::Literal(_) | Base::Function(_), fields })
                        if fields.is_empty() =>
                    {
                        return Err(unexpected(token));
                    }
                    Some(term) => term.fields.push(name.clone()),
                    None => return Err(unexpected(token)),
                },
                _ => {
                    let (term, after) = self.term(token, after)?;
                    terms.push(term);
                    rest = after;
                    continue;
                }
            }
            rest = after;
        }
        match terms.as_slice() {
            [] => Err(SyntaxError::Missing("value")),
            [Term { base: Base::Nil, .. }] => Err(SyntaxError::Unexpected("nil: nil is not a command".to_owned())),
            _ => Ok((terms, rest)),
        }
    }

    fn term<'t>(&mut self, token: &Token, rest: &'t [Token]) -> Result<(Term, &'t [Token]), SyntaxError> {
        let plain = |base| Ok((Term { base, fields: Vec::new() }, rest));
        match &token.word {
            TokenKind::Dot => plain(Base::Dot),
            TokenKind::Field(name) => Ok((Term { base: Base::Dot, fields: vec![name.clone()] }, rest)),
            TokenKind::Literal(value) => plain(Base::Literal(value.clone())),
            TokenKind::Variable(name) if self.variables.contains(name) => plain(Base::Variable(name.clone())),
            TokenKind::Variable(name) => Err(SyntaxError::Variable(name.clone())),
            TokenKind::Name(name) => match name.as_str() {
                "true" | "false" => plain(Base::Literal((name == "true").into())),
                "nil" => plain(Base::Nil),
                name => plain(Base::Function(
                    Function::from_name(name).ok_or_else(|| SyntaxError::Function(name.to_owned()))?,
                )),
            },
            TokenKind::Punctuation("(") => {
                let end = closing_paren(rest).ok_or(SyntaxError::Open("parenthesis"))?;
                let inner = self.nested(|parser| parser.pipeline(&rest[..end], None))?;
                let is_plain = inner.assignment.is_none();
                let term = Term { base: Base::Pipeline(inner), fields: Vec::new() };
                if is_plain { Ok((term, &rest[end + 1..])) } else { Err(unexpected(token)) }
            }
            TokenKind::Punctuation(_) => Err(unexpected(token)),
        }
    }
}

/// Splits the leading variable declaration or assignment from the rest of the pipeline.
fn assignment(tokens: &[Token], branch: Option<BranchKind>) -> Result<(Option<Assignment>, &[Token]), SyntaxError> {
    let words: Vec<&TokenKind> = tokens.iter().take(4).map(|token| &token.word).collect();
    let (names, sign) = match words.as_slice() {
        [TokenKind::Variable(first), TokenKind::Punctuation(sign @ (":=" | "=")), ..] => (vec![first.clone()], *sign),
        [
            TokenKind::Variable(first),
            TokenKind::Punctuation(","),
            TokenKind::Variable(second),
            TokenKind::Punctuation(sign @ (":=" | "=")),
        ] => (vec![first.clone(), second.clone()], *sign),
        _ => return Ok((None, tokens)),
    };
    let is_new = sign == ":=";
    if branch == Some(BranchKind::Range) && !is_new || names.len() > 1 && branch != Some(BranchKind::Range) {
        return Err(SyntaxError::Unexpected(format!("{sign:?}")));
    }
    let rest = &tokens[names.len() * 2..];
    Ok((Some(Assignment { names, is_declaration: is_new }), rest))
}

/// Returns the index of the token that closes the currently open parenthesis.
fn closing_paren(tokens: &[Token]) -> Option<usize> {
    let mut depth = 0;
    tokens.iter().position(|token| {
        match token.word {
            TokenKind::Punctuation("(") => depth += 1,
            TokenKind::Punctuation(")") => depth -= 1,
            _ => {}
        }
        depth < 0
    })
}

fn expect_end(end: &End) -> Result<(), SyntaxError> {
    match end {
        End::Block => Ok(()),
        End::Eof => Err(SyntaxError::Open("block")),
        End::Else(_) => Err(SyntaxError::Unexpected("{{else}}".to_owned())),
    }
}

fn template_name(tokens: &[Token]) -> Result<String, SyntaxError> {
    match tokens.first().map(|token| &token.word) {
        Some(TokenKind::Literal(serde_json::Value::String(name))) => Ok(name.clone()),
        Some(_) => Err(unexpected(&tokens[0])),
        None => Err(SyntaxError::Missing("template name")),
    }
}

fn unexpected(token: &Token) -> SyntaxError {
    SyntaxError::Unexpected(match &token.word {
        TokenKind::Name(name) | TokenKind::Variable(name) => name.clone(),
        TokenKind::Field(name) => format!(".{name}"),
        TokenKind::Dot => ".".to_owned(),
        TokenKind::Literal(value) => value.to_string(),
        TokenKind::Punctuation(sign) => format!("{sign:?}"),
    })
}
