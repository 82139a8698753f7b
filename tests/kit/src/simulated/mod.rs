//! Whole servers on a network, disks and a clock that the test controls, byte by byte.
//!
//! A [`World`] runs the nodes of a [`Plan`](crate::Plan) on the thread of the test. Time passes only when the test says so. Node N
//! listens on port 7000 + N, and a hybrid node also on 7100 + N.

mod clients;
mod cluster;
mod computer;
mod configs;
pub mod hybrid_cluster;
mod joining;
mod life;
mod links;
mod node;
pub mod peers;
mod pipe;
pub mod programs;
mod wires;
mod world;

pub use clients::{Clients, Task};
pub use computer::{Computer, State, Watched, short_log};
pub use configs::{
    ANN, BOB, CLIENTS, FOLDER, Listed, OPERATOR, Parts, SHARED, address, config_listing, config_of,
    group_listing, group_of, holder, port,
};
pub use links::Links;
pub use node::Node;
pub use pipe::End;
pub use programs::Launch;
pub use wires::{Line, Wires};
pub use world::{CURRENT, Elsewhere, World};

use quorate::id::GroupId;

/// The only group of a node, or the first one of a cluster.
pub const GROUP: GroupId = GroupId::new(1);
