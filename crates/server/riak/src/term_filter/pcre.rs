//! Translates PCRE patterns, which Riak uses, for the `regex` crate, which matches in linear time.
//!
//! The two silently interpret many patterns differently: `\<`, `\v`, `[a&&b]`, `a*+`, `$`, and every byte
//! above 127. So no text is passed through. The translation writes each byte as a numeric escape, and rejects
//! any syntax that it does not know. It only preserves whether a term matches, not where.
//!
//! For example, `^a+` becomes `\A[\x61-\x61]{1,}`.

use std::fmt::Write as _;

type Parsed<T> = Result<T, &'static str>;

const DEPTH_MAX: usize = 50;
/// PCRE's limit.
const REPEATS_MAX: u32 = 65_535;
/// `$` also matches before a final line feed. The translation consumes that byte, so nothing may have to
/// match after it.
const END: &str = r"(?:\n?\z)";
const AFTER_END: &str = r"`$` and `\Z` are supported only at the end of the pattern; `\z` works anywhere";

pub(super) fn translate(pattern: &[u8]) -> Parsed<String> {
    if pattern.contains(&0) {
        return Err(r"a zero byte must be written as \x00");
    }

    let mut parser = Parser {
        rest: pattern,
        flags: Flags::default(),
        is_quoting: false,
    };
    let text = parser.alternatives(0)?;
    if parser.rest.is_empty() {
        Ok(text)
    } else {
        Err("a `)` has no `(`")
    }
}

#[derive(Clone, Copy, Default)]
struct Flags {
    ignores_case: bool,
    is_dot_all: bool,
}

struct Quantifier {
    min: u32,
    max: Option<u32>,
}

/// A recursive descent parser, which returns the translation of what it consumes.
struct Parser<'a> {
    rest: &'a [u8],
    flags: Flags,
    /// Whether the parser is between `\Q` and `\E`.
    is_quoting: bool,
}

