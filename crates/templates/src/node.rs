//! The tree of a template. Aliases and references share their nodes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use crate::{Error, Place, Result};

pub(crate) type Members = BTreeMap<String, Node>;

#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) at: Place,
    pub(crate) kind: Rc<Kind>,
}

pub(crate) enum Kind {
    /// Also a missing member, and `AWS::NoValue`.
    Null,
    /// A scalar without quotes. It keeps its spelling, but may mean a number or a boolean.
    Plain(String),
    Text(String),
    /// A text with `${`, whose variables are not expanded yet.
    Unexpanded(String),
    List(Vec<Node>),
    Map(Members),
}

impl Node {
    pub(crate) fn new(at: Place, kind: Kind) -> Self {
        Self {
            at,
            kind: Rc::new(kind),
        }
    }

    /// Another value at the same place.
    pub(crate) fn with(&self, kind: Kind) -> Self {
        Self::new(self.at.clone(), kind)
    }

    pub(crate) fn with_text(&self, text: impl Into<String>) -> Self {
        self.with(Kind::Text(text.into()))
    }

    pub(crate) fn error(&self, text: impl Into<String>) -> Error {
        self.at.error(text)
    }

    pub(crate) fn file(&self) -> &Path {
        Path::new(&*self.at.file)
    }

    /// A path that is relative to this node's file.
    pub(crate) fn beside(&self, name: &str) -> PathBuf {
        self.file().with_file_name(name.trim_start_matches("./"))
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(*self.kind, Kind::Null)
    }

    pub(crate) fn present(self) -> Option<Self> {
        (!self.is_null()).then_some(self)
    }

    pub(crate) fn as_str(&self) -> Option<&str> {
        match &*self.kind {
            Kind::Plain(text) | Kind::Text(text) | Kind::Unexpanded(text) => Some(text),
            _ => None,
        }
    }

    /// A member or an element, as it is written. A missing one is null.
    pub(crate) fn get(&self, name: &str) -> Self {
        let found = match &*self.kind {
            Kind::Map(members) => members.get(name),
            Kind::List(elements) => name.parse().ok().and_then(|it: usize| elements.get(it)),
            _ => None,
        };
        found.cloned().unwrap_or_else(|| self.with(Kind::Null))
    }

    /// The members of a map that may be missing.
    pub(crate) fn members(&self) -> Result<impl Iterator<Item = (&String, &Self)>> {
        let members = match &*self.kind {
            Kind::Map(members) => Some(members),
            Kind::Null => None,
            _ => return Err(self.error("expected names with values")),
        };
        Ok(members.into_iter().flatten())
    }

    /// The elements of a list. Any other value counts as a list of one.
    pub(crate) fn one_or_more(&self) -> &[Self] {
        match &*self.kind {
            Kind::List(elements) => elements,
            Kind::Null => &[],
            _ => std::slice::from_ref(self),
        }
    }

    /// The name and the argument, if this calls a function of CloudFormation.
    pub(crate) fn as_call(&self) -> Option<(&str, &Self)> {
        let mut members = self.members().ok()?;
        let (name, argument) = members.next()?;
        let is_function = name == "Ref" || name.starts_with("Fn::");
        (is_function && members.next().is_none()).then_some((name, argument))
    }
}
