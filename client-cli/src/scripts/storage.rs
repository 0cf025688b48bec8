//! `kafka-storage`: generates cluster ids, and records how a new cluster starts.
//!
//! The server formats its directories itself. `format` only writes `bootstrap.properties`, from which
//! the server takes the cluster id, the first controllers and the first users.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use trimaran_config::Deployment;
use trimaran_kafka_client::Properties;
use trimaran_security::users::{ITERATIONS, ScramMechanism};
use trimaran_types::{ClusterId, DirectoryId};

use super::{Options, Result, Script, ScriptError};
use crate::files::{self, Readers};

pub(super) const SCRIPT: Script = Script {
    name: "kafka-storage",
    commands: &["random-uuid", "format"],
    options: "config|c= cluster-id|t= ignore-formatted|g add-scram|S=* standalone|s \
              initial-controllers|I= no-initial-controllers|N",
    alternative: "'trimaran features' or 'trimaran log'",
    run: |options| Box::pin(std::future::ready(run(options))),
};

const BOOTSTRAP_FILE: &str = "bootstrap.properties";
/// The files that show that a directory is formatted. A combined node has a subdirectory for its controller.
const FORMATTED: [&str; 3] = [
    "meta.properties",
    "controller/meta.properties",
    BOOTSTRAP_FILE,
];
const DIRECTORY_KEYS: [&str; 3] = ["metadata.log.dir", "log.dirs", "log.dir"];

fn run(options: &Options) -> Result {
    if let Some(extra) = options.positional.get(1) {
        return Err(ScriptError::Usage(format!("unexpected argument '{extra}'")));
    }
    if options.positional[0] == "format" {
        return format(options);
    }
    // An id that starts with a dash would be taken for an option.
    let ids = std::iter::repeat_with(|| ClusterId::from_uuid(uuid::Uuid::new_v4()).to_string());
    for id in ids.filter(|it| !it.starts_with('-')).take(1) {
        print_line!("{id}");
    }
    Ok(())
}

fn format(options: &Options) -> Result {
    let content = bootstrap_properties(options)?;
    let id = options.required("cluster-id")?;
    let directory = directory(options.required("config")?)?;
    let name = directory.display();
    if let Some(file) = (FORMATTED.iter().map(|it| directory.join(it))).find(|it| it.exists()) {
        let file = file.to_string_lossy();
        if let Some(stored) = Properties::read(&file)?.get("cluster.id")
            && ClusterId::from_setting(stored) != ClusterId::from_setting(id)
        {
            let message =
                format!("Invalid cluster.id in: {file}. Expected {id}, but read {stored}");
            return Err(ScriptError::Failed(message));
        }
        if !options.has("ignore-formatted") {
            return Err(ScriptError::Failed(format!(
                "Log directory {name} is already formatted. Use --ignore-formatted to ignore this \
                 directory and format the others."
            )));
        }
        print_line!("All of the log directories are already formatted.");
        return Ok(());
    }
    files::replace(&directory.join(BOOTSTRAP_FILE), &content, Readers::Owner)
        .map_err(|failure| ScriptError::Failed(failure.message().to_owned()))?;
    print_line!("Formatting metadata directory {name}.");
    Ok(())
}

fn bootstrap_properties(options: &Options) -> Result<String> {
    options.exclude(
        "standalone",
        &["initial-controllers", "no-initial-controllers"],
    )?;
    options.exclude("initial-controllers", &["no-initial-controllers"])?;
    let id = options.required("cluster-id")?;
    if id.trim().is_empty() {
        return Err(ScriptError::Failed("the cluster id is empty".to_owned()));
    }
    let mut content = line("cluster.id", id);
    let controllers = match options.value("initial-controllers") {
        Some(list) if list.split_terminator(',').all(is_controller) && !list.is_empty() => {
            Some(list)
        }
        Some(list) => {
            let message = format!("'{list}' is not a list of id@host:port:directory-id");
            return Err(ScriptError::Failed(message));
        }
        None if options.has("standalone") => Some("standalone"),
        None => options.has("no-initial-controllers").then_some("none"),
    };
    content.extend(controllers.map(|it| line("initial.controllers", it)));
    for (index, credential) in options.values("add-scram").into_iter().enumerate() {
        check_credential(credential).ok_or_else(|| {
            ScriptError::Failed(
                "--add-scram expects SCRAM-SHA-256 or SCRAM-SHA-512, followed by \
                 =[name=USER,password=TEXT] or =[name=USER,salt=BASE64,saltedpassword=BASE64]; \
                 iterations may be from 4096 to 16384"
                    .to_owned(),
            )
        })?;
        content.push_str(&line(&format!("bootstrap.scram.{index}"), credential));
    }
    Ok(content)
}

