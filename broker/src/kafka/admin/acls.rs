//! `DescribeAcls` (29), `CreateAcls` (30) and `DeleteAcls` (31): return `SECURITY_DISABLED`, as
//! Kafka does without an authoriser. Kafka's tools recognise that error.

use trimaran_types::KafkaError;

use crate::kafka::{Context, DecodeError, HandlerResult, Reader, Request, Writer};

const MESSAGE: &str =
    "this cluster has no access control lists: all clients may perform all operations";

fn write_security_disabled(reply: &mut Writer) {
    reply.i16(KafkaError::SecurityDisabled.code());
    reply.nullable_string(Some(MESSAGE));
}

/// Reads an ACL or an ACL filter. They have the same fields, but a filter's strings are nullable.
fn read_entry(body: &mut Reader) -> Result<(), DecodeError> {
    let (resource_type, _name, pattern_type) = (body.i8()?, body.nullable_string()?, body.i8()?);
    let (_principal, _host) = (body.nullable_string()?, body.nullable_string()?);
    let (operation, permission) = (body.i8()?, body.i8()?);
    if [resource_type, pattern_type, operation, permission].contains(&0) {
        return Err(DecodeError::UnknownAclElement);
    }
    Ok(())
}

pub(crate) async fn describe(
    _: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    request.read(|body, _| read_entry(body))?;
    reply.i32(0);
    write_security_disabled(reply);
    reply.array::<()>([], |_, ()| {});
    reply.tags();
    Ok(())
}

pub(crate) async fn create(_: &Context, mut request: Request, reply: &mut Writer) -> HandlerResult {
    let entries = request.read(|body, _| body.structs(read_entry))?;
    reply.i32(0);
    reply.structs(entries, |reply, ()| {
        write_security_disabled(reply);
    });
    reply.tags();
    Ok(())
}

pub(crate) async fn delete(_: &Context, mut request: Request, reply: &mut Writer) -> HandlerResult {
    let filters = request.read(|body, _| body.structs(read_entry))?;
    reply.i32(0);
    reply.structs(filters, |reply, ()| {
        write_security_disabled(reply);
        reply.array::<()>([], |_, ()| {});
    });
    reply.tags();
    Ok(())
}
