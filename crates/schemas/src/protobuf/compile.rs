//! Links a file and its imports into a descriptor pool. Nothing here reads the file system.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::prost::Message as _;
use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{DescriptorPool, DynamicMessage, FileDescriptor, ReflectMessage as _, Value};
use protox::file::{FileResolver as _, GoogleFileResolver};

use super::builtin;
use super::decompile::decompile;
use super::descriptor_check::{self, ExtensionNumbers};
use super::indexes::IndexOrder;
use super::lower::{Lowering, declared_names};
use super::parse::parse;
use super::syntax::{File, Setting, join, resolve};

/// `prost-reflect` may follow every path of public imports, and their number can be exponential.
const PUBLIC_IMPORT_PATHS_MAX: usize = 1_000;

/// The imports of one file. Each is looked up by a linear search.
const IMPORTS_MAX: usize = 1_000;

pub(super) const META_FILE: &str = "confluent/meta.proto";
const DESCRIPTOR_FILE: &str = "google/protobuf/descriptor.proto";

/// The path and the source of each referenced file, before the files that import it.
pub(super) type Imports = [(String, String)];

/// How much of the files a pool describes. Each level includes the previous ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Detail {
    /// The types of payloads. It omits `descriptor.proto`, which takes 600 KB in every pool.
    Payloads,
    /// The declarations of custom options.
    Declarations,
    /// The values of Confluent's options, which hold the tags that clients' rules select fields by.
    ConfluentOptions,
    /// The values of all declared options.
    AllOptions,
}

/// The full names of the extensions in a file and its imports.
#[derive(Debug, Default)]
pub(super) struct Extensions(BTreeSet<String>);

impl Extensions {
    pub(super) fn resolve(&self, scope: &str, name: &str) -> Option<String> {
        resolve(scope, name, |it| self.0.contains(it))
    }

    /// Returns the full name of a custom option, if it is declared. Confluent's registry recognises its
    /// own options by name: without their import, and in a package such as `io.confluent.connect`.
    pub(super) fn resolve_option(&self, scope: &str, option: &Setting) -> Option<String> {
        let name = option.extension()?;
        match option.is_confluent() {
            true => Some(name.trim_start_matches('.').to_owned()),
            false => self.resolve(scope, name),
        }
    }
}

/// Links `file`. Its imports resolve only to `imports` and to the built-in files.
pub(super) fn link(
    file: &File,
    imports: &Imports,
    detail: Detail,
    order: IndexOrder,
) -> Result<(FileDescriptor, Extensions), String> {
    let mut linker = Linker {
        detail,
        pool: DescriptorPool::new(),
        files: BTreeMap::new(),
        extensions: Extensions::default(),
        extension_numbers: ExtensionNumbers::default(),
    };
    for (name, text) in imports {
        // The JSON mapping relies on the bundled declarations of the well-known types.
        let is_bundled = GoogleFileResolver::new().open_file(name).is_ok();
        if !is_bundled && !linker.files.contains_key(name) {
            linker
                .add_source(name, text)
                .map_err(|cause| format!("in the reference \"{name}\": {cause}"))?;
        }
    }
    // A registered schema has no file name. Confluent's clients call it "default".
    let mut name = "default".to_owned();
    while linker.files.contains_key(&name) {
        name.push('_');
    }
    linker.add(&name, file, order)?;
    descriptor_check::check_map_entry_uses(&linker.pool)?;
    let linked = linker
        .pool
        .get_file_by_name(&name)
        .ok_or("the file was not compiled")?;
    Ok((linked, linker.extensions))
}

struct Linker {
    detail: Detail,
    pool: DescriptorPool,
    /// For each file in the pool, the number of paths of public imports that start there.
    files: BTreeMap<String, usize>,
    extensions: Extensions,
    extension_numbers: ExtensionNumbers,
}

impl Linker {
    fn add_source(&mut self, name: &str, text: &str) -> Result<(), String> {
        self.add(name, &parse(text)?, IndexOrder::Declared)
    }

