//! Nodes with many groups on simulated disks, with time, network and disks under control.

#![allow(deprecated, reason = "the types of earlier releases are tested here too")]

mod faults;
mod overload;

use quorate::Position;
use quorate_host::app::{App, Replicated};
use quorate_kit::drivers::Cluster;
use quorate_kit::{Kind, Plan};
use serde::{Deserialize, Serialize};

const MILLI: u64 = 1_000;

/// A number to which clients add.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
struct Sum(u64);

impl App for Sum {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: Position, add: &u64) -> u64 {
        self.0 += add;
        self.0
    }
    fn answer(&self, (): &()) -> u64 {
        self.0
    }
}

type Service = Replicated<Sum>;

fn started(nodes: usize, segment_bytes: u64) -> Cluster<Service> {
    let plan = Plan::of(Kind::Cluster).founders(u8::try_from(nodes).unwrap());
    Cluster::new(plan, segment_bytes, Service::default)
}
