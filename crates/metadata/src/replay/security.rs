//! Replays the records that change ACLs, credentials and tokens.

use trimaran_security::Principal;

use super::InvalidRecord;
use crate::image::MetadataImage;
use crate::record::{
    AccessControlEntry, DelegationToken, RemoveAccessControlEntry, RemoveUserScramCredential,
    ScopedToken, UserScramCredential,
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

pub(super) fn set_scoped_token(
    image: &mut MetadataImage,
    record: &ScopedToken,
) -> Result<(), InvalidRecord> {
    image.tokens.set(&record.id, record.grant.clone());
    Ok(())
}

pub(super) fn set_delegation_token(
    image: &mut MetadataImage,
    record: &DelegationToken,
) -> Result<(), InvalidRecord> {
    image
        .delegation_tokens
        .set(&record.id, record.token.clone());
    Ok(())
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
            let principal = Principal::user(&record.name);
            for id in &image.tokens.issued_by(&principal) {
                image.tokens.set(id, None);
            }
            for id in &image.delegation_tokens.of_principal(&principal) {
                image.delegation_tokens.set(id, None);
            }
        }
        return Ok(());
    }
    Err(InvalidRecord::UnknownCredential {
        user: record.name.clone(),
        mechanism: record.mechanism,
    })
}
