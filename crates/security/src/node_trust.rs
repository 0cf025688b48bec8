//! [`NodeTrust`]: how nodes recognise each other under a configuration that was written for Kafka.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::kerberos::KerberosConfig;
use crate::{Principal, PrincipalMapping, Secret};

/// The rules for nodes whose credentials do not name a node. A caller that satisfies them may act as any node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeTrust {
    /// `super.users`: the principals that may act as nodes, in addition to this node's own.
    pub super_users: BTreeSet<Principal>,
    /// Whether every authenticated principal may, because Kafka would not restrict it either.
    pub admits_everyone: bool,
    /// `ssl.principal.mapping.rules`.
    pub mapping: PrincipalMapping,
    /// Whether `ssl.endpoint.identification.algorithm` is empty, which turns off the check of host names.
    pub skips_host_check: bool,
    /// The passwords, if nodes log in to each other with one.
    pub login: Option<NodeLogin>,
    /// The node's keytab, if nodes log in to each other with Kerberos instead.
    pub kerberos: Option<Arc<KerberosConfig>>,
}

/// The credentials of SASL between nodes. None of them comes from the metadata log, which a node can
/// read only after it has logged in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeLogin {
    /// The name with which this node logs in.
    pub user: String,
    /// The password of `user`.
    pub password: Secret,
    /// The other users whose passwords the configuration has.
    pub other_users: BTreeMap<String, Secret>,
}

impl NodeTrust {
    /// Returns whether nodes log in to each other.
    pub const fn logs_in(&self) -> bool {
        self.login.is_some() || self.kerberos.is_some()
    }

    /// Returns whether `user`, which the rules have derived from a ticket, may act as a node.
    pub fn admits_kerberos_user(&self, user: &Principal, default_realm: Option<&str>) -> bool {
        let is_own = |config: &KerberosConfig| {
            let own = match default_realm.filter(|_| !config.principal.contains('@')) {
                Some(realm) => format!("{}@{realm}", config.principal),
                None => config.principal.clone(),
            };
            config.rules.user(&own, default_realm).as_ref() == Ok(user)
        };
        self.admits_everyone
            || self.super_users.contains(user)
            || self.kerberos.as_deref().is_some_and(is_own)
    }

    /// Returns whether the holder of a trusted certificate for `subject` may act as a node.
    pub fn admits_subject(&self, subject: &str) -> bool {
        self.admits_everyone || self.is_super_user(subject)
    }

    /// Returns whether a certificate for `subject` belongs to a super user.
    pub fn is_super_user(&self, subject: &str) -> bool {
        let principal = self.mapping.principal(subject);
        principal.is_some_and(|it| self.super_users.contains(&it))
    }

    /// Returns the names and passwords of the users that may log in as nodes. The node's own comes last.
    pub fn node_users(&self) -> impl Iterator<Item = (&str, &Secret)> {
        let is_node =
            |name: &str| self.admits_everyone || self.super_users.contains(&Principal::user(name));
        let others = self.login.iter().flat_map(|it| &it.other_users);
        let is_own = |name: &str| self.login.as_ref().is_some_and(|it| it.user == name);
        let others = others.filter(move |(name, _)| is_node(name) && !is_own(name));
        let own = self.login.iter().map(|it| (&it.user, &it.password));
        others
            .chain(own)
            .map(|(name, password)| (name.as_str(), password))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kerberos_user_is_a_node_if_it_is_the_own_user_or_a_super_user() {
        for principal in ["kafka/a", "kafka/a@CORP"] {
            let trust = NodeTrust {
                super_users: [Principal::user("admin")].into(),
                kerberos: Some(Arc::new(KerberosConfig {
                    keytab: String::new(),
                    principal: principal.to_owned(),
                    rules: "DEFAULT".parse().unwrap(),
                })),
                ..NodeTrust::default()
            };
            let admits = |name| trust.admits_kerberos_user(&Principal::user(name), Some("CORP"));
            assert_eq!(["kafka", "admin", "alice"].map(admits), [true, true, false]);
        }
    }

    #[test]
    fn only_super_users_and_the_own_user_are_nodes_unless_everyone_is_admitted() {
        let users = ["alice", "other-broker"].map(|name| (name.to_owned(), Secret::new("x")));
        let mut trust = NodeTrust {
            super_users: ["other-broker", "CN=b"].map(Principal::user).into(),
            login: Some(NodeLogin {
                user: "broker".to_owned(),
                password: Secret::new("y"),
                other_users: users.into(),
            }),
            ..NodeTrust::default()
        };
        let names = |trust: &NodeTrust| {
            let names: Vec<_> = trust.node_users().map(|(name, _)| name).collect();
            names.join(" ")
        };
        assert_eq!(names(&trust), "other-broker broker");
        assert!(trust.admits_subject("CN=b") && !trust.admits_subject("CN=alice"));
        trust.admits_everyone = true;
        assert_eq!(names(&trust), "alice other-broker broker");
        assert!(trust.admits_subject("CN=alice"));
    }
}
