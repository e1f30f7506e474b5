//! Batches queued requests.

use tokio::sync::mpsc;
use tokio::task::yield_now;

/// Waits for one request and returns it with all others that are queued, up to `max`. Returns `None` once the channel
/// is closed.
///
/// Yields once before collecting, so that runnable tasks can enqueue their requests too. A busy member thus forms
/// larger batches, and an idle one loses no time.
pub(crate) async fn next_batch<T>(receiver: &mut mpsc::Receiver<T>, max: usize) -> Option<Vec<T>> {
    let mut batch = vec![receiver.recv().await?];
    yield_now().await;
    while batch.len() < max
        && let Ok(waiter) = receiver.try_recv()
    {
        batch.push(waiter);
    }
    Some(batch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn batch_includes_requests_from_runnable_tasks() {
        let (queue, mut receiver) = mpsc::channel(8);
        let others = queue.clone();
        queue.send(1).await.unwrap();
        tokio::spawn(async move { (2..5).for_each(|number| others.try_send(number).unwrap()) });
        assert_eq!(next_batch(&mut receiver, 3).await, Some(vec![1, 2, 3]), "the batch size is limited");
        drop(queue);
        assert_eq!(next_batch(&mut receiver, 3).await, Some(vec![4]));
        assert_eq!(next_batch(&mut receiver, 3).await, None, "all senders are dropped");
    }
}
