//! Decimal numbers, which Avro stores as a big-endian integer and a scale. Nothing here rounds.

use num_bigint::{BigInt, Sign};

/// Limits the digits and the exponent, because the conversion takes quadratic time.
const DIGITS_MAX: usize = 4096;

/// The number `digits` × 10<sup>−`scale`</sup>.
pub(super) struct Decimal {
    is_negative: bool,
    /// It has no leading zeros, so it is empty for zero.
    digits: String,
    pub(super) scale: i64,
}

impl Decimal {
    /// Parses a number with a decimal point or comma, separators of thousands, and an exponent.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let invalid = || "is not a decimal number such as 1234.56".to_owned();
        let unsigned = text.strip_prefix(['-', '\u{2212}', '+']).unwrap_or(text);
        let (number, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let exponent: i16 = exponent.parse().map_err(|_| invalid())?;
        // The last point or comma is the decimal mark, unless it is repeated.
        let mark = number.chars().rfind(|it| matches!(it, '.' | ','));
        let mark = mark.filter(|it| number.matches(*it).count() == 1);
        let (whole, fraction) = mark
            .and_then(|it| number.split_once(it))
            .unwrap_or((number, ""));
        // All groups of thousands have the same separator.
        let separator = whole.chars().find(|it| ",.' \u{a0}\u{202f}".contains(*it));
        let groups: Vec<&str> = whole.split(|it| Some(it) == separator).collect();
        let digits = groups.concat() + fraction;
        let can_be_grouped = (1..=3).contains(&groups[0].len()) && !whole.starts_with('0');
        if !(1..=DIGITS_MAX).contains(&digits.len())
            || !digits.bytes().all(|it| it.is_ascii_digit())
            || groups[1..]
                .iter()
                .any(|it| it.len() != 3 || !can_be_grouped)
        {
            return Err(invalid());
        }
        if mark == Some(',') && groups.len() == 1 && can_be_grouped && fraction.len() == 3 {
            return Err(format!(
                "is ambiguous; write {whole}{fraction} or {whole}.{fraction}"
            ));
        }
        Ok(Self {
            is_negative: text.starts_with(['-', '\u{2212}']),
            digits: digits.trim_start_matches('0').to_owned(),
            scale: fraction.len() as i64 - i64::from(exponent),
        })
    }

    /// Converts the number to `scale`. Fails if that loses a digit or exceeds `precision`.
    pub(super) fn fit(mut self, precision: u32, scale: u32) -> Result<Self, String> {
        if !self.digits.is_empty() {
            let length = self.digits.len() as i64 + i64::from(scale) - self.scale;
            let significant = self.digits.trim_end_matches('0');
            let Some(length) = usize::try_from(length)
                .ok()
                .filter(|it| *it >= significant.len())
            else {
                return Err(format!("has more than {scale} decimal places; round it"));
            };
            if length > DIGITS_MAX.min(precision as usize) {
                return Err(format!(
                    "is too large for the precision {precision} with the scale {scale}"
                ));
            }
            self.digits = format!("{significant:0<length$}");
        }
        self.scale = scale.into();
        Ok(self)
    }

    /// Returns the unscaled number in two's complement, extended to `size` bytes if that is given.
    pub(super) fn to_bytes(&self, size: Option<usize>) -> Result<Vec<u8>, String> {
        let magnitude: BigInt = self.digits.parse().unwrap_or_default();
        let number = if self.is_negative {
            -magnitude
        } else {
            magnitude
        };
        let bytes = number.to_signed_bytes_be();
        let size = size.unwrap_or(bytes.len());
        if !(bytes.len()..=DIGITS_MAX).contains(&size) {
            return Err(format!("cannot be stored in {size} bytes"));
        }
        let fill = if number.sign() == Sign::Minus {
            0xff
        } else {
            0
        };
        Ok([vec![fill; size - bytes.len()], bytes].concat())
    }
}

pub(super) fn format(unscaled: &[u8], scale: i64) -> Option<String> {
    if !(1..=DIGITS_MAX).contains(&unscaled.len()) {
        return None;
    }
    let number = BigInt::from_signed_bytes_be(unscaled);
    Some(match usize::try_from(scale) {
        Ok(0) => number.to_string(),
        Ok(scale @ ..=DIGITS_MAX) => {
            let digits = format!("{:0>1$}", number.magnitude().to_string(), scale + 1);
            let (whole, fraction) = digits.split_at(digits.len() - scale);
            let sign = if number.sign() == Sign::Minus {
                "-"
            } else {
                ""
            };
            format!("{sign}{whole}.{fraction}")
        }
        _ => format!("{number}e{}", scale.checked_neg()?),
    })
}
