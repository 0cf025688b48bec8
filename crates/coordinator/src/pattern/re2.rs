//! [`translate`]: rewrites a pattern from the syntax of RE2/J into that of the `regex` crate.
//!
//! The two syntaxes look alike, but differ in both directions:
//!
//! | pattern | RE2/J | `regex` |
//! |---|---|---|
//! | `\Q…\E`, `\101`, `\p{^L}`, `a{,2}`, `a{` | quoted text, octal, negation, literals | errors |
//! | `[[a]`, `[a&&b]`, `[a--b]`, `[a~~b]` | characters and ranges | nested classes and set operations |
//! | `\d`, `\s`, `\w`, `\b` | ASCII | Unicode |
//! | `\<`, `\>` | literals | word boundaries |
//! | `a**`, `a{1001}`, `(?x)`, `\u0041`, `\p{Letter}` | errors | valid |
//!
//! The translation therefore copies nothing unparsed. It keeps only what decides whether a name matches, so
//! groups do not capture and repetitions are greedy.

use std::collections::BTreeSet;

const REPEAT_COUNT_MAX: u32 = 1_000;

const POSIX_CLASSES: [&str; 14] = [
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct",
    "space", "upper", "word", "xdigit",
];

/// Unicode's general categories, except for the surrogates, which no Rust string contains.
const CATEGORIES: [&str; 35] = [
    "C", "Cc", "Cf", "Co", "L", "Ll", "Lm", "Lo", "Lt", "Lu", "M", "Mc", "Me", "Mn", "N", "Nd",
    "Nl", "No", "P", "Pc", "Pd", "Pe", "Pf", "Pi", "Po", "Ps", "S", "Sc", "Sk", "Sm", "So", "Z",
    "Zl", "Zp", "Zs",
];

/// A class that contains no character.
const EMPTY_CLASS: &str = r"\P{Any}";

/// Why RE2/J would reject a pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum SyntaxError {
    #[error("unbalanced parentheses")]
    Parentheses,
    #[error("a character class lacks its closing ']'")]
    UnclosedClass,
    #[error("a character class has an unknown name or an inverted range")]
    Class,
    #[error("invalid escape sequence; back-references are not supported")]
    Escape,
    #[error("invalid flags after '(?'; look-around is not supported")]
    Flags,
    #[error("a group name is invalid or used twice")]
    GroupName,
    #[error("a repetition operator has nothing to repeat")]
    MissingOperand,
    #[error("a repetition operator follows another one")]
    NestedRepetition,
    #[error("repeat counts must be in ascending order and at most {REPEAT_COUNT_MAX}")]
    RepeatCount,
}

type Parsed<T> = Result<T, SyntaxError>;

/// The flags that affect whether a name matches.
#[derive(Debug, Clone, Copy, Default)]
struct Flags {
    ignore_case: bool,
    multi_line: bool,
    dot_matches_newline: bool,
}

#[derive(Debug, Default)]
struct Translator<'a> {
    /// The part of the pattern that is not parsed yet.
    rest: &'a str,
    output: String,
    flags: Flags,
    /// For each open group, the flags to restore at its end.
    open_groups: Vec<Flags>,
    group_names: BTreeSet<&'a str>,
    /// Whether the output ends with an expression that can be repeated.
    has_operand: bool,
}

/// Returns a pattern for the `regex` crate that matches the same texts as `pattern` does in RE2/J.
pub(super) fn translate(pattern: &str) -> Parsed<String> {
    let mut translator = Translator {
        rest: pattern,
        ..Translator::default()
    };
    let mut follows_repetition = false;
    while let Some(next) = translator.next_char() {
        translator.token(next, follows_repetition)?;
        // RE2/J counts '{' as an operator here even if it turned out to be a literal.
        follows_repetition = matches!(next, '*' | '+' | '?' | '{');
    }
    if !translator.open_groups.is_empty() {
        return Err(SyntaxError::Parentheses);
    }
    Ok(translator.output)
}

