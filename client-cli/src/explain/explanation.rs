//! [`Explanation`]: a state with its causes, effects and remedies.

use serde::Serialize;

/// The result of `trimaran explain`, printed as text or JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Explanation {
    /// The resource and its current state.
    pub(crate) state: String,
    /// The causes; empty if the resource is healthy.
    pub(crate) causes: Vec<String>,
    /// The effects on clients of the cluster.
    pub(crate) effects: Vec<String>,
    /// Suggested commands to paste or adapt.
    #[serde(rename = "try")]
    pub(crate) commands: Vec<String>,
}

impl Explanation {
    pub(super) fn new(state: impl Into<String>) -> Self {
        Self {
            state: state.into(),
            ..Self::default()
        }
    }

    pub(super) fn add_cause(&mut self, cause: impl Into<String>) {
        self.causes.push(cause.into());
    }

    pub(super) fn add_effect(&mut self, effect: impl Into<String>) {
        self.effects.push(effect.into());
    }

    /// Adds a suggested command unless it is already listed.
    pub(super) fn add_command(&mut self, command: impl Into<String>) {
        let command = command.into();
        if !self.commands.contains(&command) {
            self.commands.push(command);
        }
    }

    /// Formats the explanation as text.
    pub(crate) fn text(&self) -> String {
        let mut text = self.state.clone();
        for (heading, lines) in [
            ("WHY", &self.causes),
            ("AFFECTS", &self.effects),
            ("TRY", &self.commands),
        ] {
            if !lines.is_empty() {
                text.push_str(&format!("\n\n{heading}\n  {}", lines.join("\n  ")));
            }
        }
        text
    }
}
