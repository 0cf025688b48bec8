//! The access matrix: every HTTP route and Kafka API, with and without a login and its permissions.
//!
//! `http_rows` and `kafka_rows` are the tables. The test fails if the running broker serves a route or
//! an API key that has no row. Each row becomes several `case`s, for which `fixtures` creates separate
//! resources, so that the cases run concurrently and the audit log attributes each event to one of them.
//! Most callers log in with tokens, which need no stored user and no password hashing.

mod audit;
mod case;
mod client;
mod fixtures;
mod http_rows;
mod kafka_rows;
mod row;
mod state;
mod streams_groups;

use std::cell::{Cell, RefCell};

use anyhow::{Result, ensure};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use trimaran_security::acl::ResourceType;
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{ADMIN, Cluster, scenario};

use crate::access::tokens::TokenIssuer;
use case::{Case, MISSING, Resources, Role};
use client::{Client, Form, Outcome};
use row::{Need, Request, Row};

/// How many cases run at a time.
const CONCURRENCY: usize = 8;

/// A user with a password and without any ACL.
const NOBODY: &str = "nobody";
/// A user whose password the wrong logins do not know.
const INTRUDER: &str = "intruder";
/// A user whom the ACLs allow everything.
const NEIGHBOUR: &str = "neighbour";

/// The value of `authorizer.mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Enforce,
    Report,
}

#[test]
fn every_route_and_api_key_requires_a_login_and_its_permissions() -> Result<()> {
    run(Mode::Enforce)
}

#[test]
fn report_mode_serves_every_request_and_audits_what_it_would_deny() -> Result<()> {
    run(Mode::Report)
}

fn run(mode: Mode) -> Result<()> {
    // Each matrix keeps the processors busy, so two at once would only use up each other's time limit.
    static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let _turn = TURN.blocking_lock();
    let issuer = TokenIssuer::new()?;
    let spec = issuer
        .cluster_spec(3)
        .controller_setting("broker.session.timeout.ms", 20_000)
        .broker_setting("broker.session.timeout.ms", 20_000)
        .controller_setting("auto.leader.rebalance.enable", false)
        .broker_setting("authorizer.mode", format!("{mode:?}").to_lowercase())
        .broker_setting(super::delegation_tokens::KEY_SETTING, "key")
        .broker_setting("transaction.state.log.num.partitions", 1)
        .broker_setting("transaction.state.log.replication.factor", 1)
        .broker_setting("group.consumer.session.timeout.ms", 600_000)
        .broker_setting("group.streams.session.timeout.ms", 600_000);
    scenario(&spec, async |cluster| {
        let shared = fixtures::arrange_cluster(cluster, &issuer).await?;
        let rows: Vec<Row> = http_rows::rows()
            .into_iter()
            .chain(kafka_rows::rows())
            .collect();
        Client::new(cluster).await?.check_coverage(&rows)?;
        let mut cases = cases(&rows, &shared, mode);
        fixtures::prepare(cluster, &issuer, &mut cases).await?;
        let matrix = Matrix::new(cluster, &issuer).await?;
        if mode == Mode::Enforce {
            let before = state::snapshot(cluster).await?;
            for_each(&cases, |case| matrix.try_rejected_requests(case)).await?;
            let after = state::snapshot(cluster).await?;
            let changes = before.symmetric_difference(&after).take(20);
            let changes = changes.map(|line| format!("changed by a rejected request: {line}"));
            matrix.failures.borrow_mut().extend(changes);
        }
        for_each(&cases, |case| matrix.try_served_requests(case, mode)).await?;
        let audited = audit::check(
            cluster,
            &matrix.client,
            &cases,
            mode,
            matrix.failed_logins.get(),
        )
        .await;
        let mut failures = matrix.failures.take();
        failures.extend(audited.err().map(|error| format!("{error:#}")));
        ensure!(failures.is_empty(), "\n{}", failures.join("\n"));
        Ok(())
    });
    Ok(())
}

