use tokio::sync::watch;

#[derive(Clone, Debug)]
pub(crate) struct StopSignal(watch::Receiver<bool>);

impl StopSignal {
    /// Creates a signal that fires when `true` is sent.
    pub fn channel() -> (watch::Sender<bool>, Self) {
        let (stop, receiver) = watch::channel(false);
        (stop, Self(receiver))
    }

    /// Waits until the signal fires or the sender is dropped. Cancel-safe.
    pub async fn wait(&mut self) {
        drop(self.0.wait_for(|stop| *stop).await);
    }
}
