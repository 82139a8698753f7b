//! Leases, data, health and metrics of a group over HTTP, for clients in any language.
//!
//! This crate belongs to the server, the third of Quorate's three tiers. It does not reach the members of `quorate` or `quorate-member`.
//!
//! ```text
//! curl -X PUT localhost:8001/v1/leases/db -d '{"holder": "ann", "duration_ms": 10000}'
//! ```
//!
//! `quorate serve --http HOST:PORT` answers such requests beside a node. This crate does so in a program of your own:
//!
//! ```no_run
//! use quorate_http::{Gateway, serve};
//! use quorate_tokio::GroupId;
//! use std::time::Duration;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let nodes = ["127.0.0.1:7001".to_owned()]; // Nodes of `quorate serve`.
//! let gateway = Gateway::new(&nodes, GroupId::new(1), Duration::from_secs(10))?;
//! serve(tokio::net::TcpListener::bind("127.0.0.1:8001").await?, gateway.routes(), 1_024).await;
//! # Ok(())
//! # }
//! ```
//!
//! [`Gateway`] is a client of the group, so it runs in the process of a node or anywhere else.
//! [`Gateway::routes`] gives its routes to a service that has an HTTP server, and [`serve`] runs a server.
//! [`serve_until`] runs one that answers the requests under way before it ends.
//! [`member_routes`] has the health and the metrics of a member of a Byzantine group, whose other requests must be signed.
//!
//! | request | answer |
//! |---|---|
//! | `GET /` | a page that shows the group |
//! | `GET /openapi.json` | the description of all requests under `/v1` |
//! | `GET /livez`, `/readyz` | whether the node runs; whether it can store and its group takes writes |
//! | `GET /status` | what each node says about itself |
//! | `GET /metrics` | the figures of the node, for Prometheus |
//!
//! A gateway to group 0 serves a cluster: `/v1/groups` lists its groups, and `/v1/groups/7/leases` is `/v1/leases` of group 7.

mod acquire;
mod answer;
mod call;
mod census;
mod changes;
mod cluster;
mod council;
mod counters;
mod data;
mod events;
mod exposition;
mod gateway;
mod health;
mod leases;
mod metrics;
mod names;
mod node;
mod peer;
mod room;
mod server;
mod shared;
mod time;
mod waiting;

/// What [`serve`] takes.
#[doc(no_inline)]
pub use axum::Router;
pub use council::member_routes;
pub use gateway::Gateway;
pub use quorate_tokio::Failure;
pub use server::{serve, serve_securely, serve_until};
