//! Two devices change one shopping cart concurrently, unaware of each other. See examples/README.md.
//!
//!     cargo run -p cartwheel-client --example shopping-cart -- [--set] [HOST:PORT ...]

#![allow(clippy::print_stdout, reason = "the output is the point of the example")]

use std::collections::BTreeSet;

use cartwheel_client::{Bucket, Client, Context, Error, Object};

type Cart = BTreeSet<String>;

#[tokio::main]
async fn main() -> Result<(), Error> {
    let (options, mut nodes): (Vec<_>, Vec<_>) =
        std::env::args().skip(1).partition(|arg| arg.starts_with('-'));
    if nodes.is_empty() {
        nodes = vec!["127.0.0.1:8087".to_owned(), "127.0.0.1:8097".to_owned()];
    }

    // Each device has its own client, which connects to its own node.
    let phone = Client::connect([nodes[0].clone()]).await?;
    let laptop = Client::connect([nodes[nodes.len() - 1].clone()]).await?;

    if options.iter().any(|option| option == "--set") {
        let phone_carts = phone.bucket_type("sets").bucket("carts");
        let laptop_carts = laptop.bucket_type("sets").bucket("carts");
        with_a_set(&phone_carts, &laptop_carts).await
    } else {
        with_siblings(&phone.bucket("carts"), &laptop.bucket("carts")).await
    }
}

/// The store does not interpret the cart. Each reader has to merge the versions that others have written.
async fn with_siblings(phone: &Bucket, laptop: &Bucket) -> Result<(), Error> {
    phone.delete("alice").await?;

    // Milk and bread are in the cart, and both devices see them.
    write(phone, &Cart::from(["milk".to_owned(), "bread".to_owned()]), None).await?;
    let on_phone = phone.get("alice").await?;
    let on_laptop = laptop.get("alice").await?;
    show("both devices see", &on_phone)?;

    // Concurrently, the phone adds eggs, and the laptop removes the milk and adds tea. Each write replaces
    // what its device has read, and neither device has seen the other's write.
    let mut cart = merged(&on_phone)?;
    cart.insert("eggs".to_owned());
    write(phone, &cart, on_phone.context).await?;
    let mut cart = merged(&on_laptop)?;
    cart.remove("milk");
    cart.insert("tea".to_owned());
    write(laptop, &cart, on_laptop.context).await?;

    // Both writes were accepted, and neither is lost.
    let conflict = phone.get("alice").await?;
    show("siblings", &conflict)?;

    // The next reader merges the siblings and replaces them with a single cart. Added items are never lost,
    // but removed items can come back: a union of carts has no record that the milk was removed. The set data
    // type does; see --set.
    write(phone, &merged(&conflict)?, conflict.context).await?;
    show("merged", &laptop.get("alice").await?)
}

async fn write(carts: &Bucket, cart: &Cart, seen: Option<Context>) -> Result<(), Error> {
    carts.put_json("alice", cart)?.context(seen).await?;
    Ok(())
}

/// Returns the union of all versions.
fn merged(object: &Object) -> Result<Cart, Error> {
    Ok(object.parse_json::<Cart>()?.into_iter().flatten().collect())
}

fn show(what: &str, object: &Object) -> Result<(), Error> {
    for cart in object.parse_json::<Cart>()? {
        let items: Vec<String> = cart.into_iter().collect();
        println!("{what:18} {}", items.join(", "));
    }
    Ok(())
}

/// Stores the cart as a set data type, which the store merges itself.
async fn with_a_set(phone: &Bucket, laptop: &Bucket) -> Result<(), Error> {
    phone.delete("alice").await?;
    let mut on_phone = phone.set("alice");
    let mut on_laptop = laptop.set("alice");
    on_phone.add("milk").add("bread").store().await?;
    show_set("both devices see", on_laptop.fetch().await?);

    // The devices make the same changes as above. The laptop may remove the milk, because it has seen it.
    on_phone.add("eggs").store().await?;
    on_laptop.remove("milk").add("tea").store().await?;

    // There are no siblings, and the milk does not come back.
    show_set("merged", on_phone.fetch().await?);
    Ok(())
}

fn show_set(what: &str, cart: Option<&BTreeSet<bytes::Bytes>>) {
    let items: Vec<_> = cart
        .into_iter()
        .flatten()
        .map(|item| String::from_utf8_lossy(item))
        .collect();
    println!("{what:18} {}", items.join(", "));
}
