//! [`Credentials`]: what the command presents to a server, and where it reads each part from.

use std::io::IsTerminal as _;
use std::path::PathBuf;

use trimaran_api::client::basic_authorization;
use trimaran_security::Secret;

use crate::failure::{Failure, Result};
use crate::{files, password};

/// A password, token, key or certificate, or the file that holds it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Material {
    File(PathBuf),
    Inline(Secret),
}

/// The source of the `Authorization` header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Login {
    /// HTTP Basic. Without a password, the command prompts for one.
    Password {
        user: String,
        password: Option<Material>,
    },
    /// A bearer token.
    Token(Material),
}

/// A login, a client certificate, both or neither.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Credentials {
    pub(crate) login: Option<Login>,
    /// The private key and the certificate chain, in PEM format.
    pub(crate) certificate: Option<Material>,
}

impl Material {
    /// Creates a value that is not stored in a file of its own.
    pub(crate) fn inline(text: &str) -> Self {
        Self::Inline(Secret::new(text))
    }

    /// Returns the value, without the line break that ends a file.
    pub(crate) fn read(&self) -> Result<String> {
        match self {
            Self::File(path) => files::read_value(path),
            Self::Inline(value) => Ok(value.expose().to_owned()),
        }
    }

    /// Returns the file's path, or a placeholder that does not reveal an inline value.
    pub(crate) fn location(&self) -> String {
        match self {
            Self::File(path) => path.display().to_string(),
            Self::Inline(_) => "(inline)".to_owned(),
        }
    }
}

impl Login {
    /// Returns the value of the `Authorization` header. It may prompt for the password.
    pub(super) fn authorization(&self) -> Result<String> {
        match self {
            Self::Token(token) => Ok(format!("Bearer {}", token.read()?.trim())),
            Self::Password { user, .. } if user.contains(':') => {
                Err(Failure::usage("the name in --user cannot contain a colon")
                    .try_next("the name without the prefix 'User:'"))
            }
            Self::Password { user, password } => {
                let password = match password {
                    Some(password) => password.read()?,
                    None => prompt_for_password(user)?,
                };
                Ok(basic_authorization(user, &password))
            }
        }
    }
}

impl Credentials {
    /// Returns whether there is nothing to present.
    pub(crate) const fn is_empty(&self) -> bool {
        self.login.is_none() && self.certificate.is_none()
    }

    /// Returns the name of the user that logs in with a password.
    pub(crate) fn user(&self) -> Option<&str> {
        match &self.login {
            Some(Login::Password { user, .. }) => Some(user),
            _ => None,
        }
    }
}

fn prompt_for_password(user: &str) -> Result<String> {
    // The prompt uses the controlling terminal, so standard input may be a pipe with records.
    if !std::io::stderr().is_terminal() {
        return Err(Failure::usage(format!(
            "no password is set for logging in as '{user}', and there is no terminal to prompt on"
        ))
        .try_next("--password-file FILE, or set TRIMARAN_PASSWORD"));
    }
    password::prompt(&format!("Password to log in as {user}: "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authorization_ignores_the_line_break_at_the_end_of_a_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "open sesame\r\n").unwrap();
        let material = Material::File(file.path().to_owned());
        let login = |user: &str| Login::Password {
            user: user.to_owned(),
            password: Some(material.clone()),
        };
        let header = login("Aladdin").authorization().unwrap();
        assert_eq!(header, "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
        assert!(login("User:Aladdin").authorization().is_err());
        let header = Login::Token(material).authorization().unwrap();
        assert_eq!(header, "Bearer open sesame");
    }
}
