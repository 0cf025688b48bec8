//! Builds the descriptor pool of a schema. Nothing here reads the file system.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message as _;
use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{DescriptorPool, DynamicMessage, FileDescriptor, ReflectMessage as _, Value};
use protox::file::{File, FileResolver as _, GoogleFileResolver};

use super::descriptor_check::{self, ExtensionNumbers};
use super::{builtin, source_check};
use crate::Dependency;

/// `prost-reflect` may follow every path of public imports, and their number can be exponential.
const PUBLIC_IMPORT_PATHS_MAX: usize = 1_000;

const META_FILE: &str = "confluent/meta.proto";

/// The files compiled so far.
#[derive(Clone, Default)]
pub(super) struct Compiler {
    pool: DescriptorPool,
    /// For each file in the pool, the number of paths of public imports that start there.
    files: BTreeMap<String, usize>,
    extension_numbers: ExtensionNumbers,
}

impl Compiler {
    /// Compiles `dependencies`, each of which must come before the files that import it.
    pub(super) fn with_dependencies(dependencies: &[Dependency<'_>]) -> Result<Self, String> {
        let mut compiler = Self::default();
        for Dependency { name, text } in dependencies {
            // The JSON mapping relies on the bundled declarations of the well-known types.
            let is_bundled = GoogleFileResolver::new().open_file(name).is_ok();
            if !is_bundled && !compiler.files.contains_key(*name) {
                compiler
                    .add(name, text)
                    .map_err(|cause| format!("in the reference \"{name}\": {cause}"))?;
            }
        }
        Ok(compiler)
    }

    /// Compiles the schema itself.
    pub(super) fn compile(mut self, text: &str) -> Result<FileDescriptor, String> {
        // A registered schema has no file name. Confluent's clients call it "default".
        let mut name = "default".to_owned();
        while self.files.contains_key(&name) {
            name.push('_');
        }
        self.add(&name, text)?;
        descriptor_check::check_map_entry_uses(&self.pool)?;
        self.pool
            .get_file_by_name(&name)
            .ok_or_else(|| "the file was not compiled".to_owned())
    }

    fn add(&mut self, name: &str, text: &str) -> Result<(), String> {
        if text.trim().is_empty() {
            return Err("the text is empty".to_owned());
        }
        // Source with any declaration contains a character that base64 does not use.
        let (mut file, encoded) = match STANDARD.decode(text.trim()) {
            Ok(bytes) => {
                let (file, encoded) = read_descriptor(name, &bytes)?;
                (file, Some(encoded))
            }
            Err(_) => (read_source(name, text)?, None),
        };
        descriptor_check::check(&file, &mut self.extension_numbers)?;
        if text.contains("confluent.") {
            let mut message = file.transcode_to_dynamic();
            if qualify_meta_options(&mut message) {
                file = (message.transcode_to::<FileDescriptorProto>())
                    .map_err(|error| error.to_string())?;
                if self.lacks_meta_import(&file) {
                    file.dependency.push(META_FILE.to_owned());
                }
            }
        }
        self.insert(file, encoded.as_deref())
    }

    /// Confluent's registry accepts options such as `(confluent.field_meta)` without their import,
    /// and its Kafka Connect converter omits the import.
    fn lacks_meta_import(&self, file: &FileDescriptorProto) -> bool {
        let meta = self.pool.get_message_by_name("confluent.Meta");
        file.package() != "confluent"
            && !file.dependency.iter().any(|import| import == META_FILE)
            && meta.is_none_or(|meta| meta.parent_file().name() == META_FILE)
    }

    /// Adds `file` to the pool. `encoded` is the same file with its custom options, which
    /// `FileDescriptorProto` cannot hold once they are interpreted.
    fn insert(&mut self, file: FileDescriptorProto, encoded: Option<&[u8]>) -> Result<(), String> {
        let mut imported = BTreeSet::new();
        let mut public_paths = 1;
        for (index, import) in (0..).zip(&file.dependency) {
            if !imported.insert(import.clone()) {
                return Err(format!("\"{import}\" is imported twice"));
            }
            if !self.files.contains_key(import) {
                self.add_builtin(import)?;
            }
            if file.public_dependency.contains(&index) {
                public_paths += self.files.get(import).copied().unwrap_or(1);
            }
        }
        if public_paths > PUBLIC_IMPORT_PATHS_MAX || file.public_dependency.len() > imported.len() {
            return Err("too many public imports; use ordinary imports instead".to_owned());
        }
        self.files.insert(file.name().to_owned(), public_paths);
        match encoded {
            Some(encoded) => self.pool.decode_file_descriptor_proto(encoded),
            None => self.pool.add_file_descriptor_proto(file),
        }
        .map_err(|error| error.to_string())
    }

    fn add_builtin(&mut self, name: &str) -> Result<(), String> {
        if let Ok(file) = GoogleFileResolver::new().open_file(name) {
            return self.insert(file.into(), None);
        }
        let source = builtin::source(name).ok_or_else(|| {
            format!("the import \"{name}\" is not built in; add a reference with that name")
        })?;
        self.add(name, &source)
    }
}

fn read_source(name: &str, text: &str) -> Result<FileDescriptorProto, String> {
    let source = source_check::strip_comments(text)?;
    // Only the `Debug` form of the error has the line and column.
    let file = File::from_source(name, &source).map_err(|error| {
        let message = format!("{error:?}");
        match message
            .strip_prefix(name)
            .and_then(|rest| rest.strip_prefix(':'))
        {
            Some(rest) => format!("line {rest}"),
            None => message,
        }
    })?;
    // `prost-reflect` scans all source locations for each option and error, in quadratic time.
    Ok(FileDescriptorProto {
        source_code_info: None,
        ..file.into()
    })
}

fn read_descriptor(name: &str, bytes: &[u8]) -> Result<(FileDescriptorProto, Vec<u8>), String> {
    let malformed = |_| "the text is neither source nor a base64 FileDescriptorProto".to_owned();
    let descriptor = FileDescriptorProto::default().descriptor();
    let mut file = DynamicMessage::decode(descriptor, bytes).map_err(malformed)?;
    file.set_field_by_name("name", Value::String(name.to_owned()));
    file.clear_field_by_name("source_code_info");
    if has_uninterpreted_option(&file) {
        return Err("the descriptor has uninterpreted options; send the source instead".to_owned());
    }
    let encoded = file.encode_to_vec();
    let file = FileDescriptorProto::decode(encoded.as_slice()).map_err(malformed)?;
    Ok((file, encoded))
}

/// Makes the names of options such as `(confluent.field_meta)` absolute, and returns whether there
/// are any. In a package such as `io.confluent.connect` they would resolve to `io.confluent`, but
/// Confluent's registry recognises them by name.
fn qualify_meta_options(message: &mut DynamicMessage) -> bool {
    let mut has_option = false;
    for (field, value) in message.fields_mut() {
        match value {
            Value::String(name) if field.name() == "name_part" => {
                let relative = name.trim_start_matches('.');
                if relative.starts_with("confluent.") && relative.ends_with("_meta") {
                    *name = format!(".{relative}");
                    has_option = true;
                }
            }
            Value::Message(nested) => has_option |= qualify_meta_options(nested),
            Value::List(values) => {
                for nested in values.iter_mut().filter_map(Value::as_message_mut) {
                    has_option |= qualify_meta_options(nested);
                }
            }
            _ => {}
        }
    }
    has_option
}

/// An uninterpreted option holds source text, which would bypass the checks on source.
fn has_uninterpreted_option(message: &DynamicMessage) -> bool {
    message.fields().any(|(field, value)| {
        let values = value.as_list().unwrap_or(std::slice::from_ref(value));
        field.name() == "uninterpreted_option"
            || values
                .iter()
                .filter_map(Value::as_message)
                .any(has_uninterpreted_option)
    })
}
