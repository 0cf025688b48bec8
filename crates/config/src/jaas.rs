//! Reads the users, passwords and keytabs of Java's JAAS configuration. No error repeats the text, which has passwords.

use std::collections::BTreeMap;

const MODULE_PACKAGE: &str = "org.apache.kafka.common.security.";

/// Returns the text between the braces of each section of a JAAS file, by the section's name.
///
/// # Errors
/// Fails if the file is malformed.
pub fn sections(text: &str) -> Result<BTreeMap<String, &str>, &'static str> {
    let (mut input, mut sections) = (text.trim_start_matches('\u{feff}'), BTreeMap::new());
    loop {
        let name = match (token(&mut input)?, token(&mut input)?) {
            (Token::End, _) => return Ok(sections),
            (Token::Text(name), Token::Symbol('{')) => name,
            _ => return Err("expected a section such as KafkaServer { … };"),
        };
        let body = input;
        while !matches!(token(&mut input)?, Token::Symbol('}') | Token::End) {}
        let body = body[..body.len() - input.len()].strip_suffix('}');
        let is_closed = token(&mut input)? == Token::Symbol(';');
        sections.insert(
            name,
            body.filter(|_| is_closed)
                .ok_or("a section does not end with '};'")?,
        );
    }
}

/// Returns the passwords that the options `user_NAME` of `PlainLoginModule` define.
///
/// # Errors
/// Fails if the entries are malformed, or name a login module that is not built in.
pub fn plain_users(input: &str) -> Result<BTreeMap<String, String>, &'static str> {
    let entries = entries(input)?
        .into_iter()
        .filter(|it| it.module == Module::Plain);
    let users = entries
        .flat_map(|it| it.options)
        .filter_map(|(option, value)| {
            let user = option.strip_prefix("user_")?.to_owned();
            Some(check_password(value).map(|password| (user, password)))
        });
    users.collect()
}

/// Returns the name and the password with which the first entry that has both logs in. For OAUTHBEARER,
/// they are the client's id and secret.
///
/// # Errors
/// Fails as [`plain_users`] does.
pub fn own_credentials(input: &str) -> Result<Option<(String, String)>, &'static str> {
    for Entry { mut options, .. } in entries(input)? {
        for keys in [["username", "password"], ["clientId", "clientSecret"]] {
            if let [Some(user), Some(password)] = keys.map(|key| options.remove(key)) {
                return Ok(Some((user, check_password(password)?)));
            }
        }
    }
    Ok(None)
}

/// Returns the options of the first `Krb5LoginModule`, which are empty if there is none.
///
/// # Errors
/// Fails as [`plain_users`] does.
pub fn kerberos_options(input: &str) -> Result<BTreeMap<String, String>, &'static str> {
    let mut entries = entries(input)?.into_iter();
    let first = entries.find(|entry| entry.module == Module::Kerberos);
    Ok(first.map(|entry| entry.options).unwrap_or_default())
}

/// Returns the options of the first entry that is not for Kerberos, with which a client logs in.
///
/// # Errors
/// Fails as [`plain_users`] does, or if there is no such entry.
pub fn client_options(input: &str) -> Result<BTreeMap<String, String>, &'static str> {
    let mut entries = entries(input)?.into_iter();
    let first = entries.find(|entry| entry.module != Module::Kerberos);
    let options = first.map(|entry| entry.options);
    options.ok_or("there is no login module for PLAIN, SCRAM or OAUTHBEARER")
}

/// The name of a property must not become the password.
fn check_password(value: String) -> Result<String, &'static str> {
    match value.starts_with("${") && value.ends_with('}') {
        true => Err("a password refers to a system property or an undeclared provider"),
        false => Ok(value),
    }
}

/// The options of one login module.
struct Entry {
    module: Module,
    options: BTreeMap<String, String>,
}

#[derive(PartialEq, Eq)]
enum Module {
    Plain,
    ScramOrOAuthBearer,
    Kerberos,
}

