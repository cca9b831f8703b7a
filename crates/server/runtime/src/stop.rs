use std::time::Duration;

use tokio::sync::watch;

#[derive(Clone, Debug)]
pub struct StopSignal(watch::Receiver<bool>);

impl StopSignal {
    /// Creates a signal that fires when `true` is sent.
    pub fn channel() -> (watch::Sender<bool>, Self) {
        let (stop, receiver) = watch::channel(false);
        (stop, Self(receiver))
    }

    pub fn has_fired(&self) -> bool {
        *self.0.borrow()
    }

    /// Waits until the signal fires or the sender is dropped. Cancel-safe.
    pub async fn wait(&mut self) {
        drop(self.0.wait_for(|stop| *stop).await);
    }
}

/// Waits for `work`, but for at most `patience` once `stop` has completed.
pub async fn give_up_after<T>(
    stop: impl Future<Output = ()>,
    patience: Duration,
    work: impl Future<Output = T>,
) -> Option<T> {
    let deadline = async {
        stop.await;
        tokio::time::sleep(patience).await;
    };
    tokio::select! {
        biased;
        result = work => Some(result),
        () = deadline => None,
    }
}