async fn for_each<'a, F>(cases: &'a [Case<'a>], run: impl FnMut(&'a Case<'a>) -> F) -> Result<()>
where
    F: Future<Output = Result<()>>,
{
    stream::iter(cases)
        .map(run)
        .buffer_unordered(CONCURRENCY)
        .try_collect()
        .await
}

/// Returns a lacking case for each need of each row. If ACLs are enforced, each alternative also has
/// a permitted case, or one for each broker if an HTTP request succeeds only once.
fn cases<'a>(rows: &'a [Row], shared: &Resources, mode: Mode) -> Vec<Case<'a>> {
    let mut cases = Vec::new();
    for row in rows {
        let mut roles: Vec<Role<'_>> = row.needs.iter().map(Role::Lacking).collect();
        if mode == Mode::Enforce {
            let alternatives = row.needs.iter().map(|need| need.alternatives.len()).max();
            let is_for_each_broker = matches!(row.request, Request::Http(_)) && !row.is_repeatable;
            for broker in 1..=1 + u32::from(is_for_each_broker) {
                let alternatives = 0..alternatives.unwrap_or(1);
                roles.extend(alternatives.map(|alternative| Role::Permitted {
                    alternative,
                    broker,
                }));
            }
        }
        for role in roles {
            let resources = Resources {
                number: format!("{:04}", cases.len()),
                ..shared.clone()
            };
            cases.push(Case {
                row,
                role,
                resources,
            });
        }
    }
    cases
}

/// Runs cases, and collects the responses that differ from their rows.
struct Matrix<'a> {
    client: Client<'a>,
    issuer: &'a TokenIssuer,
    nobody: Login,
    /// A token for the administrator, signed with a key that the brokers do not trust.
    forged_token: Login,
    failed_logins: Cell<usize>,
    failures: RefCell<Vec<String>>,
}

impl<'a> Matrix<'a> {
    async fn new(cluster: &'a Cluster, issuer: &'a TokenIssuer) -> Result<Self> {
        cluster.create_user(INTRUDER, "right").await?;
        Ok(Self {
            client: Client::new(cluster).await?,
            issuer,
            nobody: cluster.create_user(NOBODY, "right").await?,
            forged_token: Login::Token(TokenIssuer::new()?.token(ADMIN)),
            failed_logins: Cell::new(0),
            failures: RefCell::default(),
        })
    }

    fn login(&self, user: &str) -> Login {
        Login::Token(self.issuer.token(user))
    }

    /// Sends the case's request in each of `forms`, and records the first unexpected outcome.
    async fn expect(
        &self,
        case: &Case<'_>,
        caller: &str,
        login: &Login,
        forms: &[Form],
        is_expected: impl Fn(&Outcome, &Form) -> bool,
    ) -> Result<Vec<Outcome>> {
        let outcomes = self
            .client
            .send(case.row, &case.resources, login, forms)
            .await?;
        let mut results = outcomes.iter().zip(forms);
        if let Some((outcome, form)) = results.find(|(outcome, form)| !is_expected(outcome, form)) {
            self.fail(case, &format!("{caller}, {form:?}: {outcome:?}"));
        }
        Ok(outcomes)
    }

    fn fail(&self, case: &Case<'_>, details: &str) {
        let failure = format!(
            "{} (case {}): {details:.900}",
            case.row, case.resources.number
        );
        self.failures.borrow_mut().push(failure);
    }

    /// Sends the requests of a case that must not change anything.
    async fn try_rejected_requests(&self, case: &Case<'_>) -> Result<()> {
        let forms = self.client.forms(case.row);
        match case.role {
            Role::Permitted {
                alternative: 0,
                broker: 1,
            } => {
                self.try_without_valid_login(case, &forms).await?;
                if case.row.has_owner() {
                    self.expect(
                        case,
                        "another user than the owner",
                        &self.login(NEIGHBOUR),
                        &forms,
                        Outcome::is_forbidden,
                    )
                    .await?;
                }
            }
            Role::Permitted { .. } => {}
            Role::Lacking(need) => {
                let caller = format!("without {:?}", need.alternatives);
                let is_restricted = |outcome: &Outcome, form: &Form| {
                    outcome.is_restricted(need, form, &case.resources)
                };
                self.expect(
                    case,
                    &caller,
                    &self.login(&case.caller()),
                    &forms,
                    is_restricted,
                )
                .await?;
                if need.otherwise.is_denial() || case.row.needs.len() == 1 {
                    self.try_as_outsider(case, need, &forms).await?;
                }
            }
        }
        Ok(())
    }

