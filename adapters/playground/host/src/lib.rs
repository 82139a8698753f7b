//! The part of `quorate-host` that needs no operating system: the shipped log, snapshots, data folder and frames.
//!
//! The files are those of `quorate-host`. Only what stands here in place of its `real_disk`, `config`, `protocol` and
//! `store` is written again, without files, sockets and TLS. The test compares the runs of both builds.

#[path = "../../../host/src/app.rs"]
pub mod app;
#[path = "../../../host/src/codec.rs"]
pub mod codec;
#[path = "../../../host/src/disk.rs"]
pub mod disk;
#[path = "../../../host/src/folder.rs"]
pub mod folder;
#[path = "../../../host/src/frame.rs"]
pub mod frame;
#[path = "../../../host/src/log/mod.rs"]
pub mod log;
#[path = "../../../host/src/passing.rs"]
pub mod passing;
mod real_disk;
#[path = "../../../host/src/snapshot.rs"]
pub mod snapshot;
pub mod store;
#[path = "../../../host/src/text.rs"]
pub mod text;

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

/// What a state machine answers.
pub mod protocol {
    use quorate::StateMachine;

    pub trait Service: StateMachine {
        type Query;
        type Answer;
        const KIND: &'static str = "unnamed";
        fn answer(&self, query: &Self::Query) -> Self::Answer;
        fn duplicate(&self) -> Option<Self>
        where
            Self: Sized,
        {
            None
        }
    }
}
