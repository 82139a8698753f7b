//! Tests of groups of real nodes on loopback, with real disks, as a service uses them.

#![allow(deprecated, reason = "the types of earlier releases are tested here too")]

mod application;
mod asking;
mod changes;
mod council;
mod ending;
mod group;
mod hybrid;
mod leases;
mod members;
mod service;
mod shop;
mod sizes;
mod tally;
mod without_quorum;

#[path = "../../../host/tests/ports/mod.rs"]
mod ports;
