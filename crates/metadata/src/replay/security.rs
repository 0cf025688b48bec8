//! Replays the records that change ACLs and credentials.

use trimaran_security::Principal;

use super::InvalidRecord;
use crate::image::MetadataImage;
use crate::record::{
    AccessControlEntry, RemoveAccessControlEntry, RemoveUserScramCredential, UserScramCredential,
};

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

pub(super) fn set_credential(image: &mut MetadataImage, record: &UserScramCredential) {
    let credential = record.credential.clone();
    image
        .users
        .insert(&record.name, record.mechanism, credential);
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
        // A later user of the same name must not inherit the tokens.
        if image.users.get(&record.name).is_none() {
            for id in &image.tokens.issued_by(&Principal::user(&record.name)) {
                image.tokens.set(id, None);
            }
        }
        return Ok(());
    }
    Err(InvalidRecord::UnknownCredential {
        user: record.name.clone(),
        mechanism: record.mechanism,
    })
}
