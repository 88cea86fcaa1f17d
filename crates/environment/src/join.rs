//! Waits for many futures, with little code for each caller.
//!
//! `futures::future::join_all` generates a task queue and a heap for each type of future, which is
//! slow to compile. This one boxes each future, so that all callers share that code.

use futures::FutureExt as _;
use futures::future::BoxFuture;

/// Runs the futures concurrently, and returns their results in order.
pub fn join_all<'a, F>(futures: impl IntoIterator<Item = F>) -> BoxFuture<'a, Vec<F::Output>>
where
    F: Future<Output: Send> + Send + 'a,
{
    let mut boxed = Vec::new();
    for future in futures {
        boxed.push(future.boxed());
    }
    results_of(boxed).boxed()
}

async fn results_of<T: Send>(futures: Vec<BoxFuture<'_, T>>) -> Vec<T> {
    let mut results = Vec::new();
    results.resize_with(futures.len(), || None);
    let mut steps = Vec::with_capacity(futures.len());
    for (future, result) in futures.into_iter().zip(&mut results) {
        steps.push(async move { *result = Some(future.await) }.boxed());
    }
    run(steps).await;
    results.into_iter().flatten().collect()
}

fn run(steps: Vec<BoxFuture<'_, ()>>) -> BoxFuture<'_, Vec<()>> {
    futures::future::join_all(steps).boxed()
}

#[cfg(test)]
mod tests {
    use tokio::time::{Duration, Instant, sleep};

    #[tokio::test(start_paused = true)]
    async fn futures_run_together_and_their_results_keep_their_order() {
        let begun = Instant::now();
        let after = async |seconds| {
            sleep(Duration::from_secs(seconds)).await;
            seconds
        };
        assert_eq!(super::join_all([3, 1, 2].map(after)).await, [3, 1, 2]);
        assert_eq!(begun.elapsed(), Duration::from_secs(3));
    }
}
