//! Tests of groups of real nodes on loopback, with real disks, as a service uses them.

#![allow(deprecated, reason = "the types of earlier releases are tested here too")]

mod application;
mod asking;
mod changes;
mod clients;
mod council;
mod ending;
mod hybrid;
mod leases;
mod members;
mod service;
mod sizes;
mod without_quorum;
