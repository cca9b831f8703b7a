use tokio::sync::watch;

#[derive(Clone, Debug)]
pub(crate) struct StopSignal(watch::Receiver<bool>);

impl StopSignal {
    /// Sending `true` gives the signal.
    pub fn channel() -> (watch::Sender<bool>, Self) {
        let (stop, receiver) = watch::channel(false);
        (stop, Self(receiver))
    }

    /// Waits until the signal is given, or the sender is dropped. This is cancel-safe.
    pub async fn wait(&mut self) {
        drop(self.0.wait_for(|stop| *stop).await);
    }
}
