//! Uses the crate as a program would, with real files and sockets, and with the mistakes that people make.

mod backups;
mod calls;
#[path = "../../examples/support/certificates.rs"]
mod certificates;
mod changes;
mod failures;
mod formats;
mod hybrid;
mod limits;
#[path = "../../examples/support/ports.rs"]
mod ports;
mod sockets;
mod starts;
mod tls;
mod transports;
mod world;
