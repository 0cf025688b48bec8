//! [`Client`]: sends a row's request in each of its forms, and judges the responses.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;

use anyhow::{Result, ensure};
use reqwest::Method;
use trimaran_kafka_wire::ApiKey;
use trimaran_security::acl::ResourceType;
use trimaran_tests::client::{KafkaConnection, Login};
use trimaran_tests::cluster::{Cluster, NodeName};

use super::case::Resources;
use super::row::{Consequence, HttpRequest, KafkaRequest, Need, Request, Row};
use crate::access::message::{error_codes, message, numbers_after};
use crate::access::routes::{Route, served_routes, url};

/// One way to send a row's request.
#[derive(Debug, Clone, Default)]
pub(super) struct Form {
    pub broker: u32,
    /// The version of a Kafka request.
    version: i16,
    /// The text before and after the path of an HTTP request.
    prefix: String,
    suffix: &'static str,
    pub is_head: bool,
}

/// A response, or the reason why there was none.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The status and the body.
    Http(i32, String),
    /// The `Debug` form of the response.
    Kafka(String),
    /// The broker closed the Kafka connection.
    Closed,
    /// The request could not be sent, or the response could not be read.
    Failed(String),
}

impl Outcome {
    pub(super) fn text(&self) -> &str {
        match self {
            Self::Http(_, text) | Self::Kafka(text) => text,
            Self::Closed | Self::Failed(_) => "",
        }
    }

    /// Returns the distinct error codes anywhere in the response.
    fn codes(&self) -> Vec<i32> {
        let mut codes = match self {
            // Produce receipts report success as the code 200.
            Self::Http(_, body) => {
                numbers_after(&body.replace("\"error_code\":200,", ""), "\"error_code\":")
            }
            _ => error_codes(self.text()),
        };
        codes.sort_unstable();
        codes.dedup();
        codes
    }

    fn is_success(&self) -> bool {
        let has_status = matches!(self, Self::Http(200..300, _) | Self::Kafka(_));
        has_status && self.codes().is_empty()
    }

    /// Returns whether the response has this status and, unless it has no body, this code.
    fn is_http_error(&self, form: &Form, status: i32, code: i32) -> bool {
        matches!(self, Self::Http(actual, _) if *actual == status)
            && (form.is_head || self.codes() == [code])
    }

    pub(super) fn is_unauthenticated(&self, form: &Form) -> bool {
        *self == Self::Closed || self.is_http_error(form, 401, 40101)
    }

    pub(super) fn is_forbidden(&self, form: &Form) -> bool {
        self.is_http_error(form, 403, 40301)
    }

    /// Returns whether this is the response for a caller that satisfies all needs of `row`.
    pub(super) fn is_served(&self, row: &Row, form: &Form, resources: &Resources) -> bool {
        let is_complete = row.needs.iter().all(|need| match need.otherwise {
            Consequence::Omission(text) => {
                form.is_head || self.text().contains(&resources.fill(text))
            }
            _ => true,
        });
        match (row.failure, self) {
            (None, _) => self.is_success() && is_complete,
            (Some(expected), Self::Http(status, _)) => *status == expected,
            (Some(expected), _) => self.codes() == [expected],
        }
    }

    /// Returns whether this is the response for a caller that does not satisfy `need`.
    pub(super) fn is_restricted(&self, need: &Need, form: &Form, resources: &Resources) -> bool {
        let kafka_code = match need.last().1 {
            ResourceType::Topic => 29,
            ResourceType::Group => 30,
            ResourceType::TransactionalId => 53,
            ResourceType::User => 65,
            _ => 31,
        };
        match (need.otherwise, self) {
            (Consequence::Omission(text), _) => {
                self.is_success() && !self.text().contains(&resources.fill(text))
            }
            (Consequence::NotFound, _) => matches!(self, Self::Http(404, _)),
            (Consequence::Denial, Self::Http(..)) => self.is_forbidden(form),
            (Consequence::DenialWith(status), Self::Http(..)) => {
                self.is_http_error(form, status, 40301)
            }
            (Consequence::Denial, _) => self.codes() == [kafka_code],
            (Consequence::DenialWith(code), _) => self.codes() == [code],
        }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.request {
            Request::Http(http) => write!(formatter, "{} {}", http.method, http.target),
            Request::Kafka(kafka) => {
                let key = ApiKey::from_code(kafka.key).ok_or(fmt::Error)?;
                write!(formatter, "{key:?} {:?}", kafka.versions)
            }
        }
    }
}

