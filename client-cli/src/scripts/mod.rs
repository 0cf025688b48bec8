//! Kafka's scripts and Confluent's `cub`, as far as health checks and set-up commands use them.
//!
//! The name under which the program is called selects a script, with or without `.sh`. The scripts
//! speak the Kafka protocol, and have the output and the exit statuses of Kafka 4.4.

/// Prints a line. As in Java, a closed pipe is not an error, so `| grep -q` does not fail the script.
macro_rules! print_line {
    ($($format:tt)*) => { $crate::scripts::write_line(format_args!($($format)*)) };
}

mod acls;
mod cluster;
mod configs;
mod consumer;
mod cub;
mod describe_topics;
mod get_offsets;
mod groups;
mod offsets;
mod options;
mod producer;
mod server_start;
mod storage;
mod topics;
mod user_configs;

use std::io::Write as _;
use std::path::Path;
use std::pin::Pin;
use std::process::ExitCode;

use trimaran_kafka_client::{Client, ClientConfig, ClientError, ConfigError, Properties};
use trimaran_kafka_wire::cluster::describe_source::ADMIN_SOFTWARE_NAME;

use options::Options;

type Result<T = ()> = std::result::Result<T, ScriptError>;

/// Why a script fails.
#[derive(Debug, PartialEq, Eq)]
enum ScriptError {
    /// The command line is invalid or not supported.
    Usage(String),
    /// The message belongs on standard error.
    Failed(String),
    /// The script has already printed the cause.
    Reported,
}

impl From<ClientError> for ScriptError {
    fn from(error: ClientError) -> Self {
        Self::Failed(error.to_string())
    }
}

impl From<ConfigError> for ScriptError {
    fn from(error: ConfigError) -> Self {
        Self::Failed(error.to_string())
    }
}

/// The definition of a script.
struct Script {
    name: &'static str,
    /// The subcommands. A script that has some is parsed like argparse, and any other like joptsimple.
    commands: &'static [&'static str],
    /// The options, in the notation of [`Options::parse`].
    options: &'static str,
    /// The `trimaran` commands that do what the script does not support.
    alternative: &'static str,
    run: fn(&Options) -> Pin<Box<dyn Future<Output = Result> + '_>>,
}

const SCRIPTS: [&Script; 12] = [
    &acls::SCRIPT,
    &cluster::API_VERSIONS,
    &cluster::CLUSTER,
    &cluster::QUORUM,
    &configs::SCRIPT,
    &consumer::SCRIPT,
    &cub::SCRIPT,
    &get_offsets::SCRIPT,
    &groups::SCRIPT,
    &producer::SCRIPT,
    &storage::SCRIPT,
    &topics::SCRIPT,
];

/// Runs the script whose name the program was called under. Returns `None` for any other name.
pub(crate) fn run_if_called() -> Option<ExitCode> {
    let mut arguments = std::env::args_os().map(|it| it.to_string_lossy().into_owned());
    let program = arguments.next()?;
    let name = Path::new(&program).file_name()?.to_str()?;
    let name = name.strip_suffix(".sh").unwrap_or(name);
    if name == server_start::NAME {
        eprintln!("{name}: {}", server_start::exec(arguments.collect()));
        return Some(ExitCode::FAILURE);
    }
    let script = SCRIPTS.into_iter().find(|it| it.name == name)?;
    match run(script, arguments.collect()) {
        Ok(()) => return Some(ExitCode::SUCCESS),
        Err(ScriptError::Reported) => {}
        Err(ScriptError::Failed(message)) => eprintln!("{name}: {message}"),
        Err(ScriptError::Usage(message)) => {
            eprintln!("{name}: {message}\n{}", options::usage(script));
            // Python's argparse has its own status for this.
            if name == cub::SCRIPT.name {
                return Some(ExitCode::from(2));
            }
        }
    }
    Some(ExitCode::FAILURE)
}

fn run(script: &Script, arguments: Vec<String>) -> Result {
    let options = Options::parse(script, arguments)?;
    if options.has("help") {
        print_line!("{}", options::usage(script));
        return Ok(());
    }
    if options.has("version") {
        print_line!("{} (Trimaran)", env!("CARGO_PKG_VERSION"));
        return Ok(());
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| ScriptError::Failed(format!("cannot start: {error}")))?;
    let result = runtime.block_on((script.run)(&options));
    // A name lookup that has timed out must not delay the exit.
    runtime.shutdown_background();
    result
}

fn write_line(line: std::fmt::Arguments<'_>) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

/// Returns the content of `--command-config`, with the address of `--bootstrap-server` or
/// `--bootstrap-controller`.
fn client_properties(options: &Options) -> Result<Properties> {
    let file = options.value("command-config").map(Properties::read);
    let mut properties = file.transpose()?.unwrap_or_default();
    options.exclude("bootstrap-server", &["bootstrap-controller"])?;
    let servers = match options.value("bootstrap-controller") {
        Some(controllers) => controllers,
        None => options.required("bootstrap-server")?,
    };
    properties.set("bootstrap.servers", servers);
    Ok(properties)
}

/// Returns a client's settings, with the JAAS file that `KAFKA_OPTS` names.
fn client_config(properties: &Properties) -> Result<ClientConfig> {
    let java_options = std::env::var("KAFKA_OPTS").unwrap_or_default();
    let jaas_file = (java_options.split_whitespace().rev())
        .find_map(|it| it.split_once("-Djava.security.auth.login.config="))
        .map(|(_, path)| path.trim_start_matches('=').trim_matches(['"', '\'']))
        .map(|path| path.strip_prefix("file:").unwrap_or(path));
    Ok(ClientConfig::new(properties, jaas_file)?)
}

/// Returns the settings of a client that consumes nothing, and must find every topic.
fn admin_config(properties: &Properties) -> Result<ClientConfig> {
    let mut config = client_config(properties)?;
    config.software_name = ADMIN_SOFTWARE_NAME;
    Ok(config)
}

fn connect(options: &Options) -> Result<Client> {
    let mut config = admin_config(&client_properties(options)?)?;
    config.targets_controllers = options.has("bootstrap-controller");
    Ok(Client::new(config))
}

/// Returns how long a broker may work on a request.
fn timeout_ms(client: &Client) -> i32 {
    let timeout = client.config().request_timeout.as_millis();
    timeout.try_into().unwrap_or(i32::MAX)
}

/// Splits `key=value`, and trims the key. The error omits the text, which may hold a password.
fn split_setting(text: &str) -> Result<(&str, &str)> {
    let pair = text.split_once('=').map(|(key, value)| (key.trim(), value));
    pair.ok_or_else(|| ScriptError::Failed("a setting must have the form key=value".to_owned()))
}
