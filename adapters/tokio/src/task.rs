//! The compiler builds tokio's code for a task for each type of future, and for each kind of runtime. Tasks that live long are
//! therefore trait objects.

use std::pin::Pin;

/// The work of a task, as a trait object.
pub(crate) fn boxed(
    work: impl Future<Output = ()> + Send + 'static,
) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    Box::pin(work)
}
