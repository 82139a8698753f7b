//! Lets requests that wait at the same time share one look at the nodes. So a crowd of them costs as much as one.

use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::task::JoinError;
use tokio::time::Instant;

/// The result of the last look, and when it ended. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Shared<T>(Arc<Mutex<Option<(Instant, T)>>>);

impl<T> Default for Shared<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T: Clone> Shared<T> {
    /// The result of the look that is under way, or else of this one.
    pub(crate) async fn get(&self, look: impl Future<Output = T>) -> T {
        self.not_older(Duration::ZERO, look).await
    }

    /// As [`get`](Self::get), but a look that has begun goes on if its future is dropped.
    pub(crate) async fn get_detached(
        self,
        look: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, JoinError>
    where
        T: Send + 'static,
    {
        let (arrived, mut last) = (Instant::now(), self.0.lock_owned().await);
        if let Some((_, result)) = last.as_ref().filter(|it| it.0 > arrived) {
            return Ok(result.clone());
        }
        let look = async move {
            let result = look.await;
            last.insert((Instant::now(), result)).1.clone()
        };
        tokio::spawn(look).await
    }

    /// As [`get`](Self::get), but also the result of a look that has ended less than `age` ago.
    pub(crate) async fn not_older(&self, age: Duration, look: impl Future<Output = T>) -> T {
        let arrived = Instant::now();
        let mut last = self.0.lock().await;
        match &*last {
            Some((ended, result)) if *ended + age > arrived => result.clone(),
            _ => {
                let result = look.await;
                *last = Some((Instant::now(), result.clone()));
                result
            }
        }
    }
}
