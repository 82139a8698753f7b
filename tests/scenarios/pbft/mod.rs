//! PBFT alone, without payloads and keys.

mod alone;
mod counting;
mod execution;
mod groups;
mod primary;
mod restarts;
mod support;
mod views;
