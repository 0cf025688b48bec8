//! Validates Avro's binary encoding and converts it to Avro's JSON encoding.

use serde::Serialize;

use super::logical::Logical;
use super::nodes::{Kind, NodeId, Record, Table};
use super::{Budget, excerpt};
use crate::DataError;
use crate::wire::read_zigzag;

/// Reads one value that spans the whole payload, and appends its JSON to `out` if there is one.
/// `is_readable` selects the readable form of logical types.
pub(super) fn decode(
    table: &Table,
    payload: &[u8],
    out: Option<&mut Vec<u8>>,
    is_readable: bool,
) -> Result<(), DataError> {
    let output_start = out.as_ref().map_or(0, |out| out.len());
    let mut decoder = Decoder {
        table,
        input: payload,
        is_readable,
        budget: Budget::new(table, payload.len(), output_start),
        out,
    };
    decoder.value(table.root, 0)?;
    match decoder.input.len() {
        0 => Ok(()),
        count => Err(DataError::new(format!(
            "{count} bytes remain after the Avro value; it may have been written with another \
             schema"
        ))),
    }
}

struct Decoder<'a> {
    table: &'a Table,
    input: &'a [u8],
    is_readable: bool,
    budget: Budget,
    out: Option<&'a mut Vec<u8>>,
}

impl<'a> Decoder<'a> {
    fn value(&mut self, id: NodeId, depth: usize) -> Result<(), DataError> {
        self.budget.enter(depth)?;
        let table = self.table;
        match &table.nodes[id].kind {
            Kind::Record(record) => self.record(record, depth + 1)?,
            Kind::Union(branches) => self.union(branches, depth + 1)?,
            Kind::Array(items) => {
                self.write_raw("[");
                self.blocks(|decoder, index| {
                    let result = decoder.value(*items, depth + 1);
                    result.map_err(|error| error.at_index(index))
                })?;
                self.write_raw("]");
            }
            Kind::Map(values) => {
                self.write_raw("{");
                self.blocks(|decoder, _| {
                    let key = decoder.read_string()?;
                    decoder.write_key(key)?;
                    let result = decoder.value(*values, depth + 1);
                    result.map_err(|error| error.in_field(&excerpt(key)))
                })?;
                self.write_raw("}");
            }
            scalar => self.scalar(scalar, table.nodes[id].logical.filter(|_| self.is_readable))?,
        }
        match &self.out {
            Some(out) => self.budget.check_output(out),
            None => Ok(()),
        }
    }

    fn scalar(&mut self, kind: &Kind, logical: Option<Logical>) -> Result<(), DataError> {
        match kind {
            Kind::Boolean => match self.read_array::<1>()? {
                [byte @ (0 | 1)] => self.write(&(byte == 1)),
                [byte] => Err(DataError::new(format!("invalid boolean {byte}"))),
            },
            Kind::Int => {
                let long = self.read_long()?;
                let int = i32::try_from(long)
                    .map_err(|_| DataError::new(format!("{long} is out of range for an int")))?;
                self.write_integer(int.into(), logical)
            }
            Kind::Long => {
                let long = self.read_long()?;
                self.write_integer(long, logical)
            }
            Kind::Float => {
                let float = f32::from_le_bytes(self.read_array()?);
                self.write_float(&float, f64::from(float))
            }
            Kind::Double => {
                let double = f64::from_le_bytes(self.read_array()?);
                self.write_float(&double, double)
            }
            Kind::String => {
                let text = self.read_string()?;
                self.write(text)
            }
            Kind::Bytes => {
                let length = self.read_length()?;
                self.bytes(length, logical)
            }
            Kind::Fixed(size) => self.bytes(*size, logical),
            Kind::Enum(enumeration) => {
                let symbol = self.read_choice(&enumeration.symbols, "enum")?;
                self.write(symbol)
            }
            // The caller handles the compound kinds, which leaves only null.
            _ => self.write(&()),
        }
    }

    fn record(&mut self, record: &Record, depth: usize) -> Result<(), DataError> {
        self.write_raw("{");
        for (index, field) in record.fields.iter().enumerate() {
            if index > 0 {
                self.write_raw(",");
            }
            self.write_key(&field.name)?;
            self.value(field.node, depth)
                .map_err(|error| error.in_field(&field.name))?;
        }
        self.write_raw("}");
        Ok(())
    }