    fn add(&mut self, name: &str, file: &File, order: IndexOrder) -> Result<(), String> {
        if file.imports.len() > IMPORTS_MAX {
            return Err(format!("the file has more than {IMPORTS_MAX} imports"));
        }
        file.types.walk(&file.package, &mut |scope, types| {
            let fields = types.extends.iter().flat_map(|it| &it.fields);
            self.extensions
                .0
                .extend(fields.map(|it| join(scope, &it.name)));
        });
        let mut lowering = Lowering {
            extensions: &self.extensions,
            detail: self.detail,
            order,
            is_proto3: file.is_proto3(),
            uses_confluent_options: false,
        };
        let mut proto = lowering.file(name, file);
        let meta = self.pool.get_message_by_name("confluent.Meta");
        let needs_meta = lowering.uses_confluent_options
            && file.package != "confluent"
            && meta.is_none_or(|meta| meta.parent_file().name() == META_FILE);
        descriptor_check::check(&proto, &mut self.extension_numbers)?;
        let mut hint = String::new();
        let imports = file
            .imports
            .iter()
            .map(|it| (it.modifier, it.path.as_str()));
        for (modifier, path) in imports.chain(needs_meta.then_some(("", META_FILE))) {
            let is_omitted =
                self.detail == Detail::Payloads && [DESCRIPTOR_FILE, META_FILE].contains(&path);
            if is_omitted || proto.dependency.iter().any(|it| it == path) {
                continue;
            }
            // A missing file matters only if one of its types is used. It often declares only options.
            if !self.require(path)? {
                hint = format!(
                    "; the import \"{path:.200}\" is not built in; add a reference with that name"
                );
                continue;
            }
            let index = proto.dependency.len() as i32;
            proto
                .public_dependency
                .extend((modifier == "public").then_some(index));
            proto
                .weak_dependency
                .extend((modifier == "weak").then_some(index));
            proto.dependency.push(path.to_owned());
        }
        self.insert(proto)
            .map_err(|cause| declared_names(&cause) + &hint)
    }

    /// Adds a built-in file if necessary, and returns whether the pool has the file.
    fn require(&mut self, name: &str) -> Result<bool, String> {
        if self.files.contains_key(name) {
            return Ok(true);
        }
        if let Ok(file) = GoogleFileResolver::new().open_file(name) {
            let file = FileDescriptorProto {
                source_code_info: None,
                ..file.into()
            };
            for import in &file.dependency {
                self.require(import)?;
            }
            self.insert(file)?;
        } else if let Some(source) = builtin::source(name) {
            self.add_source(name, &source)?;
        }
        Ok(self.files.contains_key(name))
    }

    fn insert(&mut self, file: FileDescriptorProto) -> Result<(), String> {
        let public = file
            .public_dependency
            .iter()
            .map(|index| &file.dependency[*index as usize]);
        let paths = 1 + public.filter_map(|it| self.files.get(it)).sum::<usize>();
        if paths > PUBLIC_IMPORT_PATHS_MAX {
            return Err("too many public imports; use ordinary imports instead".to_owned());
        }
        self.files.insert(file.name().to_owned(), paths);
        self.pool
            .add_file_descriptor_proto(file)
            .map_err(|error| error.to_string())
    }
}

/// Parses source or a base64 `FileDescriptorProto`.
pub(super) fn read(text: &str, imports: &Imports) -> Result<File, String> {
    // Source with any declaration contains a character that base64 does not use.
    let Some(bytes) = STANDARD
        .decode(text.trim())
        .ok()
        .filter(|it| !it.is_empty())
    else {
        return parse(text);
    };
    let malformed = |_| "the text is neither source nor a base64 FileDescriptorProto".to_owned();
    let proto = FileDescriptorProto::decode(bytes.as_slice()).map_err(malformed)?;
    descriptor_check::check(&proto, &mut ExtensionNumbers::default())?;
    let read_as = |descriptor| {
        let message = DynamicMessage::decode(descriptor, bytes.as_slice()).map_err(malformed)?;
        if has_uninterpreted_option(&message) {
            return Err(
                "the descriptor has uninterpreted options; send the source instead".to_owned(),
            );
        }
        parse(&decompile(&message))
            .map_err(|cause| format!("the descriptor's source does not compile: {cause}"))
    };
    let file = read_as(proto.descriptor())?;
    // Custom options can be read only with their declarations, which the file itself may contain.
    let (linked, _) = link(&file, imports, Detail::Declarations, IndexOrder::Declared)?;
    let bundled = linked
        .parent_pool()
        .get_message_by_name("google.protobuf.FileDescriptorProto");
    bundled
        .filter(|it| it.parent_file().name() == DESCRIPTOR_FILE)
        .map_or(Ok(file), read_as)
}

/// Returns a linked file as a base64 `FileDescriptorProto`.
pub(super) fn serialize(file: &FileDescriptor) -> Result<String, String> {
    let descriptor = FileDescriptorProto::default().descriptor();
    let message = DynamicMessage::decode(descriptor, file.encode_to_vec().as_slice());
    let mut message = message.map_err(|error| error.to_string())?;
    restore_field_names(&mut message);
    Ok(STANDARD.encode(message.encode_to_vec()))
}

fn restore_field_names(message: &mut DynamicMessage) {
    let is_field = message.descriptor().name() == "FieldDescriptorProto";
    for (field, value) in message.fields_mut() {
        match value {
            Value::String(name) if is_field && field.name() == "name" => {
                *name = declared_names(name)
            }
            Value::List(items) => items
                .iter_mut()
                .filter_map(Value::as_message_mut)
                .for_each(restore_field_names),
            _ => {}
        }
    }
}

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
