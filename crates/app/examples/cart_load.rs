//! The built-in cart workload, written as an application so that `bench/applications.py` can compare their
//! speed. Takes the number of seeds as its argument.

use std::collections::BTreeSet;

// Same allocator as the built-in workload.
use cartwheel_allocator as _;
use cartwheel_app::App;

fn main() {
    let seeds = std::env::args()
        .nth(1)
        .and_then(|seeds| seeds.parse().ok())
        .expect("the number of seeds");
    let app = App::new(|| ()).threads(1).visit("shop", async |v, ()| {
        let change = |siblings: Vec<BTreeSet<u64>>| {
            let mut cart: BTreeSet<u64> = siblings.into_iter().flatten().collect();
            match cart.len() {
                32.. => cart.clear(),
                _ if v.random(10) < 3 => _ = cart.pop_first(),
                _ => _ = cart.insert(v.id()),
            }
            cart
        };
        v.client()
            .bucket("carts")
            .update_json(format!("cart-{}", v.random(6)), change)
            .await
            .map(drop)
    });
    app.fuzz("shopping-cart", 0..seeds);
}
