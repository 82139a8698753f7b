//! Tests of what a node and a member of a council do with a real or a recorded disk, without sockets. One program, because most
//! of its code is compiled for each.

mod anyway;
mod application;
mod book;
mod clocks;
mod council;
mod figures;
mod first_start;
mod long_states;
mod recording;
mod rules;
mod sharing;
mod store;
mod waiting;
