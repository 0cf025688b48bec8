//! `DescribeAcls` (29), `CreateAcls` (30) and `DeleteAcls` (31): refused as by Kafka without an authorizer, which
//! tools know how to show.

use trimaran_types::KafkaError;

use crate::kafka::{Answer, Context, Malformed, Reader, Request, Writer};

const MESSAGE: &str = "this cluster keeps no access control lists: every client may do everything";

fn refuse(reply: &mut Writer) {
    reply.i16(KafkaError::SecurityDisabled.code());
    reply.nullable_string(Some(MESSAGE));
}

/// Reads an ACL or an ACL filter. They have the same fields, but a filter's strings are nullable.
fn read_entry(body: &mut Reader) -> Result<(), Malformed> {
    let (resource_type, _name, pattern_type) = (body.i8()?, body.nullable_string()?, body.i8()?);
    let (_principal, _host) = (body.nullable_string()?, body.nullable_string()?);
    let (operation, permission) = (body.i8()?, body.i8()?);
    if [resource_type, pattern_type, operation, permission].contains(&0) {
        return Err(Malformed::UnknownAclElement);
    }
    Ok(())
}

pub(crate) async fn describe(_: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    request.read(|body, _| read_entry(body))?;
    reply.i32(0);
    refuse(reply);
    reply.array::<()>([], |_, ()| {});
    reply.tags();
    Ok(())
}

pub(crate) async fn create(_: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let entries = request.read(|body, _| body.structs(read_entry))?;
    reply.i32(0);
    reply.structs(entries, |reply, ()| {
        refuse(reply);
    });
    reply.tags();
    Ok(())
}

pub(crate) async fn delete(_: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    let filters = request.read(|body, _| body.structs(read_entry))?;
    reply.i32(0);
    reply.structs(filters, |reply, ()| {
        refuse(reply);
        reply.array::<()>([], |_, ()| {});
    });
    reply.tags();
    Ok(())
}
