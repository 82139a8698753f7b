//! Requests to the HTTP port of a node.

use quorate_kit::processes::Group;
use quorate_kit::{PATIENCE, await_some, free_addresses};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

/// Starts a node again with an HTTP port and these further options, and returns the address of the port.
pub(crate) fn with_http(group: &mut Group, node: u8, options: &str) -> SocketAddr {
    let http = free_addresses(1)[0];
    group.restart_with(node, &format!("--http {http} {options}"));
    http
}

#[derive(PartialEq, Debug)]
pub(crate) struct Answer {
    pub(crate) code: u16,
    /// The headers and the body.
    pub(crate) text: String,
}

/// `None` if the port is closed, or does not answer in plain HTTP.
pub(crate) fn get(http: SocketAddr, path: &str) -> Option<Answer> {
    request(http, &format!("GET {path}"), "")
}

pub(crate) fn request(http: SocketAddr, line: &str, body: &str) -> Option<Answer> {
    let mut stream = TcpStream::connect(http).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let head = format!("Host: h\r\nConnection: close\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{line} HTTP/1.1\r\n{head}\r\n\r\n{body}").as_bytes()).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (code, text) = answer.strip_prefix("HTTP/1.1 ")?.split_at(3);
    Some(Answer { code: code.parse().ok()?, text: text.to_owned() })
}

/// Waits until `/readyz` has this code and this text.
#[track_caller]
pub(crate) fn await_ready(http: SocketAddr, code: u16, text: &str) {
    await_some(&format!("{code} with `{text}`"), || {
        get(http, "/readyz").filter(|it| it.code == code && it.text.contains(text))
    });
}
