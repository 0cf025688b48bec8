//! Parses `.proto` source into its syntax tree.
//!
//! `protox` yields only descriptors, which lack the spelling that a schema's stored text keeps.

use super::descriptor_check::FULL_NAME_BYTES_MAX;
use super::scan::Scanner;
use super::syntax::{
    Enum, EnumValue, FIELD_NUMBER_MAX, Field, FieldBlock, FieldKind, File, Import, Message, Method,
    MethodType, Range, Ranges, Service, Setting, Types, Value, integer,
};
use crate::limits::PROTOBUF_DEPTH_MAX;

/// Normalisation copies the options of an `extensions` statement for each of its ranges.
const RANGES_WITH_OPTIONS_MAX: usize = 4;

type Parsed<T = ()> = Result<T, String>;

pub(super) fn parse(text: &str) -> Parsed<File> {
    let mut parser = Parser {
        input: Scanner::new(text),
        depth: 0,
        scope_bytes: 0,
        is_proto3: false,
    };
    let mut file = File::default();
    if parser.input.peek().is_none() {
        return Err("the text is empty".to_owned());
    }
    if parser.input.skip_keyword("syntax") {
        parser.input.expect('=')?;
        let name = parser.input.string()?;
        let syntax = ["proto2", "proto3"].into_iter().find(|it| *it == name);
        file.syntax = Some(syntax.ok_or("only the syntaxes proto2 and proto3 are supported")?);
        parser.is_proto3 = file.is_proto3();
        parser.input.expect(';')?;
    }
    while parser.input.peek().is_some() {
        if !parser.input.skip(';') && !parser.type_declaration(&mut file.types)? {
            parser.file_statement(&mut file)?;
        }
    }
    Ok(file)
}

struct Parser<'a> {
    input: Scanner<'a>,
    /// The number of enclosing messages.
    depth: usize,
    /// The total length of their names.
    scope_bytes: usize,
    is_proto3: bool,
}

