//! Reads schema files, and the options that describe them.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use trimaran_api::rest::schemas::{ReferenceData, SchemaBody};
use trimaran_schemas::limits::SCHEMA_BYTES_MAX;
use trimaran_types::schemas::SchemaType;

use super::selector::parse_reference;
use crate::failure::{Failure, Result};

/// The largest file that is read. UTF-16 and CRLF can each double the size of a schema.
const FILE_BYTES_MAX: usize = 4 * SCHEMA_BYTES_MAX;

/// The type and the references of a schema file.
#[derive(Debug, Args)]
pub(super) struct FileOptions {
    /// The schema type. Default: inferred from the file extension (avsc, proto, json).
    #[arg(
        long = "type",
        value_name = "TYPE",
        ignore_case = true,
        requires = "file",
        value_parser = PossibleValuesParser::new(["avro", "protobuf", "json"])
            .try_map(|name| name.parse::<SchemaType>())
    )]
    schema_type: Option<SchemaType>,
    /// A registered schema that the file refers to. NAME is the Avro full name, the import path or
    /// the $ref. SUBJECT:VERSION selects another version than the latest. Can be repeated.
    #[arg(
        short,
        long = "reference",
        value_name = "NAME=SUBJECT",
        requires = "file",
        value_parser = parse_reference
    )]
    references: Vec<ReferenceData>,
}

impl FileOptions {
    /// Reads the schema at `path`, or from standard input if the path is `-`.
    pub(super) fn read(&self, path: &Path) -> Result<SchemaBody> {
        let name = path.display();
        let schema_type = self.schema_type.or_else(|| type_from_extension(path));
        let schema_type = schema_type.ok_or_else(|| {
            Failure::usage(format!("cannot infer the schema type from '{name}'"))
                .try_next("the same command with --type avro, --type protobuf or --type json")
        })?;
        let text = if path == Path::new("-") {
            read_text(io::stdin())
        } else {
            File::open(path).and_then(read_text)
        };
        let text = text.map_err(|error| Failure::failed(format!("cannot read {name}: {error}")))?;
        Ok(SchemaBody {
            schema: text,
            schema_type: Some(schema_type),
            references: Some(self.references.clone()),
            ..SchemaBody::default()
        })
    }
}

fn type_from_extension(path: &Path) -> Option<SchemaType> {
    let extension = path.extension()?.to_str()?.to_ascii_lowercase();
    match extension.as_str() {
        "avsc" => Some(SchemaType::Avro),
        "proto" => Some(SchemaType::Protobuf),
        "json" => Some(SchemaType::Json),
        _ => None,
    }
}

/// Reads UTF-8 or UTF-16, and returns the text without a byte-order mark and with LF line ends.
fn read_text(input: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    (input.take(FILE_BYTES_MAX as u64 + 1)).read_to_end(&mut bytes)?;
    if bytes.len() > FILE_BYTES_MAX {
        return Err(io::Error::other(format!(
            "it exceeds the limit of {SCHEMA_BYTES_MAX} bytes for a schema; split it into schemas \
             that reference each other"
        )));
    }
    // A schema starts with an ASCII character, so a zero byte identifies UTF-16.
    let encoding_without_mark = match bytes.as_slice() {
        [1..=255, 0, ..] => UTF_16LE,
        [0, 1..=255, ..] => UTF_16BE,
        _ => UTF_8,
    };
    let (encoding, mark_length) = Encoding::for_bom(&bytes).unwrap_or((encoding_without_mark, 0));
    let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes[mark_length..]);
    let text = text.ok_or_else(|| {
        let name = encoding.name();
        io::Error::other(format!("it is not {name} text; save it as UTF-8"))
    })?;
    Ok(text.replace("\r\n", "\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_mark_utf16_and_crlf_are_removed() {
        for text in ["{\r\n\"é\"}", "\u{feff}{\r\n\"é\"}"] {
            let encodings: [Vec<u8>; 3] = [
                text.as_bytes().to_vec(),
                text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            ];
            for bytes in encodings {
                assert_eq!(read_text(bytes.as_slice()).unwrap(), "{\n\"é\"}");
            }
        }
    }

    #[test]
    fn invalid_and_endless_input_is_rejected() {
        let error = read_text(&b"\"\xe9\""[..]).unwrap_err();
        assert_eq!(error.to_string(), "it is not UTF-8 text; save it as UTF-8");
        let error = read_text(io::repeat(b' ')).unwrap_err();
        assert!(error.to_string().contains("exceeds the limit"));
    }

    #[test]
    fn type_comes_from_the_extension_in_any_case() {
        for (name, expected) in [
            ("a.AVSC", Some(SchemaType::Avro)),
            ("a.proto", Some(SchemaType::Protobuf)),
            ("a.schema.json", Some(SchemaType::Json)),
            ("a.txt", None),
            ("-", None),
        ] {
            assert_eq!(type_from_extension(Path::new(name)), expected, "{name}");
        }
    }
}
