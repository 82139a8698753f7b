//! Lines for the operator. They go to the subscriber of `tracing` that the program has installed. If it has none, they
//! go to standard error.

use quorate::id::{NodeId, Term};
use std::fmt;
use std::io::{self, Write as _};
use tracing::dispatcher::get_default;
use tracing::subscriber::NoSubscriber;

/// How much a line matters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum Level {
    /// It is normal, and rare.
    Info,
    /// An operator should look at it.
    Warn,
    /// It is why a node ends.
    Error,
}

/// A line for the log.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Line {
    /// How much it matters.
    pub level: Level,
    /// What it says.
    pub text: String,
    /// The node that says it.
    pub node: Option<NodeId>,
    /// The term of which it speaks.
    pub term: Option<Term>,
    /// The reason, under the name that it has in the counters.
    pub reason: Option<&'static str>,
}

impl Line {
    /// A line that says this.
    #[must_use]
    pub fn new(level: Level, text: impl Into<String>) -> Self {
        Self { level, text: text.into(), node: None, term: None, reason: None }
    }

    /// The same line, said by this node. Its text begins with the node.
    #[must_use]
    pub fn by(self, node: NodeId) -> Self {
        Self { text: format!("node {node}: {}", self.text), node: Some(node), ..self }
    }

    /// The same line about this term.
    #[must_use]
    pub fn in_term(self, term: Term) -> Self {
        Self { term: Some(term), ..self }
    }

    /// The same line with this reason.
    #[must_use]
    pub fn because(self, reason: &'static str) -> Self {
        Self { reason: Some(reason), ..self }
    }

    /// Logs the line. If standard error is closed or its disk is full, the line is lost, and the program goes on.
    pub fn log(&self) {
        let Self { level, text, reason, .. } = self;
        if get_default(|subscriber| subscriber.is::<NoSubscriber>()) {
            let _ = writeln!(io::stderr().lock(), "quorate: {text}");
            return;
        }
        let (node, term) = (self.node.map(NodeId::number), self.term.map(Term::number));
        match level {
            Level::Info => tracing::info!(target: "quorate", node, term, reason, "{text}"),
            Level::Warn => tracing::warn!(target: "quorate", node, term, reason, "{text}"),
            Level::Error => tracing::error!(target: "quorate", node, term, reason, "{text}"),
        }
    }
}

/// Logs a line that an operator should look at.
pub fn tell(line: fmt::Arguments<'_>) {
    Line::new(Level::Warn, line.to_string()).log();
}

/// Takes the log lines of a member.
pub type Logger = Box<dyn FnMut(&str) + Send>;

/// A logger that passes the lines of a member to the log of the program. `name` stands before each.
#[must_use]
pub fn logger(name: String) -> Logger {
    Box::new(move |line| council_line(&name, line).log())
}

/// A line of a council's member, with its level.
pub(crate) fn council_line(name: &str, line: &str) -> Line {
    // All other lines are about something that an operator should look at.
    let is_normal =
        line.starts_with("view ") || line.ends_with("the primary has led for its full turn");
    Line::new(if is_normal { Level::Info } else { Level::Warn }, format!("{name}: {line}"))
}
