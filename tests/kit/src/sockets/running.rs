//! One running node, whatever runs it.

use crate::PATIENCE;
use quorate_host::group::Stopped;
use quorate_host::server::Builder;
use quorate_host::service::Service;
use quorate_host::start::StartError;
use std::any::Any;
use std::pin::Pin;
use std::sync::mpsc;

/// Each method returns when the node's ports and its data folder are free.
pub trait Running: Any + Send + Sync {
    fn stop(self: Box<Self>) -> Result<(), Stopped>;

    /// Waits until the node ends by itself.
    fn wait(self: Box<Self>) -> Result<(), Stopped>;

    fn kill(self: Box<Self>) -> Result<(), Stopped> {
        self.stop()
    }
}

macro_rules! runs_on_threads {
    ($($node:ty),*) => {$(
        #[allow(deprecated, reason = "the types of earlier releases are tested too")]
        impl Running for $node {
            fn stop(self: Box<Self>) -> Result<(), Stopped> {
                self.stopper().stop();
                (*self).wait()
            }

            fn wait(self: Box<Self>) -> Result<(), Stopped> {
                (*self).wait()
            }
        }
    )*};
}

runs_on_threads!(
    quorate_std::Node,
    quorate_std::council::Node,
    quorate_std::groups::Node,
    quorate_std::hybrid::Node
);

/// A node on a tokio runtime of its own.
pub struct OnTokio<S: Service> {
    pub(super) node: quorate_tokio::Node<S>,
    runtime: OwnRuntime,
}

impl<S: Service> OnTokio<S> {
    pub fn run(builder: Builder<S>) -> Result<Self, StartError> {
        Self::start(quorate_tokio::Node::run(builder))
    }

    /// Runs a future that starts a node.
    pub fn start(
        starting: impl Future<Output = Result<quorate_tokio::Node<S>, StartError>> + Send + 'static,
    ) -> Result<Self, StartError> {
        let runtime = OwnRuntime::new();
        let node = runtime.finish(starting)?;
        Ok(Self { node, runtime })
    }
}

impl<S: Service> Running for OnTokio<S> {
    fn stop(self: Box<Self>) -> Result<(), Stopped> {
        self.runtime.finish(self.node.shutdown())
    }

    fn wait(self: Box<Self>) -> Result<(), Stopped> {
        let node = self.node;
        self.runtime.finish(async move { node.ended().await })
    }

    fn kill(self: Box<Self>) -> Result<(), Stopped> {
        self.runtime.finish(self.node.kill())
    }
}

/// A runtime that an async test can wait for and drop. Tokio's own methods panic there.
struct OwnRuntime(Option<tokio::runtime::Runtime>);

impl OwnRuntime {
    fn new() -> Self {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        Self(Some(builder.worker_threads(1).enable_all().build().unwrap()))
    }

    fn finish<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> T {
        let (done, outcome) = mpsc::channel();
        self.spawn(Box::pin(async move { drop(done.send(work.await)) }));
        outcome.recv_timeout(PATIENCE).expect("the node starts or ends")
    }

    /// The task is boxed, so that tokio's code for tasks is compiled once.
    fn spawn(&self, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        self.0.as_ref().expect("only `drop` takes it").spawn(task);
    }
}

impl Drop for OwnRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
