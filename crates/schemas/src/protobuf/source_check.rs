//! Bounds the nesting of `.proto` source before the recursive parser sees it.

use std::iter::Peekable;
use std::str::Chars;

use crate::limits::SCHEMA_DEPTH_MAX;

/// Each part of an option's name nests a message. With [`SCHEMA_DEPTH_MAX`] levels in the value,
/// an option stays within the 100 levels that `prost` decodes.
const OPTION_NAME_PARTS_MAX: usize = 32;

/// The parser copies the options of an `extensions` statement for each of its ranges.
const RANGES_WITH_OPTIONS_MAX: usize = 4;

/// Checks `text` and replaces its comments with spaces, so that the parser cannot disagree with
/// this check about where a comment ends. Lines and columns are preserved.
pub(super) fn strip_comments(text: &str) -> Result<String, String> {
    let mut scanner = Scanner {
        input: text.chars().peekable(),
        out: String::with_capacity(text.len()),
        closers: Vec::new(),
        dots: 0,
        commas: 0,
    };
    match scanner.scan() {
        Ok(()) => Ok(scanner.out),
        Err(cause) => Err(format!(
            "line {}: {cause}",
            scanner.out.matches('\n').count() + 1
        )),
    }
}

struct Scanner<'a> {
    input: Peekable<Chars<'a>>,
    out: String,
    /// The closing brackets that are still expected, innermost last.
    closers: Vec<char>,
    /// Dots outside parentheses since the last `=`, `;`, `,`, `:` or brace.
    dots: usize,
    /// Commas since the last character that cannot be part of a list of ranges.
    commas: usize,
}

impl Scanner<'_> {
    fn scan(&mut self) -> Result<(), String> {
        while let Some(next) = self.input.next() {
            match (next, self.input.peek().copied()) {
                ('#', _) | ('/', Some('/')) => {
                    while self.input.next_if(|next| *next != '\n').is_some() {}
                }
                ('/', Some('*')) => self.skip_block_comment()?,
                ('"' | '\'', _) => self.copy_string(next)?,
                _ => {
                    self.track_brackets(next)?;
                    self.track_lists(next)?;
                    self.out.push(next);
                }
            }
        }
        Ok(())
    }

    fn track_brackets(&mut self, next: char) -> Result<(), String> {
        match next {
            '{' => self.closers.push('}'),
            '[' => self.closers.push(']'),
            '(' => self.closers.push(')'),
            '<' => self.closers.push('>'),
            _ => {}
        }
        if matches!(next, '}' | ']' | ')' | '>') && self.closers.pop() != Some(next) {
            return Err(format!("'{next}' has no matching opening bracket"));
        }
        if self.closers.len() > SCHEMA_DEPTH_MAX {
            return Err(format!(
                "the schema is nested deeper than {SCHEMA_DEPTH_MAX} levels"
            ));
        }
        Ok(())
    }

    fn track_lists(&mut self, next: char) -> Result<(), String> {
        let innermost = self.closers.last().copied();
        match next {
            '.' if innermost != Some(')') => self.dots += 1,
            '=' if self.dots >= OPTION_NAME_PARTS_MAX => {
                return Err(format!(
                    "a name has more than {OPTION_NAME_PARTS_MAX} parts"
                ));
            }
            '[' if self.commas >= RANGES_WITH_OPTIONS_MAX => {
                return Err(format!(
                    "more than {RANGES_WITH_OPTIONS_MAX} extension ranges share their options; \
                     split the statement"
                ));
            }
            '=' | ';' | ':' | '{' | '}' | ']' => (self.dots, self.commas) = (0, 0),
            ',' => (self.dots, self.commas) = (0, self.commas + 1),
            _ => {}
        }
        Ok(())
    }

    fn skip_block_comment(&mut self) -> Result<(), String> {
        self.input.next();
        self.out.push_str("  ");
        while let Some(next) = self.input.next() {
            self.out.push(if next == '\n' { '\n' } else { ' ' });
            if next == '*' && self.input.next_if_eq(&'/').is_some() {
                self.out.push(' ');
                return Ok(());
            }
        }
        Err("a comment is not closed".to_owned())
    }

    fn copy_string(&mut self, quote: char) -> Result<(), String> {
        self.out.push(quote);
        let mut escaped = false;
        while let Some(next) = self.input.next_if(|next| !matches!(next, '\n' | '\0')) {
            self.out.push(next);
            if next == quote && !escaped {
                return Ok(());
            }
            escaped = next == '\\' && !escaped;
        }
        Err("a string is not closed".to_owned())
    }
}