/// Returns a line of a properties file in UTF-8.
fn line(key: &str, value: &str) -> String {
    let value = value.trim().replace('\\', "\\\\");
    let value = value.replace('\n', "\\n").replace('\r', "\\r");
    format!("{key}={value}\n")
}

fn is_controller(text: &str) -> bool {
    let check = || {
        let (id, rest) = text.trim().split_once('@')?;
        let (address, directory) = rest.rsplit_once(':')?;
        let (host, port) = address.rsplit_once(':')?;
        id.parse::<u32>().ok().zip(port.parse::<u16>().ok())?;
        directory.parse::<DirectoryId>().ok()?;
        Some(!host.is_empty())
    };
    check() == Some(true)
}

/// Applies the rules of Kafka's `ScramParser`.
fn check_credential(text: &str) -> Option<()> {
    let (mechanism, list) = text.trim().split_once('=')?;
    mechanism.parse::<ScramMechanism>().ok()?;
    let mut fields = BTreeMap::new();
    for field in list.strip_prefix('[')?.strip_suffix(']')?.split(',') {
        let (key, value) = field.trim().split_once('=')?;
        let value = value.trim_matches('"');
        let is_valid = match key {
            "name" | "password" => !value.is_empty(),
            "salt" | "saltedpassword" => STANDARD.decode(value).is_ok(),
            "iterations" => ITERATIONS.contains(&value.parse().ok()?),
            _ => false,
        };
        fields.insert(is_valid.then_some(key)?, value);
    }
    let has = |key| fields.contains_key(key);
    (has("name") && (has("password") || (has("salt") && has("saltedpassword")))).then_some(())
}

/// Returns the directory of the metadata log. Other images generate `file` from the variables, so it
/// need not exist.
fn directory(file: &str) -> Result<PathBuf> {
    let mut settings = match Path::new(file).exists() {
        true => Properties::read(file)?,
        false => Properties::default(),
    };
    // The server looks for the file where its variables, which take precedence, put its data.
    for key in DIRECTORY_KEYS {
        let name = key.to_ascii_uppercase().replace('.', "_");
        let values = ["KAFKA_CFG_", "KAFKA_"].map(|it| std::env::var(format!("{it}{name}")));
        if let Some(value) = values.into_iter().flatten().find(|it| !it.is_empty()) {
            settings.set(key, &value);
        }
    }
    let named = DIRECTORY_KEYS.iter().find_map(|key| settings.get(key));
    let first = named.and_then(|it| it.split(',').next()).map(str::trim);
    Ok(first.unwrap_or_else(|| default_directory()).into())
}

/// Returns the server's default for `log.dirs`.
fn default_directory() -> &'static str {
    const APACHE: &str = "/var/lib/kafka/data";
    const BITNAMI: &str = "/bitnami/kafka/data";
    if Deployment::detect() == Deployment::Machine {
        return "trimaran-data";
    }
    let has_data = |directory: &&str| {
        FORMATTED
            .iter()
            .any(|it| Path::new(directory).join(it).exists())
    };
    let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let mut points = mounts.lines().filter_map(|line| line.split(' ').nth(4));
    match [APACHE, BITNAMI].into_iter().find(has_data) {
        Some(directory) => directory,
        None if points.any(|it| it != "/" && Path::new(BITNAMI).starts_with(it)) => BITNAMI,
        None => APACHE,
    }
}
