//! Message indexes: the path by which a record names its type within a schema.

use prost_reflect::{FileDescriptor, MessageDescriptor};

use super::decompile::GROUP_PLACEHOLDER;
use super::lower::scalar_type;
use super::syntax::{FieldKind, File, join};

/// The position of the types that `map` and `group` fields declare, among a message's nested types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum IndexOrder {
    /// They come last, so an index counts the `message` statements, as Confluent's clients do.
    Declared,
    /// They have the positions of their fields, as in `protoc`. Releases before `metadata.version` 9
    /// stored texts for this order, and the records with those ids depend on it.
    Interleaved,
}

impl IndexOrder {
    /// Returns the order of a stored text. The earlier layout has full type names, and a blank line
    /// between any two types. The canonical text never has that line, and a single nested type is
    /// found in either order.
    pub(super) fn of_stored(text: &str, file: &File) -> Self {
        let (mut is_affected, mut has_earlier_names) = (false, true);
        file.types.walk("", &mut |_, types| {
            for message in &types.messages {
                let last = message.types.messages.last().map_or(0, |it| it.position);
                has_earlier_names &= !message.is_map_entry();
                for field in message.all_fields() {
                    match &field.kind {
                        FieldKind::Named(name) => {
                            has_earlier_names &=
                                name.starts_with('.') || scalar_type(name).is_some()
                        }
                        FieldKind::Map(..) | FieldKind::Group(_) => {
                            is_affected |= field.position < last
                        }
                    }
                }
            }
        });
        let has_earlier_layout = || {
            let mut lines = text.lines().zip(text.lines().skip(1));
            text.starts_with("syntax = \"")
                && text.ends_with("\n}\n")
                && lines.all(|(previous, line)| {
                    !line.trim_start().starts_with("message ")
                        || line.ends_with('{') && (previous.is_empty() || previous.ends_with('{'))
                })
        };
        match is_affected && has_earlier_names && has_earlier_layout() {
            true => Self::Interleaved,
            false => Self::Declared,
        }
    }
}

/// Returns each message that can be a record's type, with its index among the `message` statements.
pub(super) fn declared_indexes(file: &File) -> Vec<(String, usize)> {
    let mut indexes = Vec::new();
    file.types.walk("", &mut |scope, types| {
        let messages = types.messages.iter().enumerate();
        let messages =
            messages.filter(|(_, it)| !it.is_map_entry() && !it.name.ends_with(GROUP_PLACEHOLDER));
        indexes.extend(messages.map(|(index, it)| (join(scope, &it.name), index)));
    });
    indexes
}

pub(super) fn message_at(
    file: &FileDescriptor,
    order: IndexOrder,
    indexes: &[u32],
) -> Option<MessageDescriptor> {
    let mut file = file.clone();
    // A file that only re-exports another one stands for that file.
    while file.messages().len() == 0 && file.public_dependencies().len() == 1 {
        let exported = file.public_dependencies().next()?;
        file = exported;
    }
    let (first, nested) = indexes.split_first().unwrap_or((&0, &[]));
    let outermost = file.messages().nth(*first as usize)?;
    nested.iter().try_fold(outermost, |parent, index| {
        let child = parent.child_messages().nth(*index as usize)?;
        // An entry type is never the type of a record, so this client has not counted them.
        match (child.is_map_entry(), order) {
            (false, _) => Some(child),
            (true, IndexOrder::Declared) => None,
            (true, IndexOrder::Interleaved) => parent
                .child_messages()
                .filter(|it| !it.is_map_entry())
                .nth(*index as usize),
        }
    })
}
