//! Replays the records that change ACLs and credentials.

use super::InvalidRecord;
use crate::image::MetadataImage;
use crate::record::{AccessControlEntry, RemoveAccessControlEntry, RemoveUserScramCredential};

pub(super) fn create_acl(
    image: &mut MetadataImage,
    record: &AccessControlEntry,
) -> Result<(), InvalidRecord> {
    if image.acls.insert(record.acl.clone()) {
        return Ok(());
    }
    let acl = Box::new(record.acl.clone());
    Err(InvalidRecord::AclExists { acl })
}

pub(super) fn remove_acl(
    image: &mut MetadataImage,
    record: &RemoveAccessControlEntry,
) -> Result<(), InvalidRecord> {
    if image.acls.remove(&record.acl) {
        return Ok(());
    }
    let acl = Box::new(record.acl.clone());
    Err(InvalidRecord::UnknownAcl { acl })
}

pub(super) fn remove_credential(
    image: &mut MetadataImage,
    record: &RemoveUserScramCredential,
) -> Result<(), InvalidRecord> {
    if image.users.remove(&record.name, record.mechanism) {
        return Ok(());
    }
    Err(InvalidRecord::UnknownCredential {
        user: record.name.clone(),
        mechanism: record.mechanism,
    })
}
