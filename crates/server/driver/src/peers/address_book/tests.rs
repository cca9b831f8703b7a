use std::future::pending;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::time::sleep;

use super::*;

fn address(host: u8) -> SocketAddr {
    ([192, 0, 2, host], 8099).into()
}

fn named(resolver: Resolver) -> AddressBook {
    AddressBook::new("n2.test:8099".parse().unwrap(), None, resolver)
}

#[tokio::test(start_paused = true)]
async fn a_call_ends_the_wait_for_a_silent_name_server() {
    let book = named(Resolver::new(|_, _| pending()));
    let began = Instant::now();
    let call = async {
        sleep(Duration::from_secs(1)).await;
        book.on_call(address(2).ip());
    };

    let (candidates, ()) = tokio::join!(book.candidates(), call);
    assert_eq!(candidates.unwrap().all, [address(2)]);
    assert_eq!(began.elapsed(), Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn a_slow_lookup_is_made_once_and_serves_a_later_attempt() {
    static LOOKUPS: AtomicUsize = AtomicUsize::new(0);
    let book = named(Resolver::new(|_, _| async {
        LOOKUPS.fetch_add(1, Ordering::Relaxed);
        sleep(Duration::from_secs(15)).await;
        Ok(vec![address(2)])
    }));

    for _ in 0..2 {
        assert_eq!(
            book.candidates().await.unwrap_err().kind(),
            io::ErrorKind::TimedOut
        );
    }
    assert_eq!(book.candidates().await.unwrap().all, [address(2)]);
    assert_eq!(LOOKUPS.load(Ordering::Relaxed), 1);

    let began = Instant::now();
    assert_eq!(book.candidates().await.unwrap().all, [address(2)]);
    assert_eq!(began.elapsed(), LOOKUP_HEAD_START);
}

#[tokio::test(start_paused = true)]
async fn an_answer_outlives_a_failed_lookup_but_not_a_new_answer() {
    let answers = Mutex::new([Some(2), None, Some(3)].into_iter());
    let book = named(Resolver::new(move |_, _| {
        let host = answers.lock().next().unwrap();
        async move { Ok(vec![address(host.ok_or(io::ErrorKind::NotFound)?)]) }
    }));

    for expected in [2, 2, 3] {
        assert_eq!(book.candidates().await.unwrap().all, [address(expected)]);
    }
}

#[tokio::test(start_paused = true)]
async fn each_address_is_tried_once_and_the_one_that_has_worked_comes_first() {
    let resolver = Resolver::new(|_, _| async { Ok(vec![address(1), address(2)]) });
    let book = AddressBook::new("n2.test:8099".parse().unwrap(), Some(address(4).into()), resolver);

    book.on_call(address(3).ip());
    let candidates = book.candidates().await.unwrap();
    assert_eq!(candidates.all, [1, 2, 3, 4].map(address));
    assert_eq!(candidates.trusted, [1, 2].map(address));

    book.on_call(address(2).ip());
    book.set_last_reached(address(2));
    let candidates = book.candidates().await.unwrap();
    assert_eq!(candidates.all, [2, 1, 4].map(address));
    assert_eq!(candidates.trusted, [address(2)]);
}

#[tokio::test(start_paused = true)]
async fn lookups_that_never_end_are_replaced_ever_more_rarely() {
    static LOOKUPS: AtomicUsize = AtomicUsize::new(0);
    let book = named(Resolver::new(|_, _| {
        LOOKUPS.fetch_add(1, Ordering::Relaxed);
        pending()
    }));

    let began = Instant::now();
    while began.elapsed() < (1 + 2 + 4 + 8) * LOOKUP_LIFETIME {
        book.candidates().await.unwrap_err();
    }
    assert_eq!(LOOKUPS.load(Ordering::Relaxed), 4);
}
