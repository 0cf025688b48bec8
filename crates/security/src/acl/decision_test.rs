//! Tests of ACL decisions, and of the index against a scan of all ACLs.

use proptest::prelude::*;

use super::*;
use crate::Principal;

/// Parses `permission operation name principal host`. A name that ends in `+` is a prefix.
fn acl(text: &str) -> Acl {
    let words: Vec<&str> = text.split(' ').collect();
    let (name, pattern_type) = match words[2].strip_suffix('+') {
        Some(prefix) => (prefix, PatternType::Prefixed),
        None => (words[2], PatternType::Literal),
    };
    Acl {
        resource_type: ResourceType::Topic,
        resource_name: name.to_owned(),
        pattern_type,
        principal: format!("User:{}", words[3]),
        host: words.get(4).unwrap_or(&"*").to_string(),
        operation: words[1].parse().unwrap(),
        permission: words[0].parse().unwrap(),
    }
}

fn with_alice<T>(test: impl FnOnce(Requester<'_>) -> T) -> T {
    test(Requester {
        principal: &Principal::user("alice"),
        address: "::ffff:10.1.2.3".parse().ok(),
    })
}

fn allows(policy: &AclPolicy, acls: &[&str], operation: Operation, topic: &str) -> bool {
    let acls: AclSet = acls.iter().map(|text| acl(text)).collect();
    with_alice(|alice| policy.decide(&acls, alice, operation, Resource::topic(topic))).is_allowed()
}

#[test]
fn decisions_follow_kafka() {
    use Operation::{AlterConfigs, Describe, DescribeConfigs, Read, Write};
    let cases: &[(&[&str], Operation, bool)] = &[
        (&[], Read, false),
        (&["allow read orders alice"], Read, true),
        (&["allow read orders alice"], Describe, true),
        (&["allow read orders alice"], Write, false),
        (&["allow create orders alice"], Describe, false),
        (&["allow read orders Alice"], Read, false),
        (&["allow alter-configs orders alice"], DescribeConfigs, true),
        (&["allow all * *"], AlterConfigs, true),
        (&["allow read ord+ alice"], Read, true),
        (&["allow read orders2+ alice"], Read, false),
        (&["allow read *+ alice"], Read, false),
        (&["allow all orders alice", "deny read o+ *"], Read, false),
        (
            &["allow all orders alice", "deny read o+ *"],
            Describe,
            true,
        ),
        (
            &["allow read orders alice", "deny describe * *"],
            Read,
            true,
        ),
        (
            &["allow read orders alice", "deny all * alice"],
            Read,
            false,
        ),
        (&["allow read orders alice 10.1.2.3"], Read, true),
        (&["allow read orders alice 10.0.0.0/8"], Read, true),
        (&["allow read orders alice 10.2.0.0/16"], Read, false),
        (&["allow read orders alice localhost"], Read, false),
    ];
    for (acls, operation, expected) in cases {
        let actual = allows(&AclPolicy::default(), acls, *operation, "orders");
        assert_eq!(actual, *expected, "{operation} with {acls:?}");
    }
}

#[test]
fn super_user_overrides_a_denial() {
    let policy = AclPolicy {
        super_users: [Principal::user("alice")].into(),
        allow_if_no_acl: false,
    };
    assert!(allows(&policy, &["deny all * *"], Operation::Read, "t"));
}

#[test]
fn any_acl_closes_a_resource_that_was_open_to_everyone() {
    let policy = AclPolicy {
        allow_if_no_acl: true,
        ..AclPolicy::default()
    };
    let acls = ["allow write ord+ bob"];
    assert!(allows(&policy, &acls, Operation::Read, "payments"));
    assert!(!allows(&policy, &acls, Operation::Read, "orders"));
}

#[test]
fn tokens_of_other_users_are_never_open_to_everyone() {
    let policy = AclPolicy {
        allow_if_no_acl: true,
        ..AclPolicy::default()
    };
    let acls = AclSet::default();
    for (operation, resource_type) in [
        (Operation::CreateTokens, ResourceType::User),
        (Operation::DescribeTokens, ResourceType::User),
        (Operation::Describe, ResourceType::DelegationToken),
    ] {
        let resource = Resource::new(resource_type, "User:admin");
        let decision = with_alice(|alice| policy.decide(&acls, alice, operation, resource));
        assert!(!decision.is_allowed());
    }
}

#[test]
fn permission_on_any_resource_needs_an_allowance_that_no_denial_covers() {
    let cases: &[(&[&str], bool)] = &[
        (&["allow read a alice"], false),
        (&["allow write a alice"], true),
        (&["allow write ab alice", "deny write a+ alice"], false),
        (&["allow write a+ alice", "deny write a alice"], true),
        (&["allow write a+ alice", "deny write ab+ alice"], true),
        (&["allow write * alice", "deny write a+ alice"], true),
        (&["allow write a alice", "deny all * *"], false),
    ];
    for (texts, expected) in cases {
        let acls: AclSet = texts.iter().map(|text| acl(text)).collect();
        let actual = with_alice(|alice| {
            AclPolicy::default().allows_any(&acls, alice, Operation::Write, ResourceType::Topic)
        });
        assert_eq!(actual, *expected, "{texts:?}");
    }
}

proptest! {
    #[test]
    fn index_finds_the_same_acls_as_a_scan(
        texts in prop::collection::vec("(allow|deny) read ([aéè]{1,4}\\+?|\\*) (alice|bob|\\*)", 0..12),
        removed in 0..4_usize,
        topic in "[aéè]{1,5}",
    ) {
        let all: Vec<Acl> = texts.iter().map(|text| acl(text)).collect();
        let (gone, rest) = all.split_at(removed.min(all.len()));
        let mut acls: AclSet = all.iter().cloned().collect();
        for acl in gone {
            acls.remove(acl);
        }
        let rest: Vec<&Acl> = rest.iter().filter(|acl| !gone.contains(acl)).collect();
        prop_assert_eq!(&acls, &rest.iter().copied().cloned().collect::<AclSet>());
        let filter = AclFilter {
            resource_name: Some(topic.clone()),
            pattern_type: PatternFilter::Match,
            ..AclFilter::default()
        };
        let applies = |acl: &&&Acl| filter.matches(acl) && acl.principal != "User:bob";
        let permissions: Vec<_> = rest.iter().filter(applies).map(|acl| acl.permission).collect();
        let expected = !permissions.is_empty() && !permissions.contains(&Permission::Deny);
        let decision = with_alice(|alice| {
            AclPolicy::default().decide(&acls, alice, Operation::Read, Resource::topic(&topic))
        });
        prop_assert_eq!(decision.is_allowed(), expected);
    }
}