impl Parser<'_> {
    fn eat(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix.as_bytes()) else {
            return false;
        };
        self.rest = rest;
        true
    }

    /// Consumes the first of the prefixes in `table` that comes next, and returns its value.
    fn eat_one_of<T, const N: usize>(&mut self, table: [(&str, T); N]) -> Option<T> {
        for (prefix, value) in table {
            if self.eat(prefix) {
                return Some(value);
            }
        }
        None
    }

    fn byte(&mut self) -> Parsed<u8> {
        self.rest
            .split_off_first()
            .copied()
            .ok_or("the pattern ends unexpectedly")
    }

    fn number(&mut self, radix: u32, digits_max: usize) -> Option<u32> {
        let mut count = 0;
        let mut number = 0_u32;
        for byte in self.rest.iter().take(digits_max) {
            let Some(digit) = char::from(*byte).to_digit(radix) else {
                break;
            };
            number = number.saturating_mul(radix).saturating_add(digit);
            count += 1;
        }

        self.rest = &self.rest[count..];
        (count > 0).then_some(number)
    }

    /// Parses up to the end of the pattern or of the group.
    fn alternatives(&mut self, depth: usize) -> Parsed<String> {
        let mut text = String::new();
        let mut is_after_end_anchor = false;
        while let Some(&next) = self.rest.first()
            && (self.is_quoting || next != b')')
        {
            if self.is_quoting && self.eat(r"\E") {
                self.is_quoting = false;
            } else if !self.is_quoting && self.eat(r"\Q") {
                self.is_quoting = true;
            } else if !self.is_quoting && self.eat("|") {
                text.push('|');
                is_after_end_anchor = false;
            } else {
                let item = self.repeated(depth)?;
                if is_after_end_anchor && item != END {
                    return Err(AFTER_END);
                }
                is_after_end_anchor |= item.contains(END);
                text += &item;
            }
        }
        Ok(text)
    }

    /// Parses an anchor, or an item with an optional quantifier.
    fn repeated(&mut self, depth: usize) -> Parsed<String> {
        let anchors = [
            ("^", r"\A"),
            (r"\A", r"\A"),
            ("$", END),
            (r"\Z", END),
            (r"\z", r"\z"),
            (r"\b", r"\b"),
            (r"\B", r"\B"),
        ];
        if !self.is_quoting
            && let Some(anchor) = self.eat_one_of(anchors)
        {
            return Ok(anchor.to_owned());
        }

        let item = if !self.is_quoting && self.eat("(") {
            self.group(depth)?
        } else {
            self.one_byte()?.text()
        };
        // A quantifier after `\E` applies to the last quoted byte.
        if self.is_quoting && self.eat(r"\E") {
            self.is_quoting = false;
        }
        if self.is_quoting || item.is_empty() {
            return Ok(item);
        }

        let Some(Quantifier { min, max }) = self.quantifier()? else {
            return Ok(item);
        };
        if self.eat("+") {
            return Err("possessive quantifiers are not supported");
        }
        // A lazy quantifier matches the same terms.
        self.eat("?");

        if min > 1 && item.contains(END) {
            return Err(AFTER_END);
        }
        let max = max.map(|max| max.to_string()).unwrap_or_default();
        Ok(format!("{item}{{{min},{max}}}"))
    }

    fn quantifier(&mut self) -> Parsed<Option<Quantifier>> {
        let signs = [
            ("*", Quantifier { min: 0, max: None }),
            ("+", Quantifier { min: 1, max: None }),
            ("?", Quantifier { min: 0, max: Some(1) }),
        ];
        if let Some(quantifier) = self.eat_one_of(signs) {
            return Ok(Some(quantifier));
        }

        // Braces are literals unless they enclose only digits, commas and blanks.
        let inner = self
            .rest
            .iter()
            .skip(1)
            .take_while(|byte| b"0123456789, \t".contains(byte))
            .count();
        if inner == 0 || self.rest.get(inner + 1) != Some(&b'}') || !self.eat("{") {
            return Ok(None);
        }

        let invalid = "a count must be {N}, {N,} or {N,M}, with N <= M <= 65535";
        let min = self.number(10, inner).ok_or(invalid)?;
        let max = if self.eat(",") {
            self.number(10, inner)
        } else {
            Some(min)
        };
        let is_valid = self.eat("}") && (min..=REPEATS_MAX).contains(&max.unwrap_or(min));
        if is_valid {
            Ok(Some(Quantifier { min, max }))
        } else {
            Err(invalid)
        }
    }

    /// Parses what follows a `(`. The result is empty if the group only sets flags, which apply until the
    /// enclosing group ends.
    fn group(&mut self, depth: usize) -> Parsed<String> {
        if depth == DEPTH_MAX {
            return Err("groups are nested too deeply");
        }

        let outer = self.flags;
        if self.eat("?<") || self.eat("?P<") {
            let name = self.rest.iter().take_while(|byte| is_word(byte)).count();
            let name = self.rest.split_off(..name).unwrap_or_default();
            if name.first().is_none_or(u8::is_ascii_digit) || !self.eat(">") {
                return Err("the name of a group is invalid, or it is a look-behind, which is not supported");
            }
        } else if self.eat("?") {
            let mut is_on = true;
            loop {
                match self.byte()? {
                    b'i' => self.flags.ignores_case = is_on,
                    b's' => self.flags.is_dot_all = is_on,
                    // This flag swaps greedy and lazy quantifiers, which match the same terms.
                    b'U' => {}
                    b'-' if is_on => is_on = false,
                    b':' => break,
                    b')' => return Ok(String::new()),
                    _ => return Err("`(?` supports only `:`, names, and the flags i, s and U"),
                }
            }
        }

        let inner = self.alternatives(depth + 1)?;
        self.flags = outer;
        if self.eat(")") {
            Ok(format!("(?:{inner})"))
        } else {
            Err("a `(` has no `)`")
        }
    }

    fn one_byte(&mut self) -> Parsed<ByteSet> {
        if !self.is_quoting && self.quantifier()?.is_some() {
            return Err("a quantifier has nothing to repeat");
        }

        let set = match self.byte()? {
            byte if self.is_quoting => ByteSet::from(byte),
            b'.' => ByteSet::of(|byte| self.flags.is_dot_all || *byte != b'\n'),
            b'[' => return self.class(),
            b'\\' => self.escape()?,
            byte => ByteSet::from(byte),
        };
        Ok(self.with_other_case(&set))
    }

    /// Adds the other case of each letter in `set`, if case is ignored.
    fn with_other_case(&self, set: &ByteSet) -> ByteSet {
        let has_either = |byte: &u8| set.has(byte.to_ascii_lowercase()) || set.has(byte.to_ascii_uppercase());
        ByteSet::of(|byte| {
            if self.flags.ignores_case {
                has_either(byte)
            } else {
                set.has(*byte)
            }
        })
    }

    /// Parses what follows a `[`.
    fn class(&mut self) -> Parsed<ByteSet> {
        if self.is_at_posix_class() {
            return Err("a class such as [:alpha:] must be inside brackets");
        }

        let is_negated = self.eat("^");
        let mut set = ByteSet::of(|_| false);
        // The first member is read before looking for the end, because a leading `]` is a literal.
        loop {
            let mut member = self.member()?;
            if !self.rest.starts_with(b"-]") && self.eat("-") {
                member = match (member.only(), self.member()?.only()) {
                    (Some(from), Some(to)) if from <= to => ByteSet::of(|byte| (from..=to).contains(byte)),
                    _ => return Err("a range must go from one byte to a higher one"),
                };
            }

            set = ByteSet::of(|byte| set.has(*byte) || member.has(*byte));
            if self.eat("]") {
                return Ok(self.with_other_case(&set).negated_if(is_negated));
            }
        }
    }

    fn member(&mut self) -> Parsed<ByteSet> {
        match self.byte()? {
            b'[' if self.is_at_posix_class() => self.posix_class(),
            b'\\' => self.escape(),
            byte => Ok(byte.into()),
        }
    }

    /// Returns whether what follows a `[` has the form `[:alpha:]`, `[.a.]` or `[=a=]`.
    fn is_at_posix_class(&self) -> bool {
        let [mark @ (b':' | b'.' | b'='), rest @ ..] = self.rest else {
            return false;
        };
        let end = rest.windows(2).find(|pair| pair[1] == b']' && pair[0] != b'\\');
        rest.first() != Some(&b']') && end.is_some_and(|pair| pair[0] == *mark)
    }

    fn posix_class(&mut self) -> Parsed<ByteSet> {
        let classes = [
            ("alnum:]", u8::is_ascii_alphanumeric as fn(&u8) -> bool),
            ("alpha:]", u8::is_ascii_alphabetic),
            ("ascii:]", u8::is_ascii),
            ("blank:]", |byte| b" \t".contains(byte)),
            ("cntrl:]", u8::is_ascii_control),
            ("digit:]", u8::is_ascii_digit),
            ("graph:]", u8::is_ascii_graphic),
            ("lower:]", u8::is_ascii_lowercase),
            ("print:]", |byte| (b' '..=b'~').contains(byte)),
            ("punct:]", u8::is_ascii_punctuation),
            ("space:]", is_space),
            ("upper:]", u8::is_ascii_uppercase),
            ("word:]", is_word),
            ("xdigit:]", u8::is_ascii_hexdigit),
        ];

        let unknown = "the POSIX class is unknown";
        if !self.eat(":") {
            return Err(unknown);
        }
        let is_negated = self.eat("^");
        let has = self.eat_one_of(classes).ok_or(unknown)?;
        Ok(self.with_other_case(&ByteSet::of(has)).negated_if(is_negated))
    }

    /// Parses what follows a backslash, if it matches a single byte.
    fn escape(&mut self) -> Parsed<ByteSet> {
        let letter = self.byte()?;
        let class = |has: fn(&u8) -> bool| Ok(ByteSet::of(has).negated_if(letter.is_ascii_uppercase()));
        let number = match letter {
            b'd' | b'D' => return class(u8::is_ascii_digit),
            b'w' | b'W' => return class(is_word),
            b's' | b'S' => return class(is_space),
            b'h' | b'H' => return class(|byte| b"\t \xa0".contains(byte)),
            b'v' | b'V' => return class(|byte| b"\n\x0b\x0c\r\x85".contains(byte)),
            b'a' => Some(0x07),
            b'b' => Some(0x08),
            b't' => Some(0x09),
            b'n' => Some(0x0a),
            b'f' => Some(0x0c),
            b'r' => Some(0x0d),
            b'e' => Some(0x1b),
            b'0' => self.number(8, 2).or(Some(0)),
            b'x' if self.eat("{") => match self.number(16, 8) {
                Some(number) if self.eat("}") => Some(number),
                _ => None,
            },
            b'x' => self.number(16, 2),
            b'1'..=b'9' => return Err("back references are not supported"),
            _ if letter.is_ascii_alphabetic() => return Err("it contains an unsupported escape"),
            _ => Some(letter.into()),
        };

        let byte = number.and_then(|number| u8::try_from(number).ok());
        byte.map(ByteSet::from)
            .ok_or(r"\x must specify a byte, from \x00 to \xff")
    }
}

