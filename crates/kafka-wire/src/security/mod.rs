//! The APIs that administer ACLs and quotas.

pub mod create_acls;
pub mod delete_acls;
pub mod describe_acls;
pub mod describe_client_quotas;
