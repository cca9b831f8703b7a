//! Does what the built-in carts do, as an application. `bench/applications.py` compares their speeds. The argument is the number of
//! seeds.

use std::collections::BTreeSet;

// The built-in carts run with this allocator too.
use cartwheel_allocator as _;
use cartwheel_app::App;

fn main() {
    let seeds = std::env::args().nth(1).and_then(|seeds| seeds.parse().ok()).expect("the number of seeds");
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
        v.client().bucket("carts").update_json(format!("cart-{}", v.random(6)), change).await.map(drop)
    });
    app.fuzz("shopping-cart", 0..seeds);
}
