//! `trimaran mirror reverse`: makes the former source follow the standby that replaced it.
//!
//! The command talks to both clusters. The standby never receives the credentials of the connection
//! options, which are those of the former source.

use clap::{ArgGroup, Args};
use serde::Serialize;
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{
    MirrorState, MirrorStatus, MirroredTopicStatus, ReverseMirrorRequest, SourceConfig,
};
use trimaran_config::jaas;

use super::options::{SourceOptions, TopicFilter};
use super::{Change, SOURCE_TIMEOUT};
use crate::confirmation::require_confirmation;
use crate::connection::{
    Connection, Credentials, Login, Material, Overrides, ServerAddress, Target,
};
use crate::failure::{Failure, Result};
use crate::output::{Printer, Report, counted, notice};
use crate::profile::ProfileFile;

/// Arguments of `trimaran mirror reverse`.
#[derive(Debug, Args)]
#[command(
    group(ArgGroup::new("standby").required(true).args(["source_url", "source_profile"])),
    after_help = "The connection options name the former source. The --source options name the standby, \
    on which the mirror NAME was promoted or failed over. Records that the standby lacks are saved to \
    the topic TOPIC.diverged-TIME, and removed. Once all its topics are reversed, the command deletes \
    the standby's mirror.\n\nTo switch back, promote the mirror here, and reverse it on the standby."
)]
pub(crate) struct ReverseArguments {
    #[command(flatten)]
    change: Change,
    #[command(flatten)]
    source: SourceOptions,
    /// The standby's HTTP listener. It receives the certificates and the login of --source-config.
    #[arg(long, value_name = "URL")]
    source_url: Option<String>,
    /// Reach the standby's HTTP listener with this profile.
    #[arg(long, value_name = "PROFILE")]
    source_profile: Option<String>,
    /// Reverse the topics even though clients are writing to them.
    #[arg(long)]
    force: bool,
    /// Check that the reversal is possible now, show how many records have diverged, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Serialize)]
struct Reversal {
    #[serde(flatten)]
    status: MirrorStatus,
    is_standby_mirror_deleted: bool,
}

impl ReverseArguments {
    pub(super) async fn run(&self, connection: &Connection, printer: &mut Printer) -> Result {
        let Change {
            mirror,
            filter,
            yes,
        } = &self.change;
        let name = &mirror.name;
        let (source, source_config) = self.source.read_required(connection)?;
        let standby = self.connect_to_standby(&source_config)?;
        let old = mirror
            .fetch(&standby)
            .await
            .map_err(|it| standby_failure("read", &it))?;
        let topics = writable_topics(&old, filter)?;
        let action = format!(
            "reverse {} of mirror '{name}'",
            counted(topics.len() as u64, "topic")
        );
        let effect = "the topics of this cluster become read-only, and the records that the standby \
            lacks are moved to other topics; a standby's users, ACLs and schemas replace this cluster's";
        require_confirmation(*yes || self.dry_run, &action, effect)?;
        // The old mirror's registry is this cluster's own.
        let mut options = old.options;
        options.schema_registry = options
            .schema_registry
            .map(|_| standby.addresses()[0].url());
        // The standby still copies these from here, so the new mirror must leave them out.
        let copies = old.topics.iter().filter(|it| !it.state.is_writable());
        let request = ReverseMirrorRequest {
            source,
            source_config,
            options,
            topics: topics.iter().chain(copies).cloned().collect(),
            force: self.force,
            dry_run: self.dry_run,
        };
        let path = mirror.path(paths::MIRROR_REVERSE);
        let planned: MirrorStatus = connection
            .post_at_most_once(&path, &request, SOURCE_TIMEOUT)
            .await?;
        if self.dry_run {
            return printer.result(&planned, format_dry_run);
        }
        let status = mirror
            .wait_while(MirrorState::Reversing, &topics, connection)
            .await?;
        let are_reversed =
            |topics: &[MirroredTopicStatus]| topics.iter().all(|it| is_reversed(it, &status));
        let mut outcome = Ok(false);
        if !are_reversed(&topics) {
            let failure = Failure::failed("not every topic follows the standby");
            outcome = Err(failure.try_next(format!("trimaran mirror status {name}")));
        } else if are_reversed(&old.topics) {
            let deleted = mirror.delete(&standby).await.map(|()| true);
            outcome = deleted.map_err(|it| {
                standby_failure("delete", &it).try_next(format!(
                    "against the standby: trimaran mirror delete {name}"
                ))
            });
        }
        let is_standby_mirror_deleted = outcome == Ok(true);
        let printed = printer.result(
            &Reversal {
                status,
                is_standby_mirror_deleted,
            },
            |reversal| format_reversal(reversal, &topics),
        );
        outcome.and(printed)
    }

