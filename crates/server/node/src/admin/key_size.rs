//! The size of a key as operators see it: its values, without metadata.

use cartwheel_core::Answer;
use cartwheel_core::id::RequestId;
use cartwheel_core::version::Value;
use cartwheel_riak::content::Content;

use crate::admin::data::BucketSize;

pub(crate) fn size_of_key(answer: Answer) -> BucketSize {
    let shown = answer.shown_to_client(RequestId(0)).siblings;
    let bytes = shown.versions().iter().map(|version| match &version.value {
        Value::Data(data) => {
            Content::from_data(data).map_or(data.len(), |content| content.value.len()) as u64
        }
        Value::DataType(value) => value.value_bytes(),
        Value::Tombstone => 0,
    });

    BucketSize {
        keys: 1,
        keys_with_siblings: (shown.versions().len() > 1).into(),
        bytes: bytes.sum(),
    }
}
