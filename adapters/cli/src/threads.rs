//! Starts threads and tasks. The compiler builds the code that starts one for each type of closure or future, so these
//! functions pass trait objects. At the limit of threads, the caller does the work itself.

use std::pin::Pin;
use std::sync::Mutex;
use std::sync::mpsc::channel;
use std::{io, thread};
use tokio::runtime::{Builder, Runtime};

/// The work of a thread, as a trait object.
pub(crate) fn boxed<'a>(work: impl FnOnce() + Send + 'a) -> Box<dyn FnOnce() + Send + 'a> {
    Box::new(work)
}

/// The work of a task, as a trait object.
pub(crate) fn task(
    work: impl Future<Output = ()> + Send + 'static,
) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    Box::pin(work)
}

/// Does `work` for the numbers below `count`, each on its own thread. The results are in that order. A thread that panics
/// has none.
pub(crate) fn at_once<T: Send>(count: usize, work: impl Fn(usize) -> T + Sync) -> Vec<Option<T>> {
    let mut results = Vec::new();
    results.resize_with(count, || None);
    let results = Mutex::new(results);
    run(count, &|number| {
        let result = work(number);
        if let Ok(mut results) = results.lock() {
            results[number] = Some(result);
        }
    });
    results.into_inner().unwrap_or_default()
}

/// Does `work` for each item on its own thread, and returns the results once they are enough or all are there. So a node that is
/// silent does not delay a result that the others settle.
pub(crate) fn until_enough<I: Clone + Send + 'static, T: Send + 'static>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> Option<T> + Clone + Send + 'static,
    are_enough: impl Fn(&[T]) -> bool,
) -> Vec<T> {
    let (sender, arriving) = channel();
    for item in items {
        let (sender, work) = (sender.clone(), work.clone());
        let work = move || drop(sender.send(work(item)));
        if thread::Builder::new().spawn(boxed(work.clone())).is_err() {
            work();
        }
    }
    drop(sender);
    let mut results = Vec::new();
    while !are_enough(&results)
        && let Ok(result) = arriving.recv()
    {
        results.extend(result);
    }
    results
}

fn run(count: usize, work: &(dyn Fn(usize) + Sync)) {
    thread::scope(|scope| {
        let start = |at| thread::Builder::new().spawn_scoped(scope, boxed(move || work(at)));
        let all: Vec<_> =
            (0..count).filter_map(|at| start(at).map_err(|_| work(at)).ok()).collect();
        // Joined here, because the scope would pass a panic on.
        all.into_iter().for_each(|thread| drop(thread.join()));
    });
}

/// Builds a runtime for a node. Tokio panics if it gets no thread, so this first tries whether there is room for a few.
pub(crate) fn runtime(builder: &mut Builder) -> io::Result<Runtime> {
    fn room_for(count: usize) -> io::Result<()> {
        let Some(rest) = count.checked_sub(1) else { return Ok(()) };
        thread::Builder::new().spawn(move || room_for(rest))?.join().unwrap_or(Ok(()))
    }
    room_for(4).and_then(|()| builder.build())
}
