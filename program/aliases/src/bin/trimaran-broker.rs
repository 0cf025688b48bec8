//! Runs `trimaran` under the name `trimaran-broker`.

fn main() -> std::process::ExitCode {
    trimaran_aliases::exec_as("trimaran-broker")
}