/// A client of both brokers, which knows the routes and API versions that they serve.
pub(super) struct Client<'a> {
    cluster: &'a Cluster,
    /// The connections are shared by all callers, as behind a proxy.
    http: reqwest::Client,
    routes: Vec<Route>,
    versions: BTreeMap<i16, RangeInclusive<i16>>,
}

impl<'a> Client<'a> {
    pub(super) async fn new(cluster: &'a Cluster) -> Result<Self> {
        let mut connection = cluster.kafka_as(1, &Login::None).await?;
        let apis = connection
            .call(2, &message!(ApiVersionsRequest {}))
            .await?
            .api_keys;
        Ok(Self {
            cluster,
            http: cluster.http_as(&Login::None)?,
            routes: served_routes(cluster).await?,
            versions: apis
                .iter()
                .map(|api| (api.api_key, api.min_version..=api.max_version))
                .collect(),
        })
    }

    /// Fails if a served route or API key has no row, or if a row is not served.
    pub(super) fn check_coverage(&self, rows: &[Row]) -> Result<()> {
        let routes = self
            .routes
            .iter()
            .map(|route| format!("{} {}", route.method, route.path));
        let keys = self.versions.keys().map(|key| format!("API key {key}"));
        let served: BTreeSet<String> = routes.chain(keys).collect();
        let name = |row: &Row| match &row.request {
            Request::Http(http) => format!("{} {}", http.method, http.path_and_query().0),
            Request::Kafka(kafka) => format!("API key {}", kafka.key),
        };
        let listed: BTreeSet<String> = rows.iter().map(name).collect();
        let unlisted: Vec<_> = served.difference(&listed).collect();
        ensure!(
            unlisted.is_empty(),
            "add rows to http_rows.rs or kafka_rows.rs for {unlisted:#?}"
        );
        let mut unserved = rows
            .iter()
            .filter(|row| !served.contains(&name(row)) || self.forms(row).is_empty());
        unserved.next().map_or(Ok(()), |row| {
            anyhow::bail!("the broker does not serve the row {row}")
        })
    }

    /// Returns the forms of a request for both brokers: each served version, or each alias of the path
    /// with and without a trailing slash, and HEAD for GET. The plainest form is the first.
    pub(super) fn forms(&self, row: &Row) -> Vec<Form> {
        let mut forms = Vec::new();
        // In the Kafka protocol, a broker that is not the coordinator says so after the first check.
        let is_for_both = matches!(row.request, Request::Http(_)) || row.needs.len() < 2;
        for broker in 1..=1 + u32::from(is_for_both) {
            let plain = Form {
                broker,
                ..Form::default()
            };
            match &row.request {
                Request::Kafka(kafka) => {
                    let served = kafka
                        .versions
                        .clone()
                        .rev()
                        .filter(|it| self.versions[&kafka.key].contains(it));
                    forms.extend(served.map(|version| Form {
                        version,
                        ..plain.clone()
                    }));
                }
                Request::Http(http) => {
                    let path = http.path_and_query().0;
                    let route = self.routes.iter().find(|route| route.path == path);
                    for prefix in route.iter().flat_map(|route| &route.prefixes) {
                        let form = Form {
                            prefix: prefix.clone(),
                            ..plain.clone()
                        };
                        forms.push(form.clone());
                        if http.method == Method::GET && prefix.is_empty() {
                            forms.push(Form {
                                is_head: true,
                                ..form.clone()
                            });
                        }
                        if !row.is_open {
                            forms.push(Form {
                                suffix: "/",
                                ..form
                            });
                        }
                    }
                }
            }
        }
        forms
    }

