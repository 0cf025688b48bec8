//! [`Template`]: the output format of `trimaran consume --template`, with kcat's placeholders.

use std::str::FromStr;

use trimaran_types::TopicName;

use crate::partition_reader::ReadRecord;

/// Literal text and the fields of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Template(Vec<Part>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Literal(char),
    Topic,
    Partition,
    Offset,
    Timestamp,
    Key,
    KeySize,
    Value,
    ValueSize,
    Headers,
}

impl FromStr for Template {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (mut parts, mut characters) = (Vec::new(), text.chars());
        while let Some(first) = characters.next() {
            if !matches!(first, '%' | '\\') {
                parts.push(Part::Literal(first));
                continue;
            }
            parts.push(match (first, characters.next()) {
                ('%', Some('t')) => Part::Topic,
                ('%', Some('p')) => Part::Partition,
                ('%', Some('o')) => Part::Offset,
                ('%', Some('T')) => Part::Timestamp,
                ('%', Some('k')) => Part::Key,
                ('%', Some('K')) => Part::KeySize,
                ('%', Some('v' | 's')) => Part::Value,
                ('%', Some('S')) => Part::ValueSize,
                ('%', Some('h')) => Part::Headers,
                ('\\', Some('n')) => Part::Literal('\n'),
                ('\\', Some('r')) => Part::Literal('\r'),
                ('\\', Some('t')) => Part::Literal('\t'),
                ('\\', Some('0')) => Part::Literal('\0'),
                (_, Some(second)) if second == first => Part::Literal(first),
                (_, second) => {
                    let unknown: String = [first].into_iter().chain(second).collect();
                    return Err(format!(
                        "'{unknown}' is none of %v %s %k %h %t %p %o %T %K %S %% \\n \\r \\t \\0 \\\\"
                    ));
                }
            });
        }
        Ok(Self(parts))
    }
}

impl Template {
    /// Returns the output for one record. As in kcat, a null key or value is empty and has the size -1.
    pub(super) fn render(&self, topic: &TopicName, record: &ReadRecord) -> Vec<u8> {
        let size = |data: &Option<Vec<u8>>| {
            data.as_ref()
                .map_or("-1".to_owned(), |data| data.len().to_string())
        };
        let mut output = Vec::new();
        for part in &self.0 {
            match part {
                Part::Literal(character) => {
                    output.extend(character.encode_utf8(&mut [0; 4]).bytes())
                }
                Part::Topic => output.extend(topic.as_str().bytes()),
                Part::Partition => output.extend(record.partition.to_string().bytes()),
                Part::Offset => output.extend(record.offset.to_string().bytes()),
                Part::Timestamp => output.extend(record.timestamp.0.to_string().bytes()),
                Part::Key => output.extend_from_slice(record.key.as_deref().unwrap_or_default()),
                Part::KeySize => output.extend(size(&record.key).bytes()),
                Part::Value => {
                    output.extend_from_slice(record.value.as_deref().unwrap_or_default())
                }
                Part::ValueSize => output.extend(size(&record.value).bytes()),
                Part::Headers => {
                    let headers = record.headers.iter().map(|(name, value)| {
                        [name.as_bytes(), b"=", value.as_deref().unwrap_or(b"NULL")].concat()
                    });
                    output.extend(headers.collect::<Vec<_>>().join(&b','));
                }
            }
        }
        output
    }
}

#[cfg(test)]
mod tests {
    use trimaran_types::{Offset, PartitionIndex, Timestamp};

    use super::*;

    #[test]
    fn placeholders_and_escapes_are_replaced_and_data_is_not() {
        let record = ReadRecord {
            partition: PartitionIndex(2),
            offset: Offset(7),
            timestamp: Timestamp(5),
            key: None,
            value: Some(b"%k\xff".to_vec()),
            headers: vec![
                ("a".to_owned(), Some(b"1".to_vec())),
                ("b".to_owned(), None),
            ],
        };
        let template: Template = r"%t-%p@%o é %T [%k]%K %v%S\t%h 100%%\\\n".parse().unwrap();
        let output = template.render(&TopicName::new("t").unwrap(), &record);
        assert_eq!(
            output,
            b"t-2@7 \xc3\xa9 5 []-1 %k\xff3\ta=1,b=NULL 100%\\\n"
        );
    }

    #[test]
    fn unknown_placeholder_is_named() {
        for (text, expected) in [("%x", "'%x'"), ("a%", "'%'"), (r"\q", r"'\q'")] {
            assert!(text.parse::<Template>().unwrap_err().starts_with(expected));
        }
    }
}
