//! [`Row`]: a valid request, the permissions that it needs, and what must exist before it is sent.

use std::ops::RangeInclusive;

use anyhow::Result;
use futures_util::future::LocalBoxFuture;
use reqwest::Method;
use trimaran_security::acl::{Operation, ResourceType};
use trimaran_tests::client::KafkaConnection;

use super::case::Resources;
use super::fixtures::Fixture;

/// A row of the matrix.
pub(super) struct Row {
    pub request: Request,
    /// The caller must satisfy all of these.
    pub needs: Vec<Need>,
    pub fixtures: Vec<Fixture>,
    /// The `action` of the audit log's `change` event.
    pub action: Option<&'static str>,
    /// The HTTP status or Kafka error of a permitted request that cannot succeed in this cluster.
    pub failure: Option<i32>,
    /// Whether the request is served without a login.
    pub is_open: bool,
    /// Whether the request succeeds repeatedly on the same resources.
    pub is_repeatable: bool,
}

pub(super) enum Request {
    Http(HttpRequest),
    Kafka(KafkaRequest),
}

/// An HTTP request. Its texts may contain the placeholders of [`Resources::fill`].
pub(super) struct HttpRequest {
    pub method: Method,
    /// The path as the OpenAPI document has it, and optionally a query.
    pub target: String,
    /// The value of the path parameter `{name}`.
    pub setting: &'static str,
    pub body: Option<&'static str>,
    pub header: Option<(&'static str, &'static str)>,
}

impl HttpRequest {
    /// Returns the path, and the query with its question mark.
    pub(super) fn path_and_query(&self) -> (&str, &str) {
        let end = self.target.find('?').unwrap_or(self.target.len());
        self.target.split_at(end)
    }
}

/// Sends a Kafka request at a version, and returns the `Debug` form of the response.
pub(super) type KafkaSender = Box<
    dyn for<'a> Fn(&'a mut KafkaConnection, i16, &Resources) -> LocalBoxFuture<'a, Result<String>>,
>;

pub(super) struct KafkaRequest {
    pub key: i16,
    /// The versions at which the request is valid.
    pub versions: RangeInclusive<i16>,
    pub send: KafkaSender,
}

/// An operation on the case's resource of a type.
pub(super) type Permission = (Operation, ResourceType);

/// Permissions of which any one suffices.
pub(super) struct Need {
    pub alternatives: Vec<Permission>,
    pub otherwise: Consequence,
}

impl Need {
    /// Returns the last alternative, whose resource type determines the error of a denial.
    pub(super) fn last(&self) -> Permission {
        self.alternatives[self.alternatives.len() - 1]
    }
}

/// The response to a caller that does not satisfy a need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Consequence {
    /// 403 with code 40301, or Kafka's authorisation error for the resource type.
    Denial,
    /// A denial with this HTTP status or Kafka error instead of the usual one.
    DenialWith(i32),
    /// A success that lacks this text.
    Omission(&'static str),
    /// 404, as if the resource did not exist.
    NotFound,
}

impl Consequence {
    pub(super) const fn is_denial(self) -> bool {
        matches!(self, Self::Denial | Self::DenialWith(_))
    }
}

impl Row {
    pub(super) fn new(request: Request) -> Self {
        Self {
            is_repeatable: matches!(&request, Request::Http(http) if http.method == Method::GET),
            request,
            needs: Vec::new(),
            fixtures: Vec::new(),
            action: None,
            failure: None,
            is_open: false,
        }
    }

    /// Adds needs such as `Read G, Create C | Create T`, in which a comma means "and" and a bar "or".
    /// T is the topic, G the group, X the transactional id, S the subject, U the user and C the cluster.
    pub(super) fn needs(self, needs: &str) -> Self {
        self.needs_or(needs, Consequence::Denial)
    }

    /// Adds needs without which the response has the given form.
    pub(super) fn needs_or(mut self, needs: &str, otherwise: Consequence) -> Self {
        self.needs.extend(needs.split(", ").map(|need| Need {
            alternatives: need.split(" | ").map(parse_permission).collect(),
            otherwise,
        }));
        self
    }

    /// States that the response contains `text` only if the caller satisfies `need`.
    pub(super) fn shows(self, text: &'static str, need: &str) -> Self {
        self.needs_or(need, Consequence::Omission(text))
    }

    pub(super) fn given(mut self, fixtures: &[Fixture]) -> Self {
        self.fixtures.extend(fixtures);
        self
    }

    pub(super) fn audits(mut self, action: &'static str) -> Self {
        self.action = Some(action);
        self
    }

    pub(super) fn fails_with(mut self, code: i32) -> Self {
        self.failure = Some(code);
        self
    }

    pub(super) fn open(mut self) -> Self {
        self.is_open = true;
        self
    }

    pub(super) fn repeatable(mut self, is_repeatable: bool) -> Self {
        self.is_repeatable = is_repeatable;
        self
    }

    pub(super) fn body(self, body: &'static str) -> Self {
        self.edit_http(|request| request.body = Some(body))
    }

    pub(super) fn header(self, name: &'static str, value: &'static str) -> Self {
        self.edit_http(|request| request.header = Some((name, value)))
    }

    pub(super) fn setting(self, name: &'static str) -> Self {
        self.edit_http(|request| request.setting = name)
    }

    fn edit_http(mut self, edit: impl FnOnce(&mut HttpRequest)) -> Self {
        match &mut self.request {
            Request::Http(request) => edit(request),
            Request::Kafka(request) => panic!("key {} is not an HTTP request", request.key),
        }
        self
    }

    /// Returns whether the cases of this row need an existing topic.
    pub(super) fn has_topic(&self) -> bool {
        let mut permissions = self.needs.iter().flat_map(|need| &need.alternatives);
        let is_used = permissions.any(|permission| permission.1 == ResourceType::Topic)
            || self.fixtures.iter().any(|fixture| fixture.needs_topic());
        is_used && !self.fixtures.contains(&Fixture::NoTopic)
    }

    /// Returns whether the request addresses an HTTP consumer, which only its creator may use.
    pub(super) fn has_owner(&self) -> bool {
        let names_instance = |text: &str| text.contains("{instance}");
        match &self.request {
            Request::Http(http) => {
                names_instance(&http.target)
                    || http.body.is_some_and(names_instance)
                    || self.fixtures.contains(&Fixture::GroupLease)
            }
            Request::Kafka(_) => false,
        }
    }
}

fn parse_permission(text: &str) -> Permission {
    let (operation, resource) = text.split_once(' ').expect("an operation and a resource");
    let resource_type = match resource {
        "T" => ResourceType::Topic,
        "G" => ResourceType::Group,
        "X" => ResourceType::TransactionalId,
        "S" => ResourceType::Subject,
        "U" => ResourceType::User,
        "C" => ResourceType::Cluster,
        _ => panic!("unknown resource in {text:?}"),
    };
    (operation.parse().expect("an operation"), resource_type)
}
