use bytes::Bytes;
use cartwheel_riak::pb::frame::Frame;
use cartwheel_riak::pb::props::{parse, render, to_refusal};
use cartwheel_riak::pb::{Refusal, Request, bucket_of, code};
use cartwheel_riak::props::Owner;
use cartwheel_testkit::riak::pb::compare::ReplacedValues;
use cartwheel_testkit::riak::pb::exchange::{Exchange, ResponsePart};

use super::in_memory_node::InMemoryNode;
use super::{DEFAULTS, framed, recording};

fn answer(node: &mut InMemoryNode, request: &Request) -> Result<Frame, Refusal> {
    let bucket = |of: Option<&[u8]>, name: &[u8]| Owner::Bucket(bucket_of(of, name));
    let (owner, props) = match request {
        Request::GetBucket(message) => (bucket(message.bucket_type.as_deref(), &message.bucket), None),
        Request::GetBucketType(message) => (Owner::Type(message.bucket_type.to_vec()), None),
        Request::SetBucket(message) => (
            bucket(message.bucket_type.as_deref(), &message.bucket),
            Some(&message.props),
        ),
        Request::SetBucketType(message) => (Owner::Type(message.bucket_type.to_vec()), Some(&message.props)),
        Request::ResetBucket(message) => {
            node.reset(&bucket(message.bucket_type.as_deref(), &message.bucket));
            return Ok(Frame {
                code: code::RESET_BUCKET_RESP,
                body: Bytes::new(),
            });
        }
        other => panic!("{other:?} is not a property request"),
    };
    match props {
        None => Ok(framed(&render(&owner, node.effective_props(&owner).as_ref())?)),
        Some(props) => {
            node.set(&owner, parse(props, DEFAULTS.n)?)
                .map_err(|error| to_refusal(&owner, &error))?;
            Ok(Frame {
                code: code::SET_BUCKET_RESP,
                body: Bytes::new(),
            })
        }
    }
}

#[test]
fn property_requests_match_the_recording() {
    let mut node = InMemoryNode::default();
    let mut compared = 0;
    for Exchange {
        name,
        request,
        answers,
    } in recording()
    {
        // Riak accepts an R that no request can meet. Cartwheel does not.
        let is_about_props = name.contains("props") || name.starts_with("set type");
        if !is_about_props || name == "set props r=9" {
            continue;
        }
        let [ResponsePart::Frame(theirs)] = answers.as_slice() else {
            panic!("{name}: expected a single complete response")
        };
        let request = Request::read(request).expect("a request");
        let ours = answer(&mut node, &request).unwrap_or_else(|refusal| framed(&refusal.message()));
        assert_eq!(ours.code, theirs.code, "{name}");
        let (theirs, ours) = ReplacedValues::default().comparable(ours.code, &theirs.body, &ours.body);
        assert_eq!(theirs, ours, "{name}");
        compared += 1;
    }
    assert!(compared >= 14, "{compared} exchanges");
}
