//! The settings of a socket that leads to a member.

use socket2::{SockRef, TcpKeepalive};
use std::time::Duration;

/// How long bytes sent to a member may stay unacknowledged by its machine before the connection is replaced.
pub const SILENCE: Duration = Duration::from_secs(5);

/// Makes the operating system close a connection once bytes sent on it were not acknowledged for [`SILENCE`]
/// (the TCP user timeout). Otherwise TCP retransmits ever less often while the network is down, and the
/// connection stays silent for minutes after the network is back. Two followers send each other nothing, so TCP
/// itself asks whether the other end is there (keepalive). Only Linux has the user timeout.
pub fn break_when_cut<'a, S>(stream: &'a S)
where
    SockRef<'a>: From<&'a S>,
{
    let stream = SockRef::from(stream);
    let asks = TcpKeepalive::new().with_time(SILENCE);
    #[cfg(any(target_os = "linux", target_os = "android", target_os = "macos"))]
    let asks = asks.with_interval(Duration::from_secs(1));
    // These fail only for sockets that are not TCP, which have no such settings.
    let _ = stream.set_tcp_keepalive(&asks);
    #[cfg(any(target_os = "linux", target_os = "android"))]
    let _ = stream.set_tcp_user_timeout(Some(SILENCE));
}
