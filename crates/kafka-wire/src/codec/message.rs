//! The `messages!` macro, which derives the codecs of structs from their declarations.

/// Declares messages and their nested structs, and derives `Default` and `Codec` for each.
///
/// Fields are listed in wire order. The type may be followed by these options, in this order:
///
/// | option | meaning | without it |
/// |---|---|---|
/// | `[versions 5..]` | the versions that have the field | every version that has the struct |
/// | `[nullable 10..]` | the versions in which an `Option` may be null | every version |
/// | `[tag 0]` | the field is tagged; tags must ascend within a struct | it has a fixed position |
/// | `= -1` | the default | the type's `Default` |
///
/// A field outside its versions is skipped on encoding, and has its default after decoding. Where
/// null is not allowed, `None` is encoded as an empty value and a null is rejected. Unknown tags are
/// skipped. A tagged field with its default value is omitted, because librdkafka before 2.2
/// otherwise misparses the rest of the response.
macro_rules! messages {
    ($(
        $(#[doc = $struct_doc:literal])+
        pub struct $name:ident {$(
            $(#[doc = $field_doc:literal])+
            pub $field:ident: $type:ty
                $([versions $versions:pat])?
                $([nullable $nullable:pat])?
                $([tag $tag:literal])?
                $(= $default:expr)?,
        )+}
    )+) => {$(
        $(#[doc = $struct_doc])+
        #[derive(Debug, Clone, PartialEq)]
        pub struct $name {$(
            $(#[doc = $field_doc])+
            $(#[doc = concat!(" Versions: `", stringify!($versions), "`.")])?
            pub $field: $type,
        )+}

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: messages!(@default $type $(, $default)?),)+ }
            }
        }

        impl $crate::codec::Struct for $name {
            $(messages!(@throttle_time $field);)+
        }

        impl $crate::Codec for $name {
            fn encode(&self, writer: &mut $crate::Writer, version: i16) {
                $(messages!(@encode [$($tag)?] self.$field, writer, version, [$($versions)?] [$($nullable)?]);)+
                writer.tag_count(
                    0 $(+ messages!(@count [$($tag)?] self.$field, version, [$($versions)?] $type $(, $default)?))+
                );
                $(messages!(
                    @encode_tagged [$($tag)?] self.$field, writer, version, [$($versions)?] $type $(, $default)?
                );)+
            }

            fn decode(reader: &mut $crate::Reader, version: i16) -> Result<Self, $crate::DecodeError> {
                let mut value = Self::default();
                $(messages!(@decode [$($tag)?] value.$field, reader, version, [$($versions)?] [$($nullable)?]);)+
                for _ in 0..reader.tag_count()? {
                    // Only structs that declare a tagged field use the value.
                    let _tagged = reader.next_tagged()?;
                    $(messages!(@decode_tagged [$($tag)?] value.$field, reader, version, [$($versions)?] _tagged);)+
                }
                Ok(value)
            }
        }

        #[cfg(any(test, feature = "samples"))]
        impl $crate::codec::sample::Sample for $name {
            fn fill(&mut self, sampler: &mut $crate::codec::sample::Sampler) {$(
                if messages!(@within sampler.version, [$($versions)?]) {
                    let may_keep_default = messages!(@within sampler.version, [$($nullable)?]);
                    sampler.fill_field(stringify!($field), &mut self.$field, may_keep_default);
                }
            )+}
        }
    )+};

    (@throttle_time throttle_time_ms) => {
        fn throttle_time_mut(&mut self) -> Option<&mut i32> {
            Some(&mut self.throttle_time_ms)
        }

        fn throttle_time(&self) -> i32 {
            self.throttle_time_ms
        }
    };
    (@throttle_time $other_field:ident) => {};

    (@default $type:ty) => { <$type>::default() };
    (@default $type:ty, $default:expr) => { $default };

    (@within $version:expr, []) => { true };
    (@within $version:expr, [$versions:pat]) => { matches!($version, $versions) };

    (@encode [] $place:expr, $writer:ident, $version:ident, $versions:tt [$($nullable:pat)?]) => {
        if messages!(@within $version, $versions) {
            $(if $place.is_none() && !matches!($version, $nullable) {
                $crate::codec::encode_empty(&$place, $writer, $version);
            } else)? {
                $crate::Codec::encode(&$place, $writer, $version);
            }
        }
    };
    (@encode [$tag:literal] $($rest:tt)*) => {};

    (@count [] $($rest:tt)*) => { 0 };
    (@count [$tag:literal] $place:expr, $version:ident, $versions:tt $($default:tt)+) => {
        usize::from(messages!(@within $version, $versions) && $place != messages!(@default $($default)+))
    };

    (@encode_tagged [] $($rest:tt)*) => {};
    (@encode_tagged [$tag:literal] $place:expr, $writer:ident, $version:ident, $($rest:tt)+) => {
        if messages!(@count [$tag] $place, $version, $($rest)+) > 0 {
            $writer.encode_tagged($tag, &$place, $version);
        }
    };

    (@decode [] $place:expr, $reader:ident, $version:ident, $versions:tt [$($nullable:pat)?]) => {
        if messages!(@within $version, $versions) {
            $place = $crate::Codec::decode($reader, $version)?;
            $(if $place.is_none() && !matches!($version, $nullable) {
                return Err($crate::DecodeError::UnexpectedNull);
            })?
        }
    };
    (@decode [$tag:literal] $($rest:tt)*) => {};

    (@decode_tagged [] $($rest:tt)*) => {};
    (@decode_tagged [$tag:literal] $place:expr, $reader:ident, $version:ident, $versions:tt $tagged:ident) => {
        if $tagged.0 == $tag && messages!(@within $version, $versions) {
            $place = $reader.decode_tagged(&$tagged.1, $version)?;
        }
    };
}

pub(crate) use messages;
