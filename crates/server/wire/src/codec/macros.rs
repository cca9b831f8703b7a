//! Declares how a type is encoded, once for both directions.
//!
//! A *field* is its number in the .proto file, followed by one of these:
//!
//! | | |
//! |---|---|
//! | `3 key` | a variable whose type is a [`Field`](super::Field) |
//! | `3 keys as REAPED` | a variable in another [`Form`](super::Form), such as a list with a limit |
//! | `3 { 1 key, 2 ticket }` | a nested message that has no type in the core |
//!
//! What follows `=>` is both the pattern that takes a value apart and the expression that builds it. So the compiler
//! names any field or variant that is missing.

/// `message!(Entry { 1 term, 2 key })` encodes a struct whose fields have these names, and
/// `message!(Context: 1 past as Inline => Context(past))` any other. A last argument `check = f` validates the result.
macro_rules! message {
    (
        $type:ident { $($tag:literal $name:ident $(as $form:ident)?),+ $(,)? }
        $(, check = $check:expr)?
    ) => {
        message!($type: $($tag $name $(as $form)?),+ => Self { $($name),+ } $(, check = $check)?);
    };
    (
        $type:ty: $($tag:literal $field:tt $(as $form:ident)?),+
        => $($path:ident)::* $({ $($named:tt)* })? $(( $($unnamed:tt)* ))?
        $(, check = $check:expr)?
    ) => {
        impl $crate::codec::Layout for $type {
            fn put_fields(&self, out: &mut $crate::codec::Writer) {
                let $($path)::* $({ $($named)* })? $(( $($unnamed)* ))? = self;
                put_fields!(out, $($tag $field $(as $form)?),+);
            }

            fn read_fields(fields: &$crate::codec::Fields) -> $crate::codec::Result<Self> {
                read_fields!(fields, $($tag $field $(as $form)?),+);
                let value = $($path)::* $({ $($named)* })? $(( $($unnamed)* ))?;
                $($check(&value)?;)?
                Ok(value)
            }
        }
    };
}

/// Encodes an enum as a message with a `oneof`. Each line has the fields of a variant, of which exactly one is not among
/// the numbers `beside` the `oneof`.
///
/// Variants that do not fit that rule get ordinary match arms: in `put` on the value, and in `read` on the number.
macro_rules! choice {
    (
        $type:ty $(, beside [$($beside:literal),+])?, {
            $(
                $($tag:literal $field:tt $(as $form:ident)?),+
                => $($path:ident)::+ $({ $($named:tt)* })? $(( $($unnamed:tt)* ))?,
            )+
        }
        $(put |$out:ident| { $($pattern:pat $(if $guard:expr)? => $put:expr,)+ })?
        $(read |$fields:ident| { $($other:literal => $read:expr,)+ })?
    ) => {
        const _: () = {
            const ONEOF: u64 = (0 $($(| 1 << $tag)+)+ $($(| 1 << $other)+)?) & !(0 $($(| 1 << $beside)+)?);
            assert!(0 $($(+ (1 << $tag & ONEOF))+)+ $($(+ (1 << $other))+)? == ONEOF, "two variants have the same number");

            impl $crate::codec::Layout for $type {
                fn put_fields(&self, out: &mut $crate::codec::Writer) {
                    $(let $out = &mut *out;)?
                    match self {
                        $($($pattern $(if $guard)? => $put,)+)?
                        $($($path)::+ $({ $($named)* })? $(( $($unnamed)* ))? => {
                            $(put_field!(out, ONEOF >> $tag & 1 == 1, $tag $field $(as $form)?);)+
                        })+
                    }
                }

                fn read_fields(fields: &$crate::codec::Fields) -> $crate::codec::Result<Self> {
                    $(let $fields = fields;)?
                    match fields.choice(ONEOF) {
                        $($(Some($other) => $read,)+)?
                        $(Some(chosen) if [$($tag),+].contains(&chosen) => {
                            read_fields!(fields, $($tag $field $(as $form)?),+);
                            Ok($($path)::+ $({ $($named)* })? $(( $($unnamed)* ))?)
                        })+
                        _ => Err($crate::DecodeError::UnknownMessage { choice: stringify!($type) }),
                    }
                }
            }
        };
    };
}

/// Encodes an enum without data as a protobuf enum. A variant that is not listed gets the code 0, which readers refuse.
macro_rules! codes {
    ($type:ty, $what:literal, { $($code:literal $($path:ident)::+ $(( $($inner:tt)* ))?),+ $(,)? }) => {
        impl $crate::codec::Field for $type {
            fn put(&self, tag: u32, out: &mut $crate::codec::Writer) {
                let codes = [$(($code, $($path)::+ $(( $($inner)* ))?)),+];
                out.number::<u32>(tag, codes.iter().find(|(_, value)| value == self).map_or(0, |(code, _)| *code));
            }

            fn read(fields: &$crate::codec::Fields, tag: u32) -> $crate::codec::Result<Self> {
                match fields.get(tag)? {
                    $($code => Ok($($path)::+ $(( $($inner)* ))?),)+
                    code => Err($crate::DecodeError::UnknownCode { what: $what, code }),
                }
            }
        }
    };
}

/// Appends fields. Their variables are references.
macro_rules! put_fields {
    ($out:ident, $($tag:literal $field:tt $(as $form:ident)?),+ $(,)?) => {{
        $(put_field!($out, false, $tag $field $(as $form)?);)+
    }};
}

macro_rules! put_field {
    ($out:ident, $is_in_oneof:expr, $tag:literal {}) => {
        $out.slice($tag, &[])
    };
    ($out:ident, $is_in_oneof:expr, $tag:literal { $($nested:tt)+ }) => {
        $out.nested($tag, |$out| put_fields!($out, $($nested)+))
    };
    ($out:ident, $is_in_oneof:expr, $tag:literal $name:ident $(as $form:ident)?) => {
        if $is_in_oneof || !$crate::codec::Form::is_default(&form!($($form)?), $name) {
            $crate::codec::Form::put(&form!($($form)?), $name, $tag, $out);
        }
    };
}

/// Declares a variable for each field.
macro_rules! read_fields {
    ($fields:ident, $($tag:literal $field:tt $(as $form:ident)?),+ $(,)?) => {
        const { assert!(0u128 $(+ (1 << $tag))+ == 0 $(| 1 << $tag)+, "two fields have the same number") };
        $(read_field!($fields, $tag $field $(as $form)?);)+
    };
}

macro_rules! read_field {
    ($fields:ident, $tag:literal {}) => {
        $fields.message($tag, "an empty message")?;
    };
    ($fields:ident, $tag:literal { $($nested:tt)+ }) => {
        let nested = $fields.message($tag, stringify!($($nested)+))?;
        let nested = &nested;
        read_fields!(nested, $($nested)+);
    };
    ($fields:ident, $tag:literal $name:ident $(as $form:ident)?) => {
        let $name = $crate::codec::Form::read(&form!($($form)?), &$fields, $tag)?;
    };
}

macro_rules! form {
    () => {
        $crate::codec::Plain
    };
    ($form:ident) => {
        $form
    };
}
