//! The allocator of the program on Linux, and the return of free memory to the system.

use std::time::Duration;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Memory that is returned costs page faults when it is needed again, so a busy node should not return it often.
const INTERVAL: Duration = Duration::from_secs(10);

/// Never ends. By itself the allocator returns memory only while the program frees more, so an idle node would keep that of its last burst.
pub(crate) async fn give_back() {
    loop {
        tokio::time::sleep(INTERVAL).await;
        mimalloc::collect(true);
    }
}
