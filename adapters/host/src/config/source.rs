//! The text from which a [`Config`] was read.
//!
//! A `Config` has no room for `[tls]` and the other [`Settings`], and a program may start a node with it alone. So the process
//! remembers the last text that it has read for each data folder, and the start of a node looks there.

use super::settings::Settings;
use super::{Config, Error, File, NodeConfig, Wrong, divergence_in, identity_in, parse_file};
use quorate::group::degraded;
use quorate::time::Span;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// The newest text is the last.
static READ: Mutex<Vec<(NodeConfig, Source)>> = Mutex::new(Vec::new());

/// A file, for what only a node that starts reads of it: clients use it too, and lack the node's certificate.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    name: String,
    text: String,
    folder: PathBuf,
}

impl Source {
    pub(crate) fn new(name: &str, text: &str, folder: &Path) -> Self {
        Self { name: name.to_owned(), text: text.to_owned(), folder: folder.to_owned() }
    }

    /// Stands for a configuration that no file has given.
    pub(super) fn none() -> Self {
        Self::new("", "", Path::new(""))
    }

    pub(super) fn remember(self, node: &NodeConfig) {
        let mut read = READ.lock().unwrap_or_else(PoisonError::into_inner);
        read.retain(|it| it.0.data != node.data);
        read.push((node.clone(), self));
    }

    /// The file of a node. The program may have changed the data folder or the address since it read the file, but not both.
    pub(crate) fn of(Config { node, .. }: &Config) -> Option<Self> {
        let read = READ.lock().unwrap_or_else(PoisonError::into_inner);
        let by_address =
            || read.iter().rfind(|it| (it.0.id, &it.0.listen) == (node.id, &node.listen));
        read.iter().find(|it| it.0.data == node.data).or_else(by_address).map(|it| it.1.clone())
    }

    pub(crate) fn tables(&self) -> Option<File> {
        parse_file(&self.text).ok()
    }

    pub(crate) fn needs_all_founders(&self) -> bool {
        self.tables().is_some_and(|it| it.node.get_ref().needs_all_founders)
    }

    pub(crate) fn has_explicit_founding(&self) -> bool {
        self.tables().is_some_and(|it| it.node.get_ref().explicit_founding)
    }

    /// These settings, and the file's `[tls]`, way of founding, `max_command_bytes`, `max_divergence_duration_ms` and `read_lease_drift_ppm`
    /// where they have the default.
    pub(crate) fn complete(&self, mut settings: Settings) -> Result<Settings, Error> {
        let Self { name, text, folder } = self;
        if text.is_empty() {
            return Ok(settings);
        }
        let located = |wrong: Wrong| wrong.located(name, text);
        settings.needs_all_founders |= self.needs_all_founders();
        settings.explicit_founding |= self.has_explicit_founding();
        if settings.identity.is_none() {
            settings.identity = identity_in(text, folder).map_err(located)?;
        }
        if settings.read_lease_drift_ppm.is_none() {
            settings.read_lease_drift_ppm = super::read_lease_in(text).map_err(located)?;
        }
        if settings.max_command_bytes.is_none() {
            settings.max_command_bytes = super::command_bytes_in(text).map_err(located)?;
        }
        if let Some(millis) = divergence_in(text).map_err(located)?
            && settings.degraded.longest == degraded::Config::default().longest
        {
            settings.degraded.longest = Span::millis(millis);
        }
        Ok(settings)
    }
}
