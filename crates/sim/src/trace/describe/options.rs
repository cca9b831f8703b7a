//! The options of a client's request, in the words of Riak's query parameters.

use std::fmt::Display;

use cartwheel_core::{ClientOp, ClientRequest, Condition, Quorum, ReadOptions, WriteOptions};

use crate::util::words::and;

/// Returns the options that differ from the defaults, if any do.
pub fn in_words(request: &ClientRequest) -> Option<String> {
    let mut options = match &request.op {
        ClientOp::Get(options) => of_read(options),
        ClientOp::Put { options, .. }
        | ClientOp::Update { options, .. }
        | ClientOp::Touch(options)
        | ClientOp::Merge { options, .. } => of_write(options),
    };
    let timeout = request
        .timeout
        .map(|timeout| format!("{} ms", timeout.as_millis()));
    options.push(stated("timeout", timeout));

    let stated = Vec::from_iter(options.into_iter().flatten());
    (!stated.is_empty()).then(|| and(stated))
}

fn of_read(options: &ReadOptions) -> Vec<Option<String>> {
    vec![
        quorum("r", Some(options.r)),
        quorum("pr", options.pr),
        stated("node_confirms", options.node_confirms),
        stated("notfound_ok", options.notfound_ok),
        stated("basic_quorum", options.basic_quorum),
        stated("sloppy_quorum", (!options.sloppy).then_some(false)),
        stated("n_val", options.n),
    ]
}

fn of_write(options: &WriteOptions) -> Vec<Option<String>> {
    vec![
        quorum("w", Some(options.w)),
        quorum("pw", options.pw),
        quorum("dw", options.dw),
        stated("node_confirms", options.node_confirms),
        stated("sloppy_quorum", (!options.sloppy).then_some(false)),
        stated("n_val", options.n),
        stated("ttl", options.ttl),
        options.condition.as_ref().map(|condition| match condition {
            Condition::NoneMatch => "if_none_match".to_owned(),
            Condition::NotModified(_) => "if_not_modified".to_owned(),
            Condition::Exists => "if_exists".to_owned(),
        }),
    ]
}

fn quorum(name: &str, quorum: Option<Quorum>) -> Option<String> {
    match quorum? {
        Quorum::Default => None,
        Quorum::One => stated(name, Some("one")),
        Quorum::Majority => stated(name, Some("quorum")),
        Quorum::All => stated(name, Some("all")),
        Quorum::Count(count) => stated(name, Some(count)),
    }
}

fn stated(name: &str, value: Option<impl Display>) -> Option<String> {
    Some(format!("{name} = {}", value?))
}
