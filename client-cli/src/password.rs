//! Generates passwords, and reads them from the terminal.

use rand::distr::{Alphanumeric, SampleString as _};

use crate::failure::{Failure, Result};

/// The length of a generated password, which gives 142 random bits.
const GENERATED_LENGTH: usize = 24;

/// Returns a random password of letters and digits, which needs no quoting in any file or shell.
pub(crate) fn generate() -> String {
    Alphanumeric.sample_string(&mut rand::rng(), GENERATED_LENGTH)
}

/// Reads a password from the terminal without showing it.
pub(crate) fn prompt(text: &str) -> Result<String> {
    rpassword::prompt_password(text)
        .map_err(|error| Failure::failed(format!("cannot read the password: {error}")))
}
