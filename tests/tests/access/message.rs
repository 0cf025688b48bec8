//! A compact notation for Kafka requests.

use kafka_protocol::protocol::StrBytes;

/// Builds a message from its fields. `[{ .. }]` is a list with one element, and omitted fields have
/// their defaults.
macro_rules! message {
    (@set $target:expr;) => {};
    (@set $target:expr; $field:ident: [{ $($inner:tt)* }] $(, $($rest:tt)*)?) => {
        $target.$field = vec![Default::default()];
        message!(@set $target.$field[0]; $($inner)*);
        message!(@set $target; $($($rest)*)?);
    };
    (@set $target:expr; $field:ident: Some([{ $($inner:tt)* }]) $(, $($rest:tt)*)?) => {
        let list = $target.$field.insert(vec![Default::default()]);
        message!(@set list[0]; $($inner)*);
        message!(@set $target; $($($rest)*)?);
    };
    (@set $target:expr; $field:ident: $value:expr $(, $($rest:tt)*)?) => {
        $target.$field = $value;
        message!(@set $target; $($($rest)*)?);
    };
    (@set $target:expr; $field:ident $(, $($rest:tt)*)?) => {
        message!(@set $target; $field: $field $(, $($rest)*)?);
    };
    ($type:ident {}) => {
        kafka_protocol::messages::$type::default()
    };
    ($type:ident { $($fields:tt)* }) => {{
        let mut message = kafka_protocol::messages::$type::default();
        message!(@set message; $($fields)*);
        message
    }};
}
pub(crate) use message;

/// Converts text to any of the protocol's string types.
pub(crate) fn text<T: From<StrBytes>>(text: &str) -> T {
    StrBytes::from_string(text.to_owned()).into()
}

/// Returns the error codes other than 0 in the `Debug` form of a response, at any depth.
pub(crate) fn error_codes(response: &str) -> Vec<i32> {
    let mut codes = numbers_after(response, " error_code: ");
    codes.extend(numbers_after(response, " error_code: ErrorCode("));
    codes.extend(numbers_after(response, " partition_error_code: "));
    codes.retain(|code| *code != 0);
    codes
}

/// Returns the integers that directly follow `label` in `text`.
pub(crate) fn numbers_after(text: &str, label: &str) -> Vec<i32> {
    let is_end = |char: char| !char.is_ascii_digit() && char != '-';
    let rests = text.split(label).skip(1);
    rests
        .filter_map(|rest| rest.split(is_end).next()?.parse().ok())
        .collect()
}
