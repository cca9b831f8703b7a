//! Gets and puts of plain values, with indexes and conditions.

use std::collections::BTreeMap;

use cartwheel_client::{Content, Context, Error, Put, UnmetCondition};

use super::{Outcome, SHORT_TTL, Step, compare};

impl Step<'_> {
    pub(super) async fn get(&self) -> Outcome<Option<Context>> {
        let object = self.bucket.get(self.key.name.clone()).await?;
        let mut siblings = BTreeMap::new();
        for sibling in object.values() {
            siblings.insert(siblings.len().to_string(), sibling.to_text().parse()?);
        }
        compare(&object.is_found().then_some(siblings), &self.key.content)?;
        Ok(object.context)
    }

    pub(super) async fn put(&mut self) -> Outcome {
        let value = self.random.below(1_000_000) as i64;
        // Replicas answer with a digest for the longer values.
        let width = if self.random.below(4) == 0 { 2_000 } else { 0 };
        let content = Content::text(format!("{value:0width$}")).with_index_int("parity", value % 2);
        let put = self.bucket.put(self.key.name.clone(), content).ttl(self.ttl);
        let exists = self.key.content.is_some();
        match self.random.below(4) {
            0 if exists => {
                self.note(&format!("put {value} if absent, and then with a context"));
                expect_rejection(put.clone().if_none_match(), UnmetCondition::Found).await?;
                put.context(self.get().await?).await?
            }
            0 => {
                self.note(&format!("put {value} if absent"));
                put.if_none_match().await?
            }
            1 => {
                self.note(&format!("put {value} if not modified"));
                let put = put.context(self.get().await?).if_not_modified();
                let stored = put.clone().await?;
                if self.repeats_write && exists && self.ttl != SHORT_TTL {
                    self.note("and again with the outdated context");
                    expect_rejection(put, UnmetCondition::Modified).await?;
                }
                stored
            }
            2 if !exists => {
                self.note(&format!("put {value} without a context"));
                put.await?
            }
            _ => {
                self.note(&format!("put {value} with a context"));
                put.context(self.get().await?).await?
            }
        };
        self.key.content = Some([("0".to_owned(), value)].into());
        Ok(())
    }
}

async fn expect_rejection(put: Put, reason: UnmetCondition) -> Outcome {
    match put.await {
        Err(Error::Condition(_)) => Ok(()),
        // After an attempt without a response, the client cannot promise that nothing was written.
        Err(Error::Failed { text, .. }) if text.contains(&reason.to_string()) => Ok(()),
        Err(error) => Err(error.into()),
        Ok(_) => Err(format!("{reason}, but the put succeeds").into()),
    }
}
