//! A relay between a client and a node, which delays or loses what passes.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Way {
    Request,
    Answer,
}

type Passes = dyn Fn(Way, &str) -> bool + Send + Sync;

/// The address of a relay to a node. `passes` sees each piece as a text, and says whether it passes.
pub(crate) fn relay(node: String, passes: Arc<Passes>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(node) = TcpStream::connect(&node) else { continue };
            for (from, to, way) in [(&client, &node, Way::Request), (&node, &client, Way::Answer)] {
                let [from, to] = [from, to].map(|it| it.try_clone().unwrap());
                let passes = Arc::clone(&passes);
                thread::spawn(move || forward(from, to, way, &*passes));
            }
        }
    });
    address
}

fn forward(mut from: TcpStream, mut to: TcpStream, way: Way, passes: &Passes) -> io::Result<()> {
    let mut bytes = [0; 4_096];
    let mut has_lost = false;
    while let Ok(count @ 1..) = from.read(&mut bytes) {
        if !passes(way, &String::from_utf8_lossy(&bytes[..count])) {
            has_lost = true;
        } else if has_lost {
            break; // A part of a frame may be missing.
        } else {
            to.write_all(&bytes[..count])?;
        }
    }
    to.shutdown(Shutdown::Both)
}
