//! The part of `quorate-host` that needs no operating system: the shipped log, snapshots, data folder and frames.
//!
//! The files are those of `quorate-host`. Only what stands here in place of its `RealDisk`, `checksum`, `config`, `Service` and
//! `store` is written again, without files, sockets and TLS. The test compares the runs of both builds.

#[path = "../../../host/src/legacy/app.rs"]
pub mod app;
pub mod disk;
pub mod service;
#[path = "../../../host/src/sorted/mod.rs"]
pub mod sorted;
pub mod storage;
#[path = "../../../host/src/text.rs"]
pub mod text;
pub mod wire;

/// What a node knows of its group when it starts.
pub mod config {
    use std::path::PathBuf;

    #[derive(Clone, Debug)]
    pub struct Config {
        pub node: NodeConfig,
        pub members: Vec<Member>,
        pub group: GroupConfig,
    }

    #[derive(Clone, Debug)]
    pub struct NodeConfig {
        pub id: u64,
        pub listen: String,
        pub advertise: Option<String>,
        pub data: PathBuf,
    }

    #[derive(Clone, Debug)]
    pub struct Member {
        pub id: u64,
        pub address: String,
    }

    #[derive(Clone, Debug)]
    pub struct GroupConfig {
        pub id: u64,
        pub replication_factor: Option<u32>,
        pub heartbeat_timeout_ms: Option<u64>,
        pub evict_after_ms: Option<u64>,
    }
}
