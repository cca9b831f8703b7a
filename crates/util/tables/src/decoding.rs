//! Converts a file in another encoding to UTF-8.

use std::io::{self, BufRead, Cursor, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding};

const CHUNK_BYTES: usize = 64 << 10;

/// Stands for bytes that the encoding does not have. UTF-8 never has it, so their row is refused, whereas a
/// replacement character would be stored.
const INVALID: u8 = 0xff;

/// Finds an encoding by the name that browsers, Python or PostgreSQL have for it.
pub fn encoding_named(name: &str) -> Result<&'static Encoding, String> {
    let name = name.to_ascii_lowercase().replace('_', "-");
    let label = match name.as_str() {
        "utf-8-sig" => "utf-8".to_owned(),
        "cp932" => "shift_jis".to_owned(),
        "cp936" => "gbk".to_owned(),
        "cp949" | "uhc" => "euc-kr".to_owned(),
        "cp950" => "big5".to_owned(),
        "cp874" | "win874" => "windows-874".to_owned(),
        "win866" => "ibm866".to_owned(),
        "latin9" | "latin-9" => "iso-8859-15".to_owned(),
        "koi8r" => "koi8-r".to_owned(),
        "koi8u" => "koi8-u".to_owned(),
        "mac-roman" | "macroman" => "macintosh".to_owned(),
        "utf16" => "utf-16".to_owned(),
        _ => name
            .replace("win125", "cp125")
            .replace("latin-", "latin")
            .replace("16-", "16"),
    };

    Encoding::for_label_no_replacement(label.as_bytes())
        .ok_or_else(|| "expected a name such as latin1, windows-1251, shift_jis, gbk or utf-16".to_owned())
}

pub struct Decoding<R> {
    source: R,
    /// `None` at the end of the source.
    decoder: Option<Decoder>,
    decoded: Cursor<Vec<u8>>,
}

impl<R: BufRead> Decoding<R> {
    /// A byte order mark overrides `encoding`.
    pub fn new(source: R, encoding: &'static Encoding) -> Self {
        Self {
            source,
            decoder: Some(encoding.new_decoder()),
            decoded: Cursor::default(),
        }
    }
}

impl<R: BufRead> Read for Decoding<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.decoded.fill_buf()?.is_empty()
            && let Some(decoder) = &mut self.decoder
        {
            let input = self.source.fill_buf()?;
            let is_last = input.is_empty();
            let mut output = vec![0; CHUNK_BYTES];
            let (result, read, written) =
                decoder.decode_to_utf8_without_replacement(input, &mut output, is_last);
            self.source.consume(read);

            output.truncate(written);
            match result {
                DecoderResult::Malformed(..) => output.push(INVALID),
                DecoderResult::InputEmpty if is_last => self.decoder = None,
                DecoderResult::InputEmpty | DecoderResult::OutputFull => {}
            }
            self.decoded = Cursor::new(output);
        }
        self.decoded.read(buffer)
    }
}
