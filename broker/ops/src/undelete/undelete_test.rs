//! Tests which clients a rejected restoration names to its caller.

use trimaran_security::acl::{Operation, Resource};

use super::name_users;
use crate::test_broker::{TestBroker, user_context};
use crate::topics::TopicUser;

#[tokio::test]
async fn clients_are_named_only_to_a_caller_that_may_describe_them() {
    let broker = TestBroker::enforcing().await;
    broker.allow("alice", Operation::Describe, Resource::group("mine"));
    broker.allow(
        "alice",
        Operation::Describe,
        Resource::transactional_id("shop"),
    );
    broker.allow("operator", Operation::Describe, Resource::CLUSTER);
    let users = [
        TopicUser::Group("mine".to_owned()),
        TopicUser::Group("secret".to_owned()),
        TopicUser::Transaction("shop".to_owned()),
        TopicUser::Mirror("move".to_owned()),
        TopicUser::Consumer("'a'".to_owned()),
        TopicUser::Producer("'b'".to_owned()),
    ]
    .into();
    for (caller, expected) in [
        ("bob", "6 that you may not describe"),
        (
            "alice",
            "group 'mine', the open transaction of 'shop', 4 that you may not describe",
        ),
        (
            "operator",
            "group 'mine', group 'secret', mirror 'move', consumer 'a', producer 'b', 1 that you \
             may not describe",
        ),
    ] {
        let context = user_context(caller);
        let access = broker.app.ops().unwrap().authorizer.access(&context);
        assert_eq!(name_users(&access, &users), expected);
    }
}
