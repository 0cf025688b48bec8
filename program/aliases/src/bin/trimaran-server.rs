//! Runs `trimaran` under the name `trimaran-server`.

fn main() -> std::process::ExitCode {
    trimaran_aliases::exec_as("trimaran-server")
}