impl<'a> Translator<'a> {
    fn next_char(&mut self) -> Option<char> {
        let mut chars = self.rest.chars();
        let next = chars.next()?;
        self.rest = chars.as_str();
        Some(next)
    }

    /// Consumes `prefix` if the rest starts with it.
    fn consume(&mut self, prefix: &str) -> bool {
        let rest = self.rest.strip_prefix(prefix);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    /// Consumes everything up to and including `end`, and returns the text before it.
    fn consume_until(&mut self, end: &str) -> Option<&'a str> {
        let (text, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(text)
    }

    fn token(&mut self, first: char, follows_repetition: bool) -> Parsed<()> {
        match first {
            '(' => self.open_group()?,
            ')' => {
                self.flags = self.open_groups.pop().ok_or(SyntaxError::Parentheses)?;
                self.push_operand(")");
            }
            '|' => {
                self.output.push('|');
                self.has_operand = false;
            }
            '^' if self.flags.multi_line => self.push_operand("(?m:^)"),
            '$' if self.flags.multi_line => self.push_operand("(?m:$)"),
            '.' if self.flags.dot_matches_newline => self.push_operand("(?s:.)"),
            '^' | '$' | '.' => self.push_operand(&first.to_string()),
            '[' => self.bracket_class()?,
            '*' | '+' => self.repeat(&first.to_string(), follows_repetition)?,
            // A plain '?' would make a preceding repetition lazy instead of optional.
            '?' => self.repeat("{0,1}", follows_repetition)?,
            '{' => match self.repeat_counts()? {
                Some(counts) => self.repeat(&counts, follows_repetition)?,
                None => self.push_literal(first.into()),
            },
            '\\' => self.escape()?,
            _ => self.push_literal(first.into()),
        }
        Ok(())
    }

    fn push_operand(&mut self, operand: &str) {
        self.output.push_str(operand);
        self.has_operand = true;
    }

    /// Pushes a class with these items. Flags are applied to each operand separately, because in RE2/J a
    /// repetition can reach back over a flag change, as in `a(?i)*`.
    fn push_class(&mut self, items: &str) {
        if self.flags.ignore_case {
            self.push_operand(&format!("(?i:[{items}])"));
        } else {
            self.push_operand(&format!("[{items}]"));
        }
    }

    fn push_literal(&mut self, code_point: u32) {
        match char::from_u32(code_point) {
            Some(literal) if literal.is_ascii_alphanumeric() && !self.flags.ignore_case => {
                self.push_operand(&literal.to_string());
            }
            _ => self.push_class(&class_range(code_point, code_point)),
        }
    }

    fn repeat(&mut self, operator: &str, follows_repetition: bool) -> Parsed<()> {
        if follows_repetition {
            return Err(SyntaxError::NestedRepetition);
        }
        if !self.has_operand {
            return Err(SyntaxError::MissingOperand);
        }
        self.consume("?");
        self.output.push_str(operator);
        Ok(())
    }

    /// Parses `n}`, `n,}` or `n,m}` after a `{`. Returns `None` and consumes nothing for any other text.
    fn repeat_counts(&mut self) -> Parsed<Option<String>> {
        let Some((counts, rest)) = self.rest.split_once('}') else {
            return Ok(None);
        };
        let (min, max) = match counts.split_once(',') {
            Some((min, max)) if !max.is_empty() => (min, max),
            Some((min, _)) => (min, min),
            None => (counts, counts),
        };
        let (Some(min), Some(max)) = (repeat_count(min), repeat_count(max)) else {
            return Ok(None);
        };
        if min > max || max > REPEAT_COUNT_MAX {
            return Err(SyntaxError::RepeatCount);
        }
        self.rest = rest;
        Ok(Some(format!("{{{counts}}}")))
    }

    /// Parses what follows a `(`: a group, or a change of flags.
    fn open_group(&mut self) -> Parsed<()> {
        let outer_flags = self.flags;
        if self.consume("?P<") || self.consume("?<") {
            let name = self.consume_until(">").ok_or(SyntaxError::GroupName)?;
            if !is_word(name) || !self.group_names.insert(name) {
                return Err(SyntaxError::GroupName);
            }
        } else if self.consume("?") && self.change_flags()? == ')' {
            return Ok(());
        }
        self.open_groups.push(outer_flags);
        self.output.push_str("(?:");
        self.has_operand = false;
        Ok(())
    }

    /// Parses the flags after `(?`, and returns the `)` or `:` that ends them.
    fn change_flags(&mut self) -> Parsed<char> {
        let (mut enable, mut follows_minus) = (true, false);
        loop {
            let next = self.next_char().ok_or(SyntaxError::Flags)?;
            match next {
                'i' => self.flags.ignore_case = enable,
                'm' => self.flags.multi_line = enable,
                's' => self.flags.dot_matches_newline = enable,
                'U' => {}
                '-' if enable => enable = false,
                ')' | ':' if !follows_minus => return Ok(next),
                _ => return Err(SyntaxError::Flags),
            }
            follows_minus = next == '-';
        }
    }

    /// Parses what follows a backslash outside a class.
    fn escape(&mut self) -> Parsed<()> {
        let escaped = self.next_char().ok_or(SyntaxError::Escape)?;
        match escaped {
            'A' | 'z' => self.push_operand(&format!(r"\{escaped}")),
            'b' | 'B' => self.push_operand(&format!(r"(?-u:\{escaped})")),
            'Q' => {
                let quoted = self.consume_until(r"\E");
                let quoted = quoted.unwrap_or_else(|| std::mem::take(&mut self.rest));
                for literal in quoted.chars() {
                    self.push_literal(literal.into());
                }
            }
            _ => match self.escaped_class(escaped)? {
                Some(class) => self.push_class(&class),
                None => {
                    let code_point = self.escaped_character(escaped)?;
                    self.push_literal(code_point);
                }
            },
        }
        Ok(())
    }

    /// Parses an escape sequence that stands for a class. Returns `None` and consumes nothing for others.
    fn escaped_class(&mut self, escaped: char) -> Parsed<Option<String>> {
        let items = match escaped {
            'd' | 'D' => "0-9".to_owned(),
            's' | 'S' => r"\t\n\f\r ".to_owned(),
            'w' | 'W' => "0-9A-Za-z_".to_owned(),
            'p' | 'P' => self.unicode_class()?,
            _ => return Ok(None),
        };
        let negation = if escaped.is_uppercase() { "^" } else { "" };
        Ok(Some(format!("[{negation}{items}]")))
    }

    /// Parses the name after `\p` or `\P`.
    fn unicode_class(&mut self) -> Parsed<String> {
        let name = match self.next_char().ok_or(SyntaxError::Class)? {
            '{' => self
                .consume_until("}")
                .ok_or(SyntaxError::Class)?
                .to_owned(),
            letter => letter.to_string(),
        };
        let (negation, name) = split_negation(&name);
        let class = if name == "Any" || CATEGORIES.contains(&name) {
            format!(r"\p{{{name}}}")
        } else if name == "Cs" {
            EMPTY_CLASS.to_owned()
        } else if is_word(name) && name.starts_with(char::is_uppercase) {
            // The `regex` crate rejects the name unless it is a Unicode script.
            format!(r"\p{{sc={name}}}")
        } else {
            return Err(SyntaxError::Class);
        };
        Ok(format!("[{negation}{class}]"))
    }

    /// Parses an escape sequence that stands for one character, and returns the code point.
    fn escaped_character(&mut self, escaped: char) -> Parsed<u32> {
        let octal_digits = self.rest.bytes().take(2);
        let octal_digits = octal_digits.take_while(|byte| matches!(byte, b'0'..=b'7'));
        let octal_digits = octal_digits.count();
        match escaped {
            // A single digit other than 0 would be a back-reference.
            '0'..='7' if escaped == '0' || octal_digits > 0 => {
                let (digits, rest) = self.rest.split_at(octal_digits);
                self.rest = rest;
                code_point(&format!("{escaped}{digits}"), 8)
            }
            'x' if self.consume("{") => code_point(self.consume_until("}").unwrap_or_default(), 16),
            'x' => {
                let (digits, rest) = self.rest.split_at_checked(2).ok_or(SyntaxError::Escape)?;
                self.rest = rest;
                code_point(digits, 16)
            }
            'a' => Ok(0x07),
            'f' => Ok(0x0c),
            'n' => Ok(0x0a),
            'r' => Ok(0x0d),
            't' => Ok(0x09),
            'v' => Ok(0x0b),
            _ if escaped.is_ascii_alphanumeric() => Err(SyntaxError::Escape),
            _ => Ok(escaped.into()),
        }
    }

    /// Parses what follows a `[`.
    fn bracket_class(&mut self) -> Parsed<()> {
        let mut items = String::from(if self.consume("^") { "^" } else { "" });
        // A ']' in the first position is a literal.
        loop {
            items.push_str(&self.class_item()?);
            if self.consume("]") {
                self.push_class(&items);
                return Ok(());
            }
        }
    }

    fn class_item(&mut self) -> Parsed<String> {
        if self.rest.starts_with("[:")
            && let Some(start) = self.consume_until(":]")
        {
            let (negation, name) = split_negation(start.strip_prefix("[:").unwrap_or_default());
            if !POSIX_CLASSES.contains(&name) {
                return Err(SyntaxError::Class);
            }
            return Ok(format!("[:{negation}{name}:]"));
        }
        let start = self.rest;
        if self.consume(r"\")
            && let Some(escaped) = self.next_char()
            && let Some(class) = self.escaped_class(escaped)?
        {
            return Ok(class);
        }
        self.rest = start;
        let low = self.class_character()?;
        let is_range = !self.rest.starts_with("-]") && self.consume("-");
        let high = if is_range {
            self.class_character()?
        } else {
            low
        };
        if high < low {
            return Err(SyntaxError::Class);
        }
        Ok(class_range(low, high))
    }

    fn class_character(&mut self) -> Parsed<u32> {
        match self.next_char().ok_or(SyntaxError::UnclosedClass)? {
            '\\' => {
                let escaped = self.next_char().ok_or(SyntaxError::Escape)?;
                self.escaped_character(escaped)
            }
            literal => Ok(literal.into()),
        }
    }
}

/// A range of code points as an item of a class. The crate does not accept surrogates as bounds.
fn class_range(low: u32, high: u32) -> String {
    let low = char::from_u32(low).map_or(0xe000, u32::from);
    let high = char::from_u32(high).map_or(0xd7ff, u32::from);
    if low > high {
        return EMPTY_CLASS.to_owned();
    }
    format!(r"\x{{{low:x}}}-\x{{{high:x}}}")
}

fn code_point(digits: &str, radix: u32) -> Parsed<u32> {
    let value = u32::from_str_radix(digits, radix).ok();
    let value = value.filter(|value| !digits.starts_with('+') && *value <= char::MAX.into());
    value.ok_or(SyntaxError::Escape)
}

/// Parses a decimal number without leading zeros; one that overflows is returned as the largest.
fn repeat_count(digits: &str) -> Option<u32> {
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    let has_leading_zero = digits.len() > 1 && digits.starts_with('0');
    (is_number && !has_leading_zero).then(|| digits.parse().unwrap_or(u32::MAX))
}

/// Splits a leading `^` from the name of a class.
fn split_negation(name: &str) -> (&str, &str) {
    name.split_at(usize::from(name.starts_with('^')))
}

fn is_word(text: &str) -> bool {
    let is_word_byte = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    !text.is_empty() && text.bytes().all(is_word_byte)
}
