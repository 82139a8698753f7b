//! `quorate found`: the act that lets founders with `explicit_founding` begin.

use crate::output::show;
use crate::verdict::{Failure, Verdict};
use quorate_host::config::{ServerConfig, settings::Settings};
use quorate_host::tls::Identity;
use quorate_std::ask::Asker;
use std::path::Path;
use std::time::Duration;

/// What `init` and `check` say about founders without the key.
pub(crate) const RISK: &str = "a founder with an empty data folder begins by itself, so founders that have lost their disks can found a second \
                               group that grants the same leases";

pub(crate) fn run(file: &Path, identity: Option<Identity>, timeout: Duration) -> Verdict {
    let config = ServerConfig::load(file).map_err(|error| Failure::Usage(error.to_string()))?;
    let identity = identity.or_else(|| Settings::load(file).ok()?.identity);
    Asker::new(identity).found(&config, timeout)?;
    show("all founders have begun")
}