    async fn try_without_valid_login(&self, case: &Case<'_>, forms: &[Form]) -> Result<()> {
        let (row, is_http) = (case.row, matches!(case.row.request, Request::Http(_)));
        let (first, last) = (&forms[..1], &forms[forms.len() - 1..]);
        let is_expected = |is_served: bool| {
            move |outcome: &Outcome, form: &Form| {
                if is_served {
                    outcome.is_served(row, form, &case.resources)
                } else {
                    outcome.is_unauthenticated(form)
                }
            }
        };
        // Each rejected Kafka request costs a connection, so only one version is tried.
        let forms = if is_http { forms } else { first };
        self.expect(
            case,
            "no login",
            &Login::None,
            forms,
            is_expected(row.is_open),
        )
        .await?;
        // An HTTP connection records the same credentials only once, so each case has another password.
        let wrong_password = Login::password(INTRUDER, &case.resources.number);
        self.failed_logins.set(self.failed_logins.get() + 1);
        for (caller, login, forms) in [
            ("a wrong password", &wrong_password, first),
            ("a forged token", &self.forged_token, last),
        ] {
            self.expect(
                case,
                caller,
                login,
                forms,
                is_expected(row.is_open && is_http),
            )
            .await?;
        }
        Ok(())
    }

    /// Checks that a caller without any ACL for a resource is restricted, and cannot tell from a denial
    /// whether the resource exists.
    async fn try_as_outsider(&self, case: &Case<'_>, need: &Need, forms: &[Form]) -> Result<()> {
        let forms = [forms[0].clone(), forms[forms.len() - 1].clone()];
        let permissions = case.outsider_permissions(need);
        let login = if permissions.is_empty() {
            self.nobody.clone()
        } else {
            self.login(&case.outsider())
        };
        let caller = format!("only {permissions:?}");
        let is_restricted =
            |outcome: &Outcome, form: &Form| outcome.is_restricted(need, form, &case.resources);
        let existing = self
            .expect(case, &caller, &login, &forms, is_restricted)
            .await?;
        if !need.otherwise.is_denial() {
            return Ok(());
        }
        let mut resources = case.resources.clone();
        let is_unknown =
            |resource_type: &ResourceType| permissions.iter().all(|it| it.1 != *resource_type);
        resources.missing = ResourceType::VALUES
            .iter()
            .copied()
            .filter(is_unknown)
            .collect();
        let missing = self
            .client
            .send(case.row, &resources, &login, &forms)
            .await?;
        let renamed = format!("{missing:?}")
            .replace(&format!("-{MISSING}"), &format!("-{}", resources.number));
        if renamed != format!("{existing:?}") {
            self.fail(
                case,
                &format!(
                    "{caller}: {:?} if it exists, else {:?}",
                    existing[0], missing[0]
                ),
            );
        }
        Ok(())
    }

    /// Sends the requests of a case that must be served.
    async fn try_served_requests(&self, case: &Case<'_>, mode: Mode) -> Result<()> {
        let is_http = matches!(case.row.request, Request::Http(_));
        let (caller, broker) = match (case.role, mode) {
            (
                Role::Permitted {
                    alternative,
                    broker,
                },
                _,
            ) => (format!("alternative {alternative}"), broker),
            (Role::Lacking(need), Mode::Report) => (
                format!("without {:?}", need.alternatives),
                1 + u32::from(is_http),
            ),
            (Role::Lacking(_), Mode::Enforce) => return Ok(()),
        };
        let forms = self.client.forms(case.row);
        let forms = match broker {
            _ if case.row.is_repeatable && mode == Mode::Enforce => &forms[..],
            1 => &forms[..1],
            _ => &forms[forms.len() - 1..],
        };
        let is_served =
            |outcome: &Outcome, form: &Form| outcome.is_served(case.row, form, &case.resources);
        self.expect(case, &caller, &self.login(&case.caller()), forms, is_served)
            .await?;
        Ok(())
    }
}
