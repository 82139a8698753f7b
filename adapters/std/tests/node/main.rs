//! Tests of real nodes on threads, with real sockets and disks. One program, because most of its code is compiled for each. Tests
//! that count the threads or the open files of their process need a process of their own.

#![allow(deprecated, reason = "the types of earlier releases are tested here too")]

mod alone;
mod catching_up;
mod client;
mod clients;
mod council;
mod crowds;
mod database;
mod databases;
mod groups;
mod handle;
mod handle_changes;
mod hybrid;
mod identity;
mod long_state;
mod members;
mod service;
mod without_quorum;
