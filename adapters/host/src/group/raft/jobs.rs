//! Work on the state that runs beside the event loop.

use super::driver::Core;
use crate::group::Stopped;
use crate::observer::Observed;
use crate::service::Service;
use quorate::time::Now;
use std::any::Any;

/// The result of a job.
pub(crate) type Finished = Box<dyn Any + Send>;
/// It may block. A node that ends waits for it.
pub(crate) type Job = Box<dyn FnOnce() -> Finished + Send>;

pub(crate) fn job<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Job {
    Box::new(move || Box::new(work()))
}

/// A machine that has such work.
pub(crate) trait Working<S: Service>: Core<S> + 'static {
    /// The next job to begin. Ask after each turn, until there is none.
    fn next_job(&mut self) -> Option<Job>;

    /// Takes the result of a job.
    fn finish(&mut self, now: Now, result: Finished, out: &mut Observed<'_>)
    -> Result<(), Stopped>;

    /// The node ends. The machine may have last jobs, whose results it does not get.
    fn close(&mut self) {}
}
