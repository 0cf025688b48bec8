//! Fills messages with distinct values, for tests.

use std::any::Any;

use bytes::Bytes;
use uuid::Uuid;

use super::{Records, SecretBytes};
use crate::{AnyRequest, DecodeError, ErrorCode, RequestHeader};

/// A value that tests can set to something other than its default.
pub(crate) trait Sample: Default {
    /// Replaces the default value.
    fn fill(&mut self, sampler: &mut Sampler);
}

/// The source of the values of one message.
#[derive(Default)]
pub(crate) struct Sampler {
    /// Fields outside this version keep their defaults.
    pub(crate) version: i16,
    seed: u64,
    count: u16,
    /// The name of the field that is being filled.
    field: &'static str,
    inflation: Option<Inflation>,
    arrays_seen: usize,
    inflated_field: Option<&'static str>,
    /// The position within the long array, or 0 outside it.
    element: usize,
}

/// Describes a request in which one array is long, and every other has one element.
#[derive(Debug, Clone)]
pub struct Inflation {
    /// The number of arrays that precede the long one.
    pub array: usize,
    /// Its number of elements.
    pub length: usize,
    /// Whether the names and numbers of those elements differ.
    pub is_distinct: bool,
    /// The value of every string.
    pub text: String,
    /// The value of every topic id.
    pub topic_id: Uuid,
}

impl Inflation {
    pub(crate) fn generate<T: Sample>(&self, version: i16) -> Option<(T, &'static str)> {
        let (mut value, inflation) = (T::default(), Some(self.clone()));
        let mut sampler = Sampler {
            version,
            inflation,
            ..Sampler::default()
        };
        value.fill(&mut sampler);
        Some((value, sampler.inflated_field?))
    }
}

/// Returns how much of each of the decoder's limits a request uses, together with that limit.
///
/// # Errors
/// Fails if the request cannot be decoded.
pub fn limit_usage(frame: Bytes) -> Result<[(usize, usize); 2], DecodeError> {
    let (header, mut body) = RequestHeader::decode(frame)?;
    AnyRequest::decode(&header, &mut body)?;
    Ok(body.limit_usage())
}

/// Returns a message for `version`. With seed 0, every field of that version differs from its
/// default. Other seeds leave about a quarter of the fields at their defaults, which covers nulls,
/// empty arrays, omitted tags and unequal booleans.
#[cfg(test)]
pub(crate) fn sample<T: Sample>(version: i16, seed: u64) -> T {
    let mut value = T::default();

    value.fill(&mut Sampler {
        version,
        seed,
        ..Sampler::default()
    });
    value
}

impl Sampler {
    pub(crate) fn fill_field(
        &mut self,
        name: &'static str,
        field: &mut impl Sample,
        may_keep_default: bool,
    ) {
        self.field = name;
        if !(may_keep_default && self.keeps_default()) {
            field.fill(self);
        }
    }

    /// Advances a multiplicative generator, which stays at 0 for seed 0.
    fn keeps_default(&mut self) -> bool {
        self.seed = self.seed.wrapping_mul(0xd134_2543_de82_ef95);
        self.seed >> 62 == 3
    }

    fn next_number(&mut self) -> u16 {
        self.count += 1;
        self.count
    }

    /// Sets a field of an inflated request to a value that a broker acts on. Most defaults are such values.
    fn fill_plausibly(&self, inflation: &Inflation, value: &mut dyn Any) {
        const TOPIC_RESOURCE: i8 = 2;
        let element = if inflation.is_distinct {
            self.element
        } else {
            0
        };
        if let Some(text) = value.downcast_mut::<String>() {
            *text = match element {
                0 => inflation.text.clone(),
                _ => format!("{}{element:06}", inflation.text),
            };
        } else if let Some(id) = value.downcast_mut::<Uuid>() {
            *id = Uuid::from_u128(inflation.topic_id.as_u128() ^ element as u128);
        } else if let Some(number @ 0) = value.downcast_mut::<i32>() {
            *number = i32::try_from(element).unwrap_or(0);
        } else if let ("acks", Some(acks)) = (self.field, value.downcast_mut::<i16>()) {
            *acks = 1;
        } else if let ("resource_type", Some(kind)) = (self.field, value.downcast_mut::<i8>()) {
            *kind = TOPIC_RESOURCE;
        }
    }
}

/// Implements [`Sample`] with an expression that derives the value from a unique number.
macro_rules! samples {
    ($($type:ty: $number:ident => $value:expr;)*) => {$(
        impl Sample for $type {
            fn fill(&mut self, sampler: &mut Sampler) {
                if let Some(inflation) = &sampler.inflation {
                    return sampler.fill_plausibly(inflation, self);
                }
                let $number = sampler.next_number();
                *self = $value;
            }
        }
    )*};
}

samples! {
    i8: number => 20 + i8::try_from(number % 100).unwrap_or(0);
    i16: number => 300 + number.cast_signed();
    u16: number => 40_000 + number;
    i32: number => 70_000 + i32::from(number);
    i64: number => (1 << 40) + i64::from(number);
    f64: number => f64::from(number) + 0.5;
    ErrorCode: number => ErrorCode(number.cast_signed());
    Uuid: number => Uuid::from_u64_pair(7, number.into());
    String: number => format!("text{number}");
    Bytes: number => format!("bytes{number}").into();
    SecretBytes: number => SecretBytes(format!("secret{number}").into());
    Records: number => [Bytes::from("records"), number.to_string().into()].into_iter().collect();
}

impl Sample for bool {
    fn fill(&mut self, _: &mut Sampler) {
        *self = !*self;
    }
}

impl<T: Sample> Sample for Option<T> {
    fn fill(&mut self, sampler: &mut Sampler) {
        self.insert(T::default()).fill(sampler);
    }
}

impl<T: Sample> Sample for Vec<T> {
    fn fill(&mut self, sampler: &mut Sampler) {
        let is_long = sampler
            .inflation
            .as_ref()
            .is_some_and(|it| it.array == sampler.arrays_seen);
        let length = sampler
            .inflation
            .as_ref()
            .map_or(2, |it| if is_long { it.length } else { 1 });
        sampler.arrays_seen += 1;
        if is_long {
            sampler.inflated_field = Some(sampler.field);
        }
        self.resize_with(length, T::default);
        let outer = sampler.element;
        for (index, element) in self.iter_mut().enumerate() {
            sampler.element = outer + index;
            element.fill(sampler);
        }
        sampler.element = outer;
    }
}
