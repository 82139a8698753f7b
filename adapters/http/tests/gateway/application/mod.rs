//! What the author of an `Application` or a `Database` meets after the first release. No member lies, and no disk fails.
//!
//! Each node is a process: this test program, started again. Every state type costs compile time, so all releases of the shop are one
//! type, and `release()` chooses its serde shape and its logic. The tests are in this crate because they use both runtimes and HTTP.

#![expect(clippy::disallowed_types, reason = "a `HashMap` is one of the mistakes")]

mod divergence;
mod encodings;
mod operating;
mod panics;
mod releases;
mod shapes;
mod shop;
mod versions;

use quorate_kit::sockets::{Nodes, Running, clerk, operator, with_clerk};
use quorate_kit::{Kind, PATIENCE, Plan, await_some};
use quorate_tokio::application::{Former, Hosted};
use quorate_tokio::database::{Commit, Error, Note};
use quorate_tokio::quorate_host::clock::Clock;
use quorate_tokio::quorate_host::storage::backup::{self, Survivor};
use quorate_tokio::{
    Application, Builder, Change, Class, Database, Failure, Group, GroupId, GroupSetup, Guarantee,
    Node, NodeId, OnDisk, Position, Stopped,
};
use releases::*;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use shop::*;
use std::collections::{BTreeMap, HashMap};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use std::{env, fs, process, thread};
use {Command::*, Kind::*};