impl Parser<'_> {
    fn file_statement(&mut self, file: &mut File) -> Parsed {
        match self
            .input
            .keyword(&["package", "import", "option", "service", "edition"])
        {
            "package" if file.package.is_empty() => file.package = self.input.packaged_name()?,
            "package" => return Err(self.input.error("the file has two packages")),
            "import" => file.imports.push(Import {
                modifier: self.input.keyword(&["public", "weak"]),
                path: self.input.string()?,
            }),
            "option" => file.options.push(self.option()?),
            "service" => return self.service().map(|it| file.services.push(it)),
            "edition" => {
                return Err("editions are not supported, only proto2 and proto3".to_owned());
            }
            _ => return Err(self.input.expected("a declaration such as 'message'")),
        }
        self.input.expect(';')
    }

    /// Parses a block, and returns its options. `statement` parses each other statement.
    fn block(&mut self, mut statement: impl FnMut(&mut Self) -> Parsed) -> Parsed<Vec<Setting>> {
        self.input.expect('{')?;
        let mut options = Vec::new();
        while !self.input.skip('}') {
            if self.input.skip_keyword("option") {
                options.push(self.option()?);
                self.input.expect(';')?;
            } else if !self.input.skip(';') {
                statement(self)?;
            }
        }
        Ok(options)
    }

    /// Parses a message, an enum or an `extend`, and returns whether one was next.
    fn type_declaration(&mut self, types: &mut Types) -> Parsed<bool> {
        match self.input.keyword(&["message", "enum", "extend"]) {
            "message" => {
                let name = self.input.identifier()?;
                types.messages.push(self.message(name)?);
            }
            "enum" => types.enums.push(self.enumeration()?),
            "extend" => types.extends.push(self.field_block(false)?),
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn check_depth(&self, depth: usize) -> Parsed {
        if depth <= PROTOBUF_DEPTH_MAX {
            return Ok(());
        }
        let message = format!("the schema is nested deeper than {PROTOBUF_DEPTH_MAX} levels");
        Err(self.input.error(&message))
    }

    fn message(&mut self, name: String) -> Parsed<Message> {
        self.depth += 1;
        self.check_depth(self.depth)?;
        self.scope_bytes += name.len();
        if self.scope_bytes > FULL_NAME_BYTES_MAX {
            return Err(format!(
                "a full name is longer than {FULL_NAME_BYTES_MAX} bytes"
            ));
        }
        let mut message = Message {
            name,
            position: self.input.position,
            ..Message::default()
        };
        message.options = self.block(|parser| {
            match parser.input.keyword(&["reserved", "extensions", "oneof"]) {
                "reserved" => message.reserved.push(parser.ranges(FIELD_NUMBER_MAX)?),
                "extensions" => message.extensions.push(parser.ranges(FIELD_NUMBER_MAX)?),
                "oneof" => message.oneofs.push(parser.field_block(true)?),
                _ if parser.type_declaration(&mut message.types)? => {}
                _ => message.fields.push(parser.field(false)?),
            }
            Ok(())
        })?;
        self.depth -= 1;
        self.scope_bytes -= message.name.len();
        Ok(message)
    }

    fn field_block(&mut self, is_oneof: bool) -> Parsed<FieldBlock> {
        let (name, mut fields) = (self.input.name()?, Vec::new());
        let options = self.block(|parser| parser.field(is_oneof).map(|it| fields.push(it)))?;
        if fields
            .iter()
            .any(|it| matches!(it.kind, FieldKind::Map(..)))
        {
            return Err(self
                .input
                .error("a map cannot be in a oneof or be an extension"));
        }
        Ok(FieldBlock {
            name,
            options,
            fields,
        })
    }

    fn field(&mut self, is_in_oneof: bool) -> Parsed<Field> {
        let position = self.input.position;
        let label = self.input.keyword(&["optional", "required", "repeated"]);
        let type_name = self.input.packaged_name()?;
        let is_group = type_name == "group";
        let is_map = type_name == "map" && self.input.skip('<');
        let mut kind = FieldKind::Named(type_name);
        if is_map {
            let key = self.input.name()?;
            self.input.expect(',')?;
            kind = FieldKind::Map(key, self.input.packaged_name()?);
            self.input.expect('>')?;
        }
        let name = self.input.identifier()?;
        let problem = match (label, is_map || is_in_oneof) {
            ("", false) if !self.is_proto3 => {
                "needs a label, or the file needs syntax = \"proto3\""
            }
            ("required", _) if self.is_proto3 => "cannot be required in proto3",
            (_, true) if !label.is_empty() => "cannot have a label",
            _ => "",
        };
        if !problem.is_empty() {
            return Err(self.input.error(&format!("the field {name} {problem}")));
        }
        self.input.expect('=')?;
        let (number, options) = (self.number()?, self.option_list()?);
        if is_group && !self.is_proto3 {
            kind = FieldKind::Group(Box::new(self.message(name.clone())?));
        } else {
            self.input.expect(';')?;
        }
        Ok(Field {
            label,
            kind,
            name,
            number,
            options,
            position,
        })
    }

    fn number(&mut self) -> Parsed<i32> {
        let mut start = self.input;
        let number = integer(&self.input.word()?).and_then(|it| it.try_into().ok());
        number.ok_or_else(|| start.expected("a 32-bit integer"))
    }

    fn ranges(&mut self, max: i32) -> Parsed<Ranges> {
        let mut items = Vec::new();
        while items.is_empty() || self.input.skip(',') {
            if self.input.is_at_string() {
                items.push(Range::Name(self.input.string()?));
                continue;
            }
            let first = self.number()?;
            let last = match self.input.skip_keyword("to") {
                true if self.input.skip_keyword("max") => Some(max),
                true => Some(self.number()?.min(max)),
                false => None,
            };
            items.push(Range::Numbers(first, last));
        }
        let options = self.option_list()?;
        if !options.is_empty() && items.len() > RANGES_WITH_OPTIONS_MAX {
            return Err(self.input.error(&format!(
                "more than {RANGES_WITH_OPTIONS_MAX} ranges share their options; split the statement"
            )));
        }
        self.input.expect(';')?;
        Ok(Ranges { items, options })
    }

    fn enumeration(&mut self) -> Parsed<Enum> {
        let mut declared = Enum {
            name: self.input.identifier()?,
            ..Enum::default()
        };
        declared.options = self.block(|parser| {
            let name = parser.input.identifier()?;
            if name == "reserved" && parser.input.peek() != Some('=') {
                return parser.ranges(i32::MAX).map(|it| declared.reserved.push(it));
            }
            parser.input.expect('=')?;
            let (number, options) = (parser.number()?, parser.option_list()?);
            declared.values.push(EnumValue {
                name,
                number,
                options,
            });
            parser.input.expect(';')
        })?;
        Ok(declared)
    }

    fn service(&mut self) -> Parsed<Service> {
        let (name, mut methods) = (self.input.identifier()?, Vec::new());
        let options = self.block(|parser| parser.method().map(|it| methods.push(it)))?;
        Ok(Service {
            name,
            options,
            methods,
        })
    }

    fn method(&mut self) -> Parsed<Method> {
        if !self.input.skip_keyword("rpc") {
            return Err(self.input.expected("'rpc'"));
        }
        let (name, request) = (self.input.identifier()?, self.method_type()?);
        if !self.input.skip_keyword("returns") {
            return Err(self.input.expected("'returns'"));
        }
        let response = self.method_type()?;
        let options = match self.input.skip(';') {
            true => Vec::new(),
            false => self.block(|parser| Err(parser.input.expected("'option'")))?,
        };
        Ok(Method {
            name,
            request,
            response,
            options,
        })
    }

    fn method_type(&mut self) -> Parsed<MethodType> {
        self.input.expect('(')?;
        let (is_stream, name) = (
            self.input.skip_keyword("stream"),
            self.input.packaged_name()?,
        );
        self.input.expect(')')?;
        Ok(MethodType { is_stream, name })
    }

    fn option_list(&mut self) -> Parsed<Vec<Setting>> {
        match self.input.skip('[') {
            true => self.list(Self::option),
            false => Ok(Vec::new()),
        }
    }

    /// Parses the items up to the closing bracket.
    fn list<T>(&mut self, item: impl Fn(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut items = Vec::new();
        while !self.input.skip(']') {
            items.push(item(self)?);
            if self.input.peek() != Some(']') {
                self.input.expect(',')?;
            }
        }
        Ok(items)
    }

    fn option(&mut self) -> Parsed<Setting> {
        let mut path = Vec::new();
        while path.is_empty() || self.input.skip('.') {
            if self.input.skip('(') {
                path.push(format!("({})", self.input.name()?));
                self.input.expect(')')?;
            } else {
                path.push(self.input.identifier()?);
            }
        }
        self.input.expect('=')?;
        // Each part of the name nests a message, as a pair of braces in the value does.
        let value = self.value(path.len())?;
        Ok(Setting { path, value })
    }

    fn value(&mut self, depth: usize) -> Parsed<Value> {
        self.check_depth(depth)?;
        match self.input.skip('[') {
            true => self
                .list(|parser| parser.single_value(depth))
                .map(Value::List),
            false => self.single_value(depth),
        }
    }

    fn single_value(&mut self, depth: usize) -> Parsed<Value> {
        let closer = if self.input.skip('{') {
            '}'
        } else if self.input.skip('<') {
            '>'
        } else if self.input.is_at_string() {
            return self.input.bytes().map(Value::Bytes);
        } else {
            return self.input.word().map(Value::Word);
        };
        let mut members = Vec::new();
        while !self.input.skip(closer) {
            let key = self.member_key()?;
            self.input.skip(':');
            members.push((key, self.value(depth + 1)?));
            let _ = self.input.skip(',') || self.input.skip(';');
        }
        Ok(Value::message(members))
    }

    fn member_key(&mut self) -> Parsed<String> {
        if !self.input.skip('[') {
            return self.input.name();
        }
        let mut name = self.input.name()?;
        if self.input.skip('/') {
            name = format!("{name}/{}", self.input.name()?);
        }
        self.input.expect(']')?;
        Ok(format!("[{name}]"))
    }
}
