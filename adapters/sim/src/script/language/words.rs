//! Splits the arguments of a command into words, numbers and sets of nodes.

use super::{MOST_NODES, Node};
use quorate_host::text::typed;
use std::collections::VecDeque;

/// The arguments of a command as they are meant: with the characters of a keyboard, in small letters, and without spaces
/// around `=`.
pub(super) fn meant(arguments: &str) -> String {
    let typed: String = arguments.chars().filter_map(typed).collect();
    typed.to_ascii_lowercase().split('=').map(str::trim).collect::<Vec<_>>().join("=")
}

/// The arguments of a line: those with a name (`name=value`), and the others.
pub(super) struct Words {
    named: Vec<(String, String)>,
    pub(super) words: VecDeque<String>,
}

impl Words {
    /// Splits a line into words. A space inside parentheses does not end a word.
    pub(super) fn of(rest: &str) -> Result<Self, String> {
        let mut words = Self { named: Vec::new(), words: VecDeque::new() };
        let mut is_inside = false;
        let mut word = String::new();
        for c in rest.chars().chain([' ']) {
            match c {
                '(' if is_inside => return Err("a parenthesis is opened inside another".to_owned()),
                ')' if !is_inside => {
                    return Err("a parenthesis is closed but was not opened".to_owned());
                }
                '(' => is_inside = true,
                ')' => is_inside = false,
                '#' if !is_inside && word.is_empty() => break,
                _ => {}
            }
            if !c.is_whitespace() || is_inside {
                word.push(c);
                continue;
            }
            let word = std::mem::take(&mut word);
            match word.split_once('=') {
                Some((name, value)) => words.named.push((name.to_owned(), value.to_owned())),
                None if word.is_empty() => {}
                None => words.words.push_back(word),
            }
        }
        if is_inside { Err("a parenthesis is not closed".to_owned()) } else { Ok(words) }
    }

    pub(super) fn next(&mut self) -> Option<String> {
        self.words.pop_front()
    }

    pub(super) fn value(&mut self, name: &str) -> Result<Option<String>, String> {
        let Some(place) = self.named.iter().position(|(other, _)| other == name) else {
            return Ok(None);
        };
        let (_, value) = self.named.remove(place);
        if self.named.iter().any(|(other, _)| other == name) {
            return Err(format!("`{name}` is given twice"));
        }
        Ok(Some(value))
    }

    pub(super) fn set(&mut self, name: &str) -> Result<Option<Vec<Node>>, String> {
        self.value(name)?.map(|value| set(&value)).transpose()
    }

    pub(super) fn truth(&mut self, name: &str) -> Result<Option<bool>, String> {
        self.value(name)?.map(|value| truth(name, &value)).transpose()
    }

    pub(super) fn number(&mut self, name: &str, most: u64) -> Result<Option<u64>, String> {
        self.next().map(|word| number(name, &word, most)).transpose()
    }

    /// Checks that no argument is left.
    pub(super) fn end(self) -> Result<(), String> {
        if let Some((name, value)) = self.named.first() {
            return Err(format!("there is no argument `{name}={value}` here"));
        }
        match self.words.front() {
            None => Ok(()),
            Some(word) => Err(format!("`{word}` is one word too many")),
        }
    }
}

pub(super) fn number(name: &str, text: &str, most: u64) -> Result<u64, String> {
    let number = text.parse::<u64>().ok().filter(|number| *number <= most);
    number.ok_or_else(|| format!("{name} is a number up to {most}, not `{text}`"))
}

fn truth(name: &str, text: &str) -> Result<bool, String> {
    text.parse().map_err(|_| format!("{name} is true or false, not `{text}`"))
}

pub(super) fn node(text: &str) -> Result<Node, String> {
    let node = text.parse::<Node>().ok().filter(|node| (1..=MOST_NODES).contains(node));
    node.ok_or_else(|| format!("`{text}` is not a node; nodes are 1 to {MOST_NODES}"))
}

/// Parses a set of nodes, separated by commas or spaces, with or without parentheses.
pub(super) fn set(text: &str) -> Result<Vec<Node>, String> {
    let inside = text.strip_prefix('(').and_then(|text| text.strip_suffix(')')).unwrap_or(text);
    let words = inside.split(|c: char| c == ',' || c.is_whitespace());
    let mut nodes = Vec::new();
    for word in words.filter(|word| !word.is_empty()) {
        let node = node(word)?;
        if !nodes.contains(&node) {
            nodes.push(node);
        }
    }
    Ok(nodes)
}
