//! [`Scanner`]: reads the words, strings and symbols of `.proto` source.

/// Limits a name or a number, because every use copies it.
const WORD_BYTES_MAX: usize = 1024;

/// A position in the source. Every method first skips white space and comments.
#[derive(Clone, Copy)]
pub(super) struct Scanner<'a> {
    text: &'a str,
    pub(super) position: usize,
}

impl<'a> Scanner<'a> {
    pub(super) const fn new(text: &'a str) -> Self {
        Self { text, position: 0 }
    }

    fn rest(&mut self) -> &'a str {
        let mut rest = &self.text[self.position..];
        loop {
            rest = rest.trim_start();
            if rest.starts_with("//") || rest.starts_with('#') {
                rest = rest.split_once('\n').map_or("", |(_, after)| after);
            } else if let Some((_, after)) =
                rest.strip_prefix("/*").and_then(|it| it.split_once("*/"))
            {
                rest = after;
            } else {
                self.position = self.text.len() - rest.len();
                return rest;
            }
        }
    }

    pub(super) fn peek(&mut self) -> Option<char> {
        self.rest().chars().next()
    }

    /// Consumes an ASCII symbol if it is next.
    pub(super) fn skip(&mut self, symbol: char) -> bool {
        let is_next = self.peek() == Some(symbol);
        self.position += usize::from(is_next);
        is_next
    }

    pub(super) fn expect(&mut self, symbol: char) -> Result<(), String> {
        match self.skip(symbol) {
            true => Ok(()),
            false => Err(self.expected(&format!("'{symbol}'"))),
        }
    }

    fn peek_word(&mut self) -> &'a str {
        let rest = self.rest();
        let is_part = |next: char| next.is_ascii_alphanumeric() || "_.+-".contains(next);
        &rest[..rest.find(|next| !is_part(next)).unwrap_or(rest.len())]
    }

    /// Consumes and returns the next word if it is one of `keywords`, and otherwise returns "".
    pub(super) fn keyword(&mut self, keywords: &[&'static str]) -> &'static str {
        let word = self.peek_word();
        let keyword = keywords
            .iter()
            .copied()
            .find(|it| *it == word)
            .unwrap_or_default();
        self.position += keyword.len();
        keyword
    }

    pub(super) fn skip_keyword(&mut self, keyword: &'static str) -> bool {
        !self.keyword(&[keyword]).is_empty()
    }

    /// Reads a number, a boolean or an enum value.
    pub(super) fn word(&mut self) -> Result<String, String> {
        let sign = if self.skip('-') { "-" } else { "" };
        let word = self.peek_word();
        if word.is_empty() || word.len() > WORD_BYTES_MAX {
            return Err(self.expected("a value"));
        }
        self.position += word.len();
        Ok(format!("{sign}{word}"))
    }

    pub(super) fn identifier(&mut self) -> Result<String, String> {
        let rest = self.rest();
        let end = rest.find(|next: char| !next.is_ascii_alphanumeric() && next != '_');
        let name = &rest[..end.unwrap_or(rest.len())];
        if !name.starts_with(|first: char| !first.is_ascii_digit()) {
            return Err(self.expected("a name"));
        }
        self.position += name.len();
        self.limited(name.to_owned())
    }

    /// Reads identifiers that are separated by dots, and that may start with one.
    pub(super) fn name(&mut self) -> Result<String, String> {
        self.dotted(Self::identifier)
    }

    /// Reads the name of a package, or of a type that may begin with one.
    pub(super) fn packaged_name(&mut self) -> Result<String, String> {
        self.dotted(Self::package_part)
    }

    fn package_part(&mut self) -> Result<String, String> {
        let rest = self.rest();
        let end = rest.find(|next| !is_package_character(next));
        let part = &rest[..end.unwrap_or(rest.len())];
        if part.is_empty() {
            return Err(self.expected("a name"));
        }
        self.position += part.len();
        self.limited(part.to_owned())
    }

    fn dotted(&mut self, part: fn(&mut Self) -> Result<String, String>) -> Result<String, String> {
        let mut name = match self.peek() {
            Some('.') => String::new(),
            _ => part(self)?,
        };
        while self.skip('.') {
            name.push('.');
            name += &part(self)?;
        }
        self.limited(name)
    }

    fn limited(&self, name: String) -> Result<String, String> {
        if name.len() > WORD_BYTES_MAX {
            return Err(self.error(&format!("a name is longer than {WORD_BYTES_MAX} bytes")));
        }
        Ok(name)
    }

    pub(super) fn is_at_string(&mut self) -> bool {
        matches!(self.peek(), Some('"' | '\''))
    }

    /// Reads and joins adjacent string literals.
    pub(super) fn bytes(&mut self) -> Result<Vec<u8>, String> {
        if !self.is_at_string() {
            return Err(self.expected("a string"));
        }
        let mut bytes = Vec::new();
        while self.is_at_string() {
            let rest = read_literal(self.rest().as_bytes(), &mut bytes)
                .ok_or_else(|| self.error("a string is not closed, or has an invalid escape"))?;
            self.position = self.text.len() - rest.len();
        }
        Ok(bytes)
    }

    pub(super) fn string(&mut self) -> Result<String, String> {
        String::from_utf8(self.bytes()?).map_err(|_| self.error("a string is not valid UTF-8"))
    }

    pub(super) fn expected(&mut self, expected: &str) -> String {
        let found = match self.rest().split_whitespace().next() {
            Some(next) => format!("'{next:.32}'"),
            None => "the end of the file".to_owned(),
        };
        self.error(&format!("expected {expected}, but found {found}"))
    }

    pub(super) fn error(&self, message: &str) -> String {
        let before = &self.text[..self.position];
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|it| *it != '\n').count() + 1;
        format!("line {line}:{column}: {message}")
    }
}

/// Kafka Connect names packages after topics, and Java does not check them. So each part of a package may
/// have hyphens, and may start with a digit.
pub(super) const fn is_package_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '_' | '-')
}

/// Appends the content of the literal at the start of `input`, and returns the rest of the input.
fn read_literal<'a>(input: &'a [u8], out: &mut Vec<u8>) -> Option<&'a [u8]> {
    let (quote, mut input) = input.split_first()?;
    loop {
        match *input.split_off_first()? {
            b'\\' => read_escape(&mut input, out)?,
            byte if byte == *quote => return Some(input),
            byte => out.push(byte),
        }
    }
}

fn read_escape(input: &mut &[u8], out: &mut Vec<u8>) -> Option<()> {
    if matches!(input.first()?, b'0'..=b'7') {
        out.push(read_digits(input, 8, 3)?.try_into().ok()?);
        return Some(());
    }
    match *input.split_off_first()? {
        b'x' | b'X' => out.push(read_digits(input, 16, 2)?.try_into().ok()?),
        letter @ (b'u' | b'U') => {
            let code = read_digits(input, 16, if letter == b'u' { 4 } else { 8 })?;
            out.extend(char::from_u32(code)?.encode_utf8(&mut [0; 4]).bytes());
        }
        letter => {
            let control = (7..).zip(b"abtnvfr").find(|(_, name)| **name == letter);
            out.push(control.map_or(letter, |(code, _)| code));
        }
    }
    Some(())
}

fn read_digits(input: &mut &[u8], radix: u32, count_max: usize) -> Option<u32> {
    let is_digit = |byte: &&u8| char::from(**byte).is_digit(radix);
    let count = input.iter().take(count_max).take_while(is_digit).count();
    u32::from_str_radix(str::from_utf8(input.split_off(..count)?).ok()?, radix).ok()
}
