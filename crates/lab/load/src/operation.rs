//! Operations and their requests. An operation that reads a record before writing it needs more than one
//! request.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::codec::{Request, Response};
use crate::keys::Chooser;
use crate::records::Records;
use crate::values::Values;
use crate::workload::{Kind, Workload};

/// The same limit as in YCSB.
const SCAN_MAX: u32 = 100;

#[derive(Debug)]
pub(crate) struct Operation {
    pub kind: Kind,
    record: u64,
    /// The time from which the latency of the operation is measured.
    pub due: Duration,
}

#[derive(Clone, Debug)]
pub(crate) enum Work {
    /// Writes each record once. With `may_exist`, existing records are skipped.
    Load {
        may_exist: bool,
    },
    Mix(Workload),
}

pub(crate) struct RequestGenerator<'a> {
    work: Work,
    records: &'a Records,
    values: Values,
    chooser: Chooser,
    rng: SmallRng,
}

impl<'a> RequestGenerator<'a> {
    pub fn new(work: Work, records: &'a Records, values: Values, chooser: Chooser, seed: u64) -> Self {
        Self {
            work,
            records,
            values,
            chooser,
            rng: SmallRng::seed_from_u64(seed),
        }
    }

    pub fn is_loading(&self) -> bool {
        matches!(self.work, Work::Load { .. })
    }

    pub fn begin_operation(&mut self, due: Duration) -> (Operation, Request) {
        let kind = match &self.work {
            Work::Load { .. } => Kind::Insert,
            Work::Mix(workload) => workload.sample(&mut self.rng),
        };
        let record = match kind {
            Kind::Insert => self.records.insert(),
            _ => self.chooser.choose(self.records.count(), &mut self.rng),
        };

        let key = self.records.key(record);
        let request = match kind {
            Kind::Insert if matches!(self.work, Work::Load { may_exist: true }) => Request::Head { key },
            Kind::Insert | Kind::Update => self.put(record, self.records.context(record)),
            Kind::Read | Kind::Modify => Request::Get { key },
            Kind::Scan => Request::Scan {
                from: key,
                count: self.rng.random_range(1..=SCAN_MAX),
            },
        };
        (Operation { kind, record, due }, request)
    }

    /// Returns the next request of the operation after the response to `request`, or `None` if the operation
    /// is complete.
    pub fn next_request(
        &mut self,
        operation: &Operation,
        request: &Request,
        response: &Response,
    ) -> Option<Request> {
        let record = operation.record;
        if let Response::Done {
            context: Some(context),
            ..
        } = response
        {
            self.records.remember_context(record, context);
        }

        match (request, response) {
            (Request::Head { .. }, Response::Missing) => Some(self.put(record, self.records.context(record))),
            (Request::Get { .. }, Response::Done { context, .. }) if operation.kind == Kind::Modify => {
                Some(self.put(record, context.clone()))
            }
            _ => {
                self.finish(operation);
                None
            }
        }
    }

    pub fn finish(&self, operation: &Operation) {
        if operation.kind == Kind::Insert {
            self.records.finish_insert(operation.record);
        }
    }

    fn put(&mut self, record: u64, context: Option<bytes::Bytes>) -> Request {
        let key = self.records.key(record);
        let value = self.values.make(&mut self.rng);
        Request::Put {
            key,
            value,
            context,
            wants_context: self.records.keeps_contexts(),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    const DONE_WITH_CONTEXT: Response = Response::Done {
        context: Some(Bytes::from_static(b"seen")),
        has_siblings: false,
    };

    fn generator<'a>(work: &str, records: &'a Records) -> RequestGenerator<'a> {
        let workload: Workload = work.parse().expect("a workload");
        let values = Values::new(&"8".parse().expect("a size"), &mut SmallRng::seed_from_u64(1));
        let chooser = Chooser::new(workload.popularity, 0, 1);
        RequestGenerator::new(Work::Mix(workload), records, values, chooser, 1)
    }

    fn context_of(request: &Request) -> Option<&[u8]> {
        let Request::Put { context, .. } = request else {
            panic!("{request:?} is not a put")
        };
        context.as_deref()
    }

    #[test]
    fn a_modify_writes_with_the_context_of_its_read() {
        let records = Records::new(10, 1, false).with_loaded(10);
        let mut generator = generator("modify", &records);
        let (operation, get) = generator.begin_operation(Duration::ZERO);
        assert!(matches!(get, Request::Get { .. }));
        let put = generator
            .next_request(&operation, &get, &DONE_WITH_CONTEXT)
            .expect("a second request");
        assert_eq!(context_of(&put), Some(&b"seen"[..]));
        assert_eq!(generator.next_request(&operation, &put, &DONE_WITH_CONTEXT), None);
    }

    #[test]
    fn an_update_sends_the_last_known_context() {
        let records = Records::new(1, 1, true).with_loaded(1);
        let mut generator = generator("update", &records);
        let (operation, put) = generator.begin_operation(Duration::ZERO);
        assert_eq!(context_of(&put), None);
        assert_eq!(generator.next_request(&operation, &put, &DONE_WITH_CONTEXT), None);
        assert_eq!(
            context_of(&generator.begin_operation(Duration::ZERO).1),
            Some(&b"seen"[..])
        );
    }

    #[test]
    fn existing_records_are_not_loaded_again() {
        let records = Records::new(2, 1, true);
        let mut generator = generator("read", &records);
        generator.work = Work::Load { may_exist: true };
        let (existing, head) = generator.begin_operation(Duration::ZERO);
        assert!(matches!(head, Request::Head { .. }));
        assert_eq!(generator.next_request(&existing, &head, &DONE_WITH_CONTEXT), None);
        let (absent, head) = generator.begin_operation(Duration::ZERO);
        let put = generator
            .next_request(&absent, &head, &Response::Missing)
            .expect("a put");
        assert_eq!(generator.next_request(&absent, &put, &DONE_WITH_CONTEXT), None);
        assert_eq!(records.count(), 2);
        assert_eq!(records.context(0).as_deref(), Some(&b"seen"[..]));
    }
}
