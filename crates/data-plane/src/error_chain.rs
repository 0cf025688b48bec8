//! Formats an error and its sources on one line.

use std::error::Error;

/// Joins the messages of `error` and its sources, omitting repeats.
pub(crate) fn error_chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let message = error.to_string();
        // Some errors already include their source's message.
        if !text.contains(&message) {
            text.push_str(": ");
            text.push_str(&message);
        }
        cause = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    #[derive(Debug, thiserror::Error)]
    #[error("cannot start")]
    struct Outer(#[source] Middle);

    #[derive(Debug, thiserror::Error)]
    #[error("cannot open: {0}")]
    struct Middle(#[source] io::Error);

    #[test]
    fn each_cause_appears_once() {
        let error = Outer(Middle(io::Error::other("no such disk")));
        assert_eq!(
            error_chain(&error),
            "cannot start: cannot open: no such disk"
        );
    }
}
