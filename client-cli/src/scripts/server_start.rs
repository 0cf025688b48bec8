//! `kafka-server-start`: replaces this process with `trimaran-server`.

use std::path::Path;

use crate::node_program::NodeProgram;

pub(super) const NAME: &str = "kafka-server-start";

/// The directories in which Kafka's images ship or generate a file for the server.
const DEFAULT_DIRECTORIES: [&str; 3] = [
    "/opt/kafka/config",
    "/etc/kafka",
    "/opt/bitnami/kafka/config",
];

/// Returns only if the server cannot be started, with the cause.
pub(super) fn exec(mut arguments: Vec<String>) -> String {
    match arguments.first() {
        None => return "expected FILE [--override KEY=VALUE]...".to_owned(),
        Some(first) if first == "-daemon" => {
            return "-daemon is not supported; run 'trimaran-server FILE &'".to_owned();
        }
        Some(file) if is_missing_default(Path::new(file)) => drop(arguments.remove(0)),
        Some(_) => {}
    }
    NodeProgram::Server.exec(&arguments).message().to_owned()
}

/// The server needs none of those files, because it has their defaults and reads the variables itself.
fn is_missing_default(file: &Path) -> bool {
    let file = std::path::absolute(file).unwrap_or_default();
    (file.ends_with("server.properties") || file.ends_with("kafka.properties"))
        && DEFAULT_DIRECTORIES.iter().any(|it| file.starts_with(it))
        && !file.exists()
}
