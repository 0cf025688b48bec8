//! Runs `trimaran` under the name `trimaran-controller`.

fn main() -> std::process::ExitCode {
    trimaran_aliases::exec_as("trimaran-controller")
}
