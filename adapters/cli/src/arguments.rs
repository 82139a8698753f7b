//! The options and the values that commands take.

mod client;
mod data;
#[cfg(feature = "demos")]
mod demo;
mod lease;
mod node;
#[cfg(feature = "demos")]
mod torture;
mod values;

pub(crate) use client::{ClientRole, Group, LeaseGroup};
pub(crate) use data::{Data, DataOptions};
#[cfg(feature = "demos")]
pub(crate) use demo::Demo;
pub(crate) use lease::{Job, Lease};
pub(crate) use node::{
    CopyOption, Floor, Recovery, RulesOption, Runtime, RuntimeOption, Signatures,
};
#[cfg(feature = "demos")]
pub(crate) use torture::{Kind, Torture};
pub(crate) use values::{address, duration, file_name, identity, name, number};

use values::{count, drift, short_text, size};
