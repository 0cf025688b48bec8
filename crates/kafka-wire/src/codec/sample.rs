//! Fills messages with distinct values, for tests.

use bytes::Bytes;
use uuid::Uuid;

use super::{Records, SecretBytes};
use crate::ErrorCode;

/// A value that tests can set to something other than its default.
pub(crate) trait Sample: Default {
    /// Replaces the default value.
    fn fill(&mut self, sampler: &mut Sampler);
}

/// The source of the values of one message.
pub(crate) struct Sampler {
    /// Fields outside this version keep their defaults.
    pub(crate) version: i16,
    seed: u64,
    count: u16,
}

/// Returns a message for `version`. With seed 0, every field of that version differs from its
/// default. Other seeds leave about a quarter of the fields at their defaults, which covers nulls,
/// empty arrays, omitted tags and unequal booleans.
pub(crate) fn sample<T: Sample>(version: i16, seed: u64) -> T {
    let mut value = T::default();
    let count = 0;
    value.fill(&mut Sampler {
        version,
        seed,
        count,
    });
    value
}

impl Sampler {
    pub(crate) fn fill_field(&mut self, field: &mut impl Sample, may_keep_default: bool) {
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
}

/// Implements [`Sample`] with an expression that derives the value from a unique number.
macro_rules! samples {
    ($($type:ty: $number:ident => $value:expr;)*) => {$(
        impl Sample for $type {
            fn fill(&mut self, sampler: &mut Sampler) {
                let $number = sampler.next_number();
                *self = $value;
            }
        }
    )*};
}

samples! {
    i8: number => 20 + i8::try_from(number % 100).unwrap();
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
        self.resize_with(2, T::default);
        for element in self {
            element.fill(sampler);
        }
    }
}
