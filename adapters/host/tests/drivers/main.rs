//! Tests of nodes below the `Server`: their drivers, packets and disks, without sockets. They are one program, because the compiler
//! builds the drivers again in each.

mod anyway;
mod application;
mod book;
mod clocks;
mod cluster;
mod council;
mod figures;
mod first_start;
mod leases;
mod recording;
mod rules;
mod shared_log;
mod store;
mod waiting;
