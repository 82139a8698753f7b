//! A gateway beside one of the kit's nodes, and requests to it.

use quorate::lease::Table;
use quorate_host::config::settings::Settings;
use quorate_host::service::data::Beside;
use quorate_host::service::lease::table;
use quorate_http::{Gateway, serve};
use quorate_kit::sockets::{Nodes, OnTokio};
use quorate_kit::{Kind, PATIENCE, Plan};
use quorate_tokio::Builder;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

/// A status code and a body.
type Answer = (u16, String);

pub(crate) struct Served {
    pub(crate) nodes: Nodes,
    /// The address of the gateway.
    pub(crate) http: String,
}

pub(crate) fn alone() -> Plan {
    Plan::of(Kind::Raft).founders(1)
}

/// Starts node 1 with this table and with data. It takes no changes without a quorum.
pub(crate) fn start_node(plan: Plan, table: Table) -> Nodes {
    let mut nodes = Nodes::new(plan);
    let builder = Builder::raft(nodes.raft_config(1), Settings::default(), Beside::new(table));
    nodes.adopt(1, OnTokio::run(builder).unwrap());
    nodes
}

impl Served {
    pub(crate) async fn start() -> Self {
        Self::beside(start_node(alone(), table())).await
    }

    /// The gateway knows only node 1.
    pub(crate) async fn beside(nodes: Nodes) -> Self {
        let addresses = [nodes.address(1)];
        Self::through(nodes, &addresses, PATIENCE).await
    }

    /// The gateway asks at these addresses, and has this timeout.
    pub(crate) async fn through(nodes: Nodes, addresses: &[String], within: Duration) -> Self {
        let gateway = Gateway::new(addresses, nodes.group(), within).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let http = listener.local_addr().unwrap().to_string();
        tokio::spawn(serve(listener, gateway.routes(), 100));
        Self { nodes, http }
    }

    /// Sends a request with these headers, and reads the answer to its end.
    pub(crate) async fn ask(&self, request: &str, headers: &str, body: &str) -> Answer {
        let answer = self.exchange(request, headers, body).await;
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
    }

    /// The same, and returns the answer with its head.
    pub(crate) async fn exchange(&self, request: &str, headers: &str, body: &str) -> String {
        rest_of(self.send(request, headers, body).await).await
    }

    /// Sends a request, and returns its connection.
    pub(crate) async fn send(&self, request: &str, headers: &str, body: &str) -> TcpStream {
        let mut stream = TcpStream::connect(&self.http).await.unwrap();
        let text = format!(
            "{request} HTTP/1.1\r\nHost: {}\r\nConnection: close\r\nContent-Length: {}\r\n{headers}\r\n{body}",
            self.http,
            body.len()
        );
        stream.write_all(text.as_bytes()).await.unwrap();
        stream
    }

    pub(crate) async fn get(&self, path: &str) -> Answer {
        self.ask(&format!("GET {path}"), "", "").await
    }
}

/// Reads until the server closes the connection.
pub(crate) async fn rest_of(mut stream: TcpStream) -> String {
    let mut answer = String::new();
    timeout(PATIENCE, stream.read_to_string(&mut answer)).await.unwrap().unwrap();
    answer
}