fn is_word(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || *byte == b'_'
}

fn is_space(byte: &u8) -> bool {
    b" \t\n\x0b\x0c\r".contains(byte)
}

struct ByteSet([bool; 256]);

impl From<u8> for ByteSet {
    fn from(only: u8) -> Self {
        Self::of(|byte| *byte == only)
    }
}

impl ByteSet {
    fn of(has: impl Fn(&u8) -> bool) -> Self {
        Self(std::array::from_fn(|byte| has(&(byte as u8))))
    }

    fn has(&self, byte: u8) -> bool {
        self.0[usize::from(byte)]
    }

    fn negated_if(&self, is_negated: bool) -> Self {
        Self(self.0.map(|has| has != is_negated))
    }

    fn bytes(&self) -> Vec<u8> {
        (0..=u8::MAX).filter(|byte| self.has(*byte)).collect()
    }

    fn only(&self) -> Option<u8> {
        <[u8; 1]>::try_from(self.bytes()).ok().map(|[byte]| byte)
    }

    /// Formats the set as a class of the `regex` crate.
    fn text(&self) -> String {
        let mut ranges = String::new();
        for run in self.bytes().chunk_by(|byte, next| *byte == next - 1) {
            _ = write!(ranges, r"\x{:02x}-\x{:02x}", run[0], run[run.len() - 1]);
        }
        if ranges.is_empty() {
            r"[^\x00-\xff]".to_owned()
        } else {
            format!("[{ranges}]")
        }
    }
}
