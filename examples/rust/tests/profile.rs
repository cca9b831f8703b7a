//! A reader that takes the first sibling drops the others with its next write. The fix merges the siblings
//! field by field.

use std::cell::RefCell;
use std::collections::BTreeMap;

use cartwheel_app::App;
use cartwheel_client::{Client, Error};

use crate::{SCENARIO, expect_story};

/// Maps each field to the number of the edit that last set it.
type Profile = BTreeMap<String, u64>;
type Merge = fn(Vec<Profile>) -> Profile;

fn first_sibling(siblings: Vec<Profile>) -> Profile {
    siblings.into_iter().next().unwrap_or_default()
}

fn latest_of_each_field(siblings: Vec<Profile>) -> Profile {
    let mut fields: Vec<(String, u64)> = siblings.into_iter().flatten().collect();
    fields.sort();
    fields.into_iter().collect()
}

async fn edit(client: &Client, merge: Merge, field: &str, number: u64) -> Result<(), Error> {
    let change = |siblings| latest_of_each_field(vec![merge(siblings), [(field.into(), number)].into()]);
    client
        .bucket("profiles")
        .update_json("alice", change)
        .await
        .map(drop)
}

fn site(merge: Merge) -> App<RefCell<Profile>> {
    App::new(RefCell::<Profile>::default)
        .visit("edit", async move |v, saved| {
            let field = ["name", "city", "phone", "photo"][v.random(4) as usize].to_owned();
            edit(v.client(), merge, &field, v.id()).await?;
            saved.borrow_mut().insert(field, v.id());
            Ok(())
        })
        .finally(async move |v, saved| {
            let profile = merge(v.client().bucket("profiles").get("alice").await?.parse_json()?);
            for (field, number) in &*saved.borrow() {
                assert!(
                    profile.get(field) >= Some(number),
                    "edit {number} of {field} is lost"
                );
            }
            Ok(())
        })
}

#[test]
#[ignore = "second tier: slow"]
fn the_first_sibling_loses_edits() {
    expect_story(site(first_sibling), "is lost");
}

#[test]
#[ignore = "second tier: slow"]
fn a_merge_by_field_keeps_all_edits() {
    site(latest_of_each_field).fuzz(SCENARIO, 0..2);
}
