//! Changes keys in a file that `quorate init` has written.

use serde_json::Value;
use std::fmt;

/// The tables of a node's configuration file, in their order.
#[derive(Clone, Debug)]
pub struct NodeFile {
    tables: Vec<Table>,
}

/// One table. It has one key on each line.
#[derive(Clone, Debug)]
pub struct Table {
    /// Such as `[node]` or `[[member]]`.
    header: String,
    lines: Vec<String>,
}

impl NodeFile {
    pub fn parse(text: &str) -> Self {
        let mut file = Self { tables: Vec::new() };
        for line in text.lines().filter(|line| !line.is_empty()) {
            match file.tables.last_mut() {
                Some(table) if !line.starts_with('[') => table.lines.push(line.to_owned()),
                _ => drop(file.push(line.to_owned())),
            }
        }
        file
    }

    /// The first table with this name. A file without one gets it.
    pub fn table(&mut self, name: &str) -> &mut Table {
        match self.tables.iter().position(|table| table.has_name(name)) {
            Some(at) => &mut self.tables[at],
            None => self.push(format!("[{name}]")),
        }
    }

    /// The table `[consensus_group]`.
    pub fn settings(&mut self) -> &mut Table {
        self.table("consensus_group")
    }

    /// The tables `[[member]]`.
    pub fn members(&mut self) -> impl Iterator<Item = &mut Table> {
        self.tables.iter_mut().filter(|table| table.has_name("member"))
    }

    /// The table `[[member]]` with this id.
    pub fn member(&mut self, id: u8) -> &mut Table {
        let line = format!("id = {id}");
        self.members().find(|table| table.lines.contains(&line)).expect("the file lists the member")
    }

    /// Appends a table to a list of tables, such as `[[client]]`.
    pub fn append(&mut self, name: &str) -> &mut Table {
        self.push(format!("[[{name}]]"))
    }

    /// Removes all tables with this name.
    pub fn remove(&mut self, name: &str) {
        self.tables.retain(|table| !table.has_name(name));
    }

    fn push(&mut self, header: String) -> &mut Table {
        self.tables.push(Table { header, lines: Vec::new() });
        self.tables.last_mut().expect("the new table")
    }
}

impl Table {
    /// Gives the key a number, a text or a truth value. JSON and TOML write these alike.
    pub fn set(&mut self, key: &str, value: impl Into<Value>) -> &mut Self {
        self.unset(key);
        self.lines.push(format!("{key} = {}", value.into()));
        self
    }

    pub fn unset(&mut self, key: &str) -> &mut Self {
        self.lines.retain(|line| !line.starts_with(&format!("{key} = ")));
        self
    }

    fn has_name(&self, name: &str) -> bool {
        self.header.trim_matches(['[', ']']) == name
    }
}

impl fmt::Display for NodeFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines = self.tables.iter().flat_map(|it| [&it.header].into_iter().chain(&it.lines));
        lines.try_for_each(|line| writeln!(f, "{line}"))
    }
}
