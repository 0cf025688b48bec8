//! [`Options`]: parses a command line with the spellings of joptsimple and argparse.

use std::str::FromStr;

use super::{Result, Script, ScriptError};

/// One option of a script.
#[derive(Clone, Copy)]
struct Definition {
    /// The names, separated by `|`. The script uses the first.
    names: &'static str,
    has_value: bool,
    /// Whether the value may be missing.
    is_optional: bool,
    is_repeatable: bool,
}

impl Definition {
    fn parse(text: &'static str) -> Self {
        Self {
            names: text.trim_end_matches(['=', '*', '?']),
            has_value: text.contains('='),
            is_optional: text.ends_with('?'),
            is_repeatable: text.ends_with('*'),
        }
    }

    fn name(self) -> &'static str {
        self.names.split('|').next().unwrap_or_default()
    }
}

/// A parsed command line.
#[derive(Debug, Default)]
pub(super) struct Options {
    /// The options in their order. A flag has an empty value.
    pub(super) given: Vec<(&'static str, String)>,
    /// The other arguments, of which the first is the subcommand.
    pub(super) positional: Vec<String>,
}

impl Options {
    /// Parses the options of `script`, which are separated by white space: `flag`, `name|alias=` for
    /// one with a value, `name=?` if that is optional, and `name=*` for a repeatable one.
    ///
    /// An option has one or two dashes, and may be abbreviated. Its value follows `=`, or is the next
    /// argument. Like joptsimple, a script without subcommands ignores other arguments.
    pub(super) fn parse(script: &Script, arguments: Vec<String>) -> Result<Self> {
        let definitions = script.options.split_whitespace();
        let definitions = definitions.chain(["help|h", "version"]);
        let definitions: Vec<_> = definitions.map(Definition::parse).collect();
        let (mut options, mut arguments) = (Self::default(), arguments.into_iter().peekable());
        while let Some(argument) = arguments.next() {
            if argument == "--" {
                options.positional.extend(arguments.by_ref());
            } else if argument == "-" || !argument.starts_with('-') {
                options.positional.push(argument);
            } else {
                let (definition, value) = resolve(&definitions, &argument)?;
                let name = definition.name();
                let value = match definition.has_value {
                    true if definition.is_optional => {
                        let next = || arguments.next_if(|next| !next.starts_with('-'));
                        Some(value.map(str::to_owned).or_else(next).unwrap_or_default())
                    }
                    true => value.map(str::to_owned).or_else(|| arguments.next()),
                    false => Some(String::new()),
                };
                let value = value.ok_or_else(|| invalid(format!("--{name} requires a value")))?;
                let is_single = definition.has_value && !definition.is_repeatable;
                if is_single && script.commands.is_empty() && options.has(name) {
                    return Err(invalid(format!("--{name} may be given only once")));
                }
                options.given.push((name, value));
            }
        }
        let is_complete =
            script.commands.is_empty() || options.has("help") || options.has("version");
        match options.positional.first() {
            _ if is_complete => Ok(options),
            Some(command) if script.commands.contains(&command.as_str()) => Ok(options),
            Some(command) => Err(invalid(format!("'{command}' is not supported"))),
            None => Err(invalid("a command is required".to_owned())),
        }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.value(name).is_some()
    }

    pub(super) fn values(&self, name: &str) -> Vec<&str> {
        let given = self.given.iter().filter(|(it, _)| *it == name);
        given.map(|(_, value)| value.as_str()).collect()
    }

    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.values(name).pop()
    }

    pub(super) fn required(&self, name: &str) -> Result<&str> {
        let missing = || invalid(format!("--{name} is required"));
        self.value(name).ok_or_else(missing)
    }

    /// Returns the value of an option that must be a positive number.
    pub(super) fn positive<T: FromStr + Default + Ord>(&self, name: &str) -> Result<Option<T>> {
        let parse = |text: &str| {
            let number = text.parse().ok().filter(|it| *it > T::default());
            number.ok_or_else(|| invalid(format!("--{name} needs a positive number, not '{text}'")))
        };
        self.value(name).map(parse).transpose()
    }

    pub(super) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        let parse = |text: &str| {
            let number = text.parse();
            number.map_err(|_| invalid(format!("--{name} needs a number, not '{text}'")))
        };
        self.value(name).map(parse).transpose()
    }

    /// Returns the only one of `actions` that is given.
    pub(super) fn action(&self, actions: &[&'static str]) -> Result<&'static str> {
        let mut given = actions.iter().filter(|it| self.has(it));
        match (given.next(), given.next()) {
            (Some(action), None) => Ok(action),
            _ => Err(invalid(format!(
                "exactly one action is required: --{}",
                actions.join(", --")
            ))),
        }
    }

    /// Fails if `option` is given together with one of `others`.
    pub(super) fn exclude(&self, option: &str, others: &[&str]) -> Result {
        match others.iter().find(|it| self.has(option) && self.has(it)) {
            Some(other) => Err(invalid(format!("--{other} cannot be used with --{option}"))),
            None => Ok(()),
        }
    }
}

/// Returns the option that `argument` names, and the value that is attached to it.
fn resolve<'a>(all: &[Definition], argument: &'a str) -> Result<(Definition, Option<&'a str>)> {
    let text = argument.strip_prefix("--").unwrap_or(&argument[1..]);
    let (name, value) = (text.split_once('=')).map_or((text, None), |(a, b)| (a, Some(b)));
    let matching = |matches: &dyn Fn(&str) -> bool| -> Vec<Definition> {
        let found = all.iter().filter(|it| it.names.split('|').any(matches));
        found.copied().collect()
    };
    let exact = matching(&|it| it == name);
    let abbreviated = matching(&|it| it.starts_with(name));
    let short = matching(&|it| it.len() == 1 && argument[1..].starts_with(it));
    match (&exact[..], &abbreviated[..], &short[..]) {
        ([found], ..) | (_, [found], _) => Ok((*found, value)),
        (_, [], [found]) if found.has_value => Ok((*found, Some(&argument[2..]))),
        (_, [], _) => Err(invalid(format!("the option '{name}' is not supported"))),
        _ => Err(invalid(format!("the option '{name}' is ambiguous"))),
    }
}

const fn invalid(message: String) -> ScriptError {
    ScriptError::Usage(message)
}

/// Returns the help, which also follows every usage error.
pub(super) fn usage(script: &Script) -> String {
    let mut text = format!("Trimaran's {} supports:\n", script.name);
    for command in script.commands {
        text.push_str(&format!("  {command}\n"));
    }
    for option in script.options.split_whitespace().map(Definition::parse) {
        let dashes = |name: &str| format!("{}{name}", if name.len() == 1 { "-" } else { "--" });
        let names: Vec<_> = option.names.split('|').map(dashes).collect();
        let value = if option.has_value { " VALUE" } else { "" };
        text.push_str(&format!("  {}{value}\n", names.join(", ")));
    }
    format!("{text}For anything else, use {}.", script.alternative)
}
