//! GET and HEAD requests for a key.

use std::time::Duration;

use cartwheel_core::version::Version;
use cartwheel_core::{Answer, ClientError, ClientOp, Key};

use super::accept::AcceptHeader;
use super::call::Head;
use super::condition::Preconditions;
use super::link::PathForm;
use super::object::{self, RenderedVersion};
use super::refusal::Refusal;
use super::response::{self, Response};
use super::route::BucketPath;
use super::{fields, siblings};
use crate::content::ContentError;
use crate::{Fill, vtag};

#[derive(Clone, Debug)]
pub struct Get {
    pub key: Key,
    op: ClientOp,
    pub(crate) fill: Fill,
    pub timeout: Option<Duration>,
    /// The tag of the one sibling that the client asks for.
    vtag: Option<String>,
    accept: AcceptHeader,
    encodings: AcceptHeader,
    preconditions: Preconditions,
    form: PathForm,
}

impl Get {
    pub(super) fn parse(path: &BucketPath, key: &[u8], head: &Head) -> Result<Self, Refusal> {
        Ok(Self {
            key: path.key(key)?,
            op: ClientOp::Get(head.query.read_options()?),
            fill: head.query.fill()?,
            timeout: head.query.timeout()?,
            vtag: head.query.text("vtag").map(str::to_owned),
            accept: AcceptHeader::media_types(head.headers),
            encodings: AcceptHeader::encodings(head.headers),
            preconditions: Preconditions::for_read(head.headers),
            form: path.form,
        })
    }

    pub fn op(&self) -> ClientOp {
        self.op.clone()
    }

    pub fn render(&self, result: &Result<Answer, ClientError>) -> Response {
        match result {
            Ok(answer) => self
                .render_found(answer)
                .unwrap_or_else(|error| object::undecodable(&error)),
            Err(ClientError::NoType) => response::no_type(&self.key),
            Err(error) => response::failed(error),
        }
    }

    fn render_found(&self, answer: &Answer) -> Result<Response, ContentError> {
        let siblings = &answer.siblings;
        if !siblings.is_found() {
            return Ok(response::not_found(answer));
        }

        match (&self.vtag, siblings.versions()) {
            (None, [version]) => self.render_one(answer, version),
            (None, versions) => self.render_siblings(answer, versions),
            (Some(vtag), versions) => {
                match versions
                    .iter()
                    .find(|version| vtag::of_version(version.dot) == *vtag)
                {
                    Some(version) => self.render_one(answer, version),
                    None => Ok(response::refused(&Refusal::NoSuchPage)),
                }
            }
        }
    }

    fn render_one(&self, answer: &Answer, version: &Version) -> Result<Response, ContentError> {
        let rendered = RenderedVersion::new(version)?;

        let can_decode = match rendered.encoding() {
            Some(encoding) => self.encodings.admits(&encoding),
            None => !self.encodings.refuses("identity"),
        };
        if !can_decode || !self.accept.admits(&rendered.content_type()) {
            return Ok(response::refused(&Refusal::NotAcceptable));
        }
        if let Some(response) = self
            .preconditions
            .refusal_of_object(&rendered.vtag, rendered.modified)
        {
            return Ok(response);
        }

        Ok(rendered.render((self.key.bucket(), self.form), &fields::vclock(answer)))
    }

    fn render_siblings(&self, answer: &Answer, versions: &[Version]) -> Result<Response, ContentError> {
        let rendered = versions
            .iter()
            .map(RenderedVersion::new)
            .collect::<Result<Vec<_>, _>>()?;

        let etag = vtag::of_siblings(&answer.siblings);
        if let Some(latest) = rendered.iter().map(|sibling| sibling.modified).max()
            && let Some(response) = self.preconditions.refusal_of_object(&etag, latest)
        {
            return Ok(response);
        }
        let Some(media_type) = siblings::media_type_of_read(&self.accept) else {
            return Ok(response::refused(&Refusal::NotAcceptable));
        };

        let bucket_and_form = (self.key.bucket(), self.form);
        let vclock = fields::vclock(answer);
        Ok(siblings::render(
            media_type,
            answer,
            &vclock,
            &rendered,
            bucket_and_form,
            "Accept, Accept-Encoding",
        ))
    }
}