    fn union(&mut self, branches: &[NodeId], depth: usize) -> Result<(), DataError> {
        let table = self.table;
        let id = *self.read_choice(branches, "union")?;
        let branch = &table.nodes[id];
        if matches!(branch.kind, Kind::Null) {
            return self.value(id, depth);
        }
        self.write_raw("{");
        self.write_key(branch.label())?;
        self.value(id, depth)?;
        self.write_raw("}");
        Ok(())
    }

    /// Reads the blocks of an array or map, and calls `item` with the index of each item.
    fn blocks(
        &mut self,
        item: impl Fn(&mut Self, usize) -> Result<(), DataError>,
    ) -> Result<(), DataError> {
        let mut index = 0;
        loop {
            let count = self.read_long()?;
            if count == 0 {
                return Ok(());
            }
            // A negative count is followed by the size of the block in bytes.
            let size = (count < 0).then(|| self.read_length()).transpose()?;
            let remaining = self.input.len();
            for _ in 0..count.unsigned_abs() {
                if index > 0 {
                    self.write_raw(",");
                }
                item(self, index)?;
                index += 1;
            }
            let actual = remaining - self.input.len();
            if let Some(size) = size.filter(|size| *size != actual) {
                return Err(DataError::new(format!(
                    "a block declares {size} bytes but has {actual}"
                )));
            }
        }
    }

    fn write_integer(&mut self, number: i64, logical: Option<Logical>) -> Result<(), DataError> {
        match logical.and_then(|it| it.format_number(number)) {
            Some(text) => self.write(&text),
            None => self.write(&number),
        }
    }

    /// Converts bytes to their logical type, or else to a string with one character for each byte.
    fn bytes(&mut self, length: usize, logical: Option<Logical>) -> Result<(), DataError> {
        let bytes = self.read_slice(length)?;
        if let Some(logical) = logical {
            let invalid = || DataError::new(format!("{length} bytes are not a valid decimal"));
            return self.write(&logical.format_bytes(bytes).ok_or_else(invalid)?);
        }
        if self.out.is_none() {
            return Ok(());
        }
        let text: String = bytes.iter().copied().map(char::from).collect();
        self.write(&text)
    }

    fn read_long(&mut self) -> Result<i64, DataError> {
        read_zigzag(&mut self.input)
            .ok_or_else(|| DataError::new("an integer is truncated or exceeds 64 bits"))
    }

    fn read_length(&mut self) -> Result<usize, DataError> {
        let length = self.read_long()?;
        usize::try_from(length).map_err(|_| DataError::new(format!("invalid length {length}")))
    }

    fn read_choice<'c, T>(&mut self, choices: &'c [T], kind: &str) -> Result<&'c T, DataError> {
        let index = self.read_long()?;
        let choice = usize::try_from(index).ok().and_then(|at| choices.get(at));
        choice.ok_or_else(|| {
            let count = choices.len();
            DataError::new(format!(
                "invalid index {index}: the {kind} has {count} members"
            ))
        })
    }

    fn read_slice(&mut self, length: usize) -> Result<&'a [u8], DataError> {
        let input = self.input;
        let (bytes, rest) = input.split_at_checked(length).ok_or_else(|| {
            let remaining = input.len();
            DataError::new(format!(
                "the value needs {length} bytes, but {remaining} remain"
            ))
        })?;
        self.input = rest;
        Ok(bytes)
    }

    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], DataError> {
        let mut array = [0; N];
        array.copy_from_slice(self.read_slice(N)?);
        Ok(array)
    }

    fn read_string(&mut self) -> Result<&'a str, DataError> {
        let length = self.read_length()?;
        std::str::from_utf8(self.read_slice(length)?)
            .map_err(|_| DataError::new("a string is not valid UTF-8"))
    }

    /// Writes `number`, or a string if JSON has no number for it.
    fn write_float(&mut self, number: &impl Serialize, widened: f64) -> Result<(), DataError> {
        if widened.is_finite() {
            self.write(number)
        } else if widened.is_nan() {
            self.write("NaN")
        } else if widened > 0.0 {
            self.write("Infinity")
        } else {
            self.write("-Infinity")
        }
    }

    fn write_key(&mut self, key: &str) -> Result<(), DataError> {
        self.write(key)?;
        self.write_raw(":");
        Ok(())
    }

    fn write<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), DataError> {
        match self.out.as_deref_mut() {
            Some(out) => {
                serde_json::to_writer(out, value).map_err(|error| DataError::new(error.to_string()))
            }
            None => Ok(()),
        }
    }

    fn write_raw(&mut self, text: &str) {
        if let Some(out) = &mut self.out {
            out.extend_from_slice(text.as_bytes());
        }
    }
}