fn entries(mut input: &str) -> Result<Vec<Entry>, &'static str> {
    const MALFORMED: &str = "expected entries such as MODULE required user_alice=\"password\";";
    let mut entries = Vec::new();
    loop {
        let module = match (token(&mut input)?, token(&mut input)?) {
            (Token::End, _) => return Ok(entries),
            (Token::Text(module), Token::Text(_flag)) => module,
            _ => return Err(MALFORMED),
        };
        let module = match module.strip_prefix(MODULE_PACKAGE) {
            Some("plain.PlainLoginModule") => Module::Plain,
            Some("scram.ScramLoginModule" | "oauthbearer.OAuthBearerLoginModule") => {
                Module::ScramOrOAuthBearer
            }
            _ if module.ends_with(".Krb5LoginModule") => Module::Kerberos,
            _ => {
                return Err(
                    "Java classes cannot be loaded; only the login modules for PLAIN, SCRAM, OAUTHBEARER and Kerberos are built in",
                );
            }
        };
        let mut options = BTreeMap::new();
        loop {
            let option = match token(&mut input)? {
                Token::Symbol(';') => break,
                Token::Text(option) => option,
                _ => return Err(MALFORMED),
            };
            let (Token::Symbol('='), Token::Text(value)) = (token(&mut input)?, token(&mut input)?)
            else {
                return Err(MALFORMED);
            };
            options.insert(option, value);
        }
        entries.push(Entry { module, options });
    }
}

#[derive(PartialEq, Eq)]
enum Token {
    Text(String),
    Symbol(char),
    End,
}

fn token(input: &mut &str) -> Result<Token, &'static str> {
    const SYMBOLS: &str = "{};=";
    loop {
        *input = input.trim_start();
        let end = match input.get(..2) {
            Some("//") => "\n",
            Some("/*") => "*/",
            _ => break,
        };
        *input = input[2..].split_once(end).map_or("", |(_, rest)| rest);
    }
    let mut characters = input.chars();
    let token = match characters.next() {
        None => Token::End,
        Some(symbol) if SYMBOLS.contains(symbol) => Token::Symbol(symbol),
        Some(quote @ ('"' | '\'')) => {
            Token::Text(quoted(&mut characters, quote).ok_or("a string is not closed")?)
        }
        Some(_) => {
            let end = input.find(|it: char| it.is_whitespace() || SYMBOLS.contains(it));
            let (word, rest) = input.split_at(end.unwrap_or(input.len()));
            characters = rest.chars();
            Token::Text(word.to_owned())
        }
    };
    *input = characters.as_str();
    Ok(token)
}

fn quoted(characters: &mut std::str::Chars<'_>, quote: char) -> Option<String> {
    let mut text = String::new();
    loop {
        text.push(match characters.next()? {
            '\\' => match characters.next()? {
                'n' => '\n',
                't' => '\t',
                other => other,
            },
            next if next == quote => return Some(text),
            next => next,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_come_only_from_the_plain_module_of_their_section() {
        let file = format!(
            "\u{feff}/* {{ */ KafkaServer {{\r\n {MODULE_PACKAGE}plain.PlainLoginModule required // user_old=\"x\"\r\n\
             password=\"node\" user_a = \"}};//\\\"\" user_b-c=word;\n\
             {MODULE_PACKAGE}scram.ScramLoginModule required user_d='x'; }};\nClient {{ Other required; }};"
        );
        let sections = sections(&file).unwrap();
        let users = [("a", "};//\""), ("b-c", "word")]
            .map(|(name, password)| (name.into(), password.into()));
        assert_eq!(plain_users(sections["KafkaServer"]), Ok(users.into()));
        assert!(plain_users(sections["Client"]).is_err());
        assert_eq!(own_credentials(sections["KafkaServer"]), Ok(None));
        let entry =
            format!("{MODULE_PACKAGE}scram.ScramLoginModule required username=a password=b;");
        assert_eq!(own_credentials(&entry), Ok(Some(("a".into(), "b".into()))));
    }

    #[test]
    fn kerberos_options_are_separate_from_those_of_other_modules() {
        let kerberos = "com.sun.security.auth.module.Krb5LoginModule required keyTab=k;";
        let both = format!("{kerberos} {MODULE_PACKAGE}plain.PlainLoginModule required user_a=b;");
        assert_eq!(plain_users(&both), Ok([("a".into(), "b".into())].into()));
        assert_eq!(
            kerberos_options(&both),
            Ok([("keyTab".into(), "k".into())].into())
        );
        assert_eq!(
            client_options(&both),
            Ok([("user_a".into(), "b".into())].into())
        );
        assert!(client_options(kerberos).is_err());
    }

    #[test]
    fn truncated_text_and_placeholders_are_rejected() {
        assert!(sections("KafkaServer { a required;").is_err());
        for options in [
            "user_a=\"x\"",
            "user_a=\"x;",
            "user_a;",
            "user_a=\"${secret}\";",
        ] {
            assert!(
                plain_users(&format!(
                    "{MODULE_PACKAGE}plain.PlainLoginModule required {options}"
                ))
                .is_err()
            );
        }
    }
}
