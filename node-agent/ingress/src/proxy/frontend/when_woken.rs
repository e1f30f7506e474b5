//! Keeps a rare event, such as shutdown, from costing time on every request.
//!
//! A connection's task is polled several times for each request, and `select!` then polls all of its branches. Polling a
//! cancellation token takes a lock, which for the listener's token all threads share.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// Runs `future`, but polls it again only after it has asked for that.
pub(super) async fn when_woken<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    let mut registered: Option<Arc<Flag>> = None;
    poll_fn(|cx| {
        let is_waiting = |flag: &Arc<Flag>| !flag.is_woken.load(Ordering::Acquire) && flag.task.will_wake(cx.waker());
        if registered.as_ref().is_some_and(is_waiting) {
            return Poll::Pending;
        }
        let flag = registered.insert(Arc::new(Flag { is_woken: AtomicBool::new(false), task: cx.waker().clone() }));
        future.as_mut().poll(&mut Context::from_waker(&Waker::from(flag.clone())))
    })
    .await
}

/// A waker that notes its use, and passes it on to the task.
struct Flag {
    is_woken: AtomicBool,
    task: Waker,
}

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::FutureExt;
    use futures::channel::oneshot;

    use super::*;

    #[test]
    fn future_is_polled_again_only_when_it_is_woken_or_the_task_changes() {
        let tasks = [(); 2].map(|()| Arc::new(Flag { is_woken: AtomicBool::new(false), task: Waker::noop().clone() }));
        let [first, second] = tasks.clone().map(Waker::from);
        let (sender, mut receiver) = oneshot::channel();
        let polls = Cell::new(0);
        let mut future = pin!(when_woken(poll_fn(|cx| {
            polls.set(polls.get() + 1);
            receiver.poll_unpin(cx)
        })));
        for (waker, expected) in [(&first, 1), (&first, 1), (&second, 2), (&second, 2)] {
            assert!(future.as_mut().poll(&mut Context::from_waker(waker)).is_pending());
            assert_eq!(polls.get(), expected);
        }
        sender.send(7).unwrap();
        assert_eq!(tasks.map(|task| task.is_woken.load(Ordering::Acquire)), [false, true]);
        assert_eq!(future.poll(&mut Context::from_waker(&second)), Poll::Ready(Ok(7)));
    }
}