    fn connect_to_standby(&self, config: &SourceConfig) -> Result<Connection> {
        let stored = match (&self.source_profile, &self.source_url) {
            (Some(profile), _) => ProfileFile::load()?.target(profile)?,
            // The URL is parsed here, because clap's error would repeat a password in it.
            (None, url) => match url.as_deref().unwrap_or_default() {
                url if url.contains('@') => {
                    return Err(Failure::usage("--source-url cannot contain a login"));
                }
                url => http_target(
                    url.parse()
                        .map_err(|it| Failure::usage(format!("--source-url: {it}")))?,
                    config,
                ),
            },
        };
        let (target, warnings) = Overrides::default().apply_to(Some(stored));
        for warning in warnings {
            notice(&format!("warning: {warning}"));
        }
        Connection::to_target(&target)
    }
}

/// Returns the selected topics that the standby has promoted or failed over. Fails if there are none.
fn writable_topics(old: &MirrorStatus, filter: &TopicFilter) -> Result<Vec<MirroredTopicStatus>> {
    let name = &old.name;
    let mut topics = filter.select(old.clone())?;
    topics.retain(|it| it.state.is_writable());
    if topics.is_empty() {
        let failure = Failure::failed(format!(
            "no selected topic of mirror '{name}' is writable on the standby"
        ));
        return Err(failure.try_next(format!(
            "against the standby: trimaran mirror promote {name}"
        )));
    }
    Ok(topics)
}

/// Applies the settings of a Kafka client, whose stores are inline, to the same cluster's HTTP listener.
fn http_target(server: ServerAddress, SourceConfig(settings): &SourceConfig) -> Target {
    let get = |key: &str| settings.get(key).map(String::as_str);
    let options = get("sasl.jaas.config").and_then(|it| jaas::client_options(it).ok());
    let login = options.and_then(|mut options| {
        let password = Some(Material::inline(options.get("password")?));
        Some(Login::Password {
            user: options.remove("username")?,
            password,
        })
    });
    let identity = get("ssl.keystore.key").zip(get("ssl.keystore.certificate.chain"));
    let certificate = identity.map(|(key, chain)| Material::inline(&format!("{key}{chain}")));
    Target {
        servers: vec![server],
        authorities: get("ssl.truststore.certificates").map(Material::inline),
        credentials: Credentials { login, certificate },
        origin: Some("--source-config".to_owned()),
        binding: None,
    }
}

/// Replaces the hint of a failure, which would name the options for the former source.
fn standby_failure(verb: &str, failure: &Failure) -> Failure {
    Failure::failed(format!(
        "cannot {verb} the standby's mirror: {}",
        failure.message()
    ))
    .try_next("check NAME and --source-url; for other credentials, use --source-profile")
}

/// Returns whether the mirror with `status` copies the standby's `topic`.
fn is_reversed(topic: &MirroredTopicStatus, status: &MirrorStatus) -> bool {
    use MirrorState::{Mirroring, Paused, Retrying};
    topic.state.is_writable()
        && status.topics.iter().any(|it| {
            it.source_topic_id == Some(topic.topic_id)
                && matches!(it.state, Mirroring | Retrying | Paused)
        })
}

fn format_dry_run(planned: &MirrorStatus) -> String {
    let mut report = Report::default();
    let row = |it: &MirroredTopicStatus| vec![it.name.to_string(), it.diverged_records.to_string()];
    report.table(
        &["TOPIC", "DIVERGED-AT-MOST"],
        planned.topics.iter().map(row).collect(),
    );
    report.paragraph(format!(
        "This was a dry run, and nothing has changed. Without --dry-run, these topics become read-only copies of those at {}.",
        planned.source
    ));
    report.finish()
}

/// `reversed` are the topics as the standby has described them.
fn format_reversal(reversal: &Reversal, reversed: &[MirroredTopicStatus]) -> String {
    let MirrorStatus {
        name,
        source,
        topics,
        ..
    } = &reversal.status;
    let mut report = Report::default();
    let row = |it: &MirroredTopicStatus| {
        vec![
            it.name.to_string(),
            it.state.name().to_owned(),
            it.diverged_records.to_string(),
        ]
    };
    report.table(
        &["TOPIC", "STATE", "DIVERGED-RECORDS"],
        topics.iter().map(row).collect(),
    );
    report.topic_notes(topics);
    let saved = reversed
        .iter()
        .filter(|it| it.partitions.iter().any(|it| it.saved_tail.is_some()));
    let saved = saved.filter_map(|it| {
        Some(format!(
            "{}: {} in {}",
            it.name,
            counted(it.diverged_records, "record"),
            it.diverged_topic.as_ref()?
        ))
    });
    report.section(
        "Diverged records that the standby has saved at its failover",
        &saved.collect::<Vec<_>>(),
    );
    let old = match reversal.is_standby_mirror_deleted {
        true => "the standby's old mirror was deleted",
        false => "the standby's old mirror remains until all its topics are reversed",
    };
    report.paragraph(format!(
        "mirror '{name}' copies from {source}; {old}\nto switch back: trimaran mirror promote {name}"
    ));
    report.finish()
}

#[cfg(test)]
mod tests {
    use super::super::status::example;
    use super::*;

    #[test]
    fn topic_is_reversed_only_if_this_cluster_copies_it() {
        let standby = example("failed-over", &[]).topics.remove(0);
        assert!(!is_reversed(&standby, &example("mirroring", &[])));
        for (state, expected) in [
            ("mirroring", true),
            ("reversing", false),
            ("stopped", false),
            ("promoted", false),
        ] {
            let mut status = example(state, &[]);
            status.topics[0].source_topic_id = Some(standby.topic_id);
            assert_eq!(is_reversed(&standby, &status), expected, "{state}");
        }
    }

    #[test]
    fn login_of_the_source_config_is_not_sent_to_another_machine_in_plaintext() {
        let entry = "org.apache.kafka.common.security.scram.ScramLoginModule required username=a password=b;";
        let config = SourceConfig([("sasl.jaas.config".to_owned(), entry.to_owned())].into());
        for (url, user) in [("https://b:1", Some("a")), ("http://b:1", None)] {
            let stored = http_target(url.parse().unwrap(), &config);
            let (target, _) = Overrides::default().apply_to(Some(stored));
            assert_eq!(target.credentials.user(), user);
        }
    }
}
