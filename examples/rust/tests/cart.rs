//! Merging carts by union brings removed items back. The set data type remembers removals.

use std::cell::RefCell;
use std::collections::BTreeSet;

use cartwheel_app::{App, Visit};
use cartwheel_client::{Client, Error, Props, Set};

use crate::{SCENARIO, expect_story};

type Cart = BTreeSet<String>;

/// The application's own functions. They run unchanged against real nodes.
pub trait Carts: 'static {
    async fn add_item(client: &Client, user: &str, item: String) -> Result<(), Error>;
    async fn remove_any(client: &Client, user: &str) -> Result<Option<String>, Error>;
    async fn read_cart(client: &Client, user: &str) -> Result<Cart, Error>;
}

pub struct ByUnion;

fn union(siblings: Vec<Cart>) -> Cart {
    siblings.into_iter().flatten().collect()
}

impl Carts for ByUnion {
    async fn add_item(client: &Client, user: &str, item: String) -> Result<(), Error> {
        let add = |siblings| union(siblings).into_iter().chain([item]).collect();
        client
            .bucket("carts")
            .update_json(user.to_owned(), add)
            .await
            .map(drop)
    }

    async fn remove_any(client: &Client, user: &str) -> Result<Option<String>, Error> {
        let mut removed = None;
        let remove = |siblings| {
            let mut cart = union(siblings);
            removed = cart.pop_first();
            cart
        };
        client
            .bucket("carts")
            .update_json(user.to_owned(), remove)
            .await?;
        Ok(removed)
    }

    async fn read_cart(client: &Client, user: &str) -> Result<Cart, Error> {
        Ok(union(
            client.bucket("carts").get(user.to_owned()).await?.parse_json()?,
        ))
    }
}

pub struct AsSet;

fn set(client: &Client, user: &str) -> Set {
    client.bucket_type("sets").bucket("carts").set(user.to_owned())
}

impl Carts for AsSet {
    async fn add_item(client: &Client, user: &str, item: String) -> Result<(), Error> {
        set(client, user).add(item).store().await.map(drop)
    }

    async fn remove_any(client: &Client, user: &str) -> Result<Option<String>, Error> {
        let mut cart = set(client, user);
        let Some(item) = cart.fetch().await?.and_then(|items| items.first().cloned()) else {
            return Ok(None);
        };
        cart.remove(item.clone()).store().await?;
        Ok(Some(String::from_utf8_lossy(&item).into()))
    }

    async fn read_cart(client: &Client, user: &str) -> Result<Cart, Error> {
        let mut cart = set(client, user);
        Ok(cart
            .fetch()
            .await?
            .into_iter()
            .flatten()
            .map(|item| String::from_utf8_lossy(item).into())
            .collect())
    }
}

const USERS: [&str; 6] = ["alice", "bob", "carol", "dave", "erin", "frank"];

fn any_user(v: &Visit) -> &'static str {
    USERS[v.random(6) as usize]
}

/// Builds the test. Its state is the set of removed items.
fn shop<C: Carts>() -> App<RefCell<Cart>> {
    App::new(RefCell::<Cart>::default)
        .bucket_type(
            "sets",
            &Props {
                datatype: Some("set".into()),
                ..Props::default()
            },
        )
        .visit("add", async |v, _| {
            C::add_item(v.client(), any_user(v), format!("item-{}", v.id())).await
        })
        .visit("remove", async |v, removed| {
            let item = C::remove_any(v.client(), any_user(v)).await?;
            removed.borrow_mut().extend(item);
            Ok(())
        })
        .finally(async |v, removed| {
            for user in USERS {
                let back = &C::read_cart(v.client(), user).await? & &removed.borrow();
                assert!(back.is_empty(), "removed items are back: {back:?}");
            }
            Ok(())
        })
}

#[test]
#[ignore = "second tier: slow"]
fn a_union_brings_removed_items_back() {
    expect_story(shop::<ByUnion>(), "removed items are back");
}

#[test]
#[ignore = "second tier: slow"]
fn a_set_keeps_removed_items_out() {
    shop::<AsSet>().fuzz(SCENARIO, 0..2);
}

#[tokio::test]
async fn the_same_functions_run_on_real_nodes() {
    async fn shop_once<C: Carts>(client: &Client) {
        for item in ["bread", "milk"] {
            C::add_item(client, "alice", item.into()).await.unwrap();
        }
        assert_eq!(
            C::remove_any(client, "alice").await.unwrap().as_deref(),
            Some("bread")
        );
        assert_eq!(
            C::read_cart(client, "alice").await.unwrap(),
            Cart::from(["milk".into()])
        );
    }
    let cluster = cartwheel_client::testing::TestCluster::start(3).await.unwrap();
    cluster
        .create_bucket_type(
            "sets",
            &Props {
                datatype: Some("set".into()),
                ..Props::default()
            },
        )
        .await
        .unwrap();
    shop_once::<ByUnion>(&cluster.client()).await;
    shop_once::<AsSet>(&cluster.client()).await;
}