    /// Sends the request in each of `forms`, and returns the outcomes in the same order.
    pub(super) async fn send(
        &self,
        row: &Row,
        resources: &Resources,
        login: &Login,
        forms: &[Form],
    ) -> Result<Vec<Outcome>> {
        let mut connections = BTreeMap::new();
        let mut outcomes = Vec::new();
        for form in forms {
            let outcome = match &row.request {
                Request::Http(http) => loop {
                    let outcome = self.send_http(http, resources, login, form).await;
                    if !outcome.as_ref().is_ok_and(is_partial_summary) {
                        break outcome;
                    }
                },
                Request::Kafka(kafka) => {
                    let mut connection = match connections.remove(&form.broker) {
                        Some(connection) => connection,
                        None => self.connect(form.broker, login).await?,
                    };
                    let outcome = send_kafka(&mut connection, kafka, resources, form).await;
                    if matches!(outcome, Ok(Outcome::Kafka(_))) {
                        connections.insert(form.broker, connection);
                    }
                    outcome
                }
            };
            outcomes.push(outcome.unwrap_or_else(|error| Outcome::Failed(format!("{error:#}"))));
        }
        Ok(outcomes)
    }

    /// Connects and tries to log in. The connection is returned even if the broker rejects the login.
    async fn connect(&self, broker: u32, login: &Login) -> Result<KafkaConnection> {
        let address = self.cluster.node(NodeName::Broker(broker))?.kafka_address();
        let ca_pem = self.cluster.authority().certificate_pem();
        let mut connection = KafkaConnection::open_tls(address, ca_pem, login).await?;
        match connection.log_in(login).await {
            Err(error) if !error.to_string().contains("error 58") => Err(error),
            _ => Ok(connection),
        }
    }

    async fn send_http(
        &self,
        http: &HttpRequest,
        resources: &Resources,
        login: &Login,
        form: &Form,
    ) -> Result<Outcome> {
        let (path, query) = http.path_and_query();
        let target = format!("{}{path}{}{query}", form.prefix, form.suffix);
        let target = resources.fill(&target).replace("{name}", http.setting);
        let method = if form.is_head {
            Method::HEAD
        } else {
            http.method.clone()
        };
        let mut request = self
            .http
            .request(method, url(self.cluster, form.broker, &target)?);
        request = match login {
            Login::Password(user, password) => request.basic_auth(user, Some(password)),
            Login::Token(token) => request.bearer_auth(token),
            Login::None | Login::Certificate(_) => request,
        };
        if let Some((name, value)) = http.header {
            request = request.header(name, value);
        }
        if let Some(body) = http.body {
            let is_v2_produce = path.starts_with("/topics/");
            let content_type = if is_v2_produce {
                "application/vnd.kafka.json.v2+json"
            } else {
                "application/json"
            };
            request = request
                .header("content-type", content_type)
                .body(resources.fill(body));
        }
        let response = request.send().await?;
        let status = response.status().as_u16();
        let has_challenge = response.headers().contains_key("www-authenticate");
        ensure!(
            has_challenge == (status == 401),
            "status {status} does not match WWW-Authenticate"
        );
        Ok(Outcome::Http(status.into(), response.text().await?))
    }
}

async fn send_kafka(
    connection: &mut KafkaConnection,
    kafka: &KafkaRequest,
    resources: &Resources,
    form: &Form,
) -> Result<Outcome> {
    match (kafka.send)(connection, form.version, resources).await {
        Ok(response) => Ok(Outcome::Kafka(response)),
        Err(error) if error.is::<std::io::Error>() => Ok(Outcome::Closed),
        Err(error) => Err(error),
    }
}

/// Returns whether a summary omits a broker that responded too late, as one does on a busy machine.
fn is_partial_summary(outcome: &Outcome) -> bool {
    let Outcome::Http(_, body) = outcome else {
        return false;
    };
    serde_json::from_str::<serde_json::Value>(body)
        .is_ok_and(|summary| summary["unreachable_brokers"].get(0).is_some())
}
