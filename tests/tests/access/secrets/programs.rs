//! Gives secrets to the command line, and to nodes whose configuration is invalid.

use anyhow::{Context as _, Result, ensure};
use tokio::process::Command;
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{Cluster, NodeName, find_binary};

use super::{Run, Source, clients};
use crate::access::TIMEOUT;
use crate::access::tokens::TokenIssuer;

const PASSWORD: &str = "TRIMARAN_PASSWORD";
const TOKEN: &str = "TRIMARAN_TOKEN";

/// The arguments of `trimaran`, the environment variable that holds a secret, and whether it succeeds.
#[rustfmt::skip]
const COMMANDS: &[(&str, Option<&str>, bool)] = &[
    ("user create erin --new-password-file password", None, true),
    ("user password erin --new-password-file password --json", None, true),
    ("user password unknown --new-password-file password", None, false),
    ("user list", None, true),
    ("user describe carol --json", None, true),
    ("topic list", None, true),
    ("token list", None, true),
    ("metadata log", None, true),
    ("metadata get users", None, true),
    ("--help", Some(PASSWORD), true),
    ("--help", Some(TOKEN), true),
    ("whoami --user erin", Some(PASSWORD), true),
    ("whoami --user unknown", Some(PASSWORD), false),
    ("whoami --token-file token", None, true),
    ("whoami --token-file password", None, false),
    ("whoami --token-file erin.pem", None, false),
    ("whoami --cert-file erin.pem", None, true),
    ("whoami --cert-file damaged.pem", None, false),
    ("whoami --ca-file damaged.pem", None, false),
    ("profile add stored --user erin", Some(PASSWORD), true),
    ("profile add imported --import valid.properties", None, true),
    ("profile add invalid --import invalid.properties", None, false),
    ("profile list --json", None, true),
    ("profile show stored", None, true),
    ("profile show imported --json", None, true),
    ("certs list --dir config", None, true),
];

/// Runs a program, records its output, and returns whether it succeeded.
async fn record_output(
    run: &mut Run,
    source: Source,
    origin: &str,
    command: &mut Command,
) -> Result<bool> {
    let output = tokio::time::timeout(TIMEOUT, command.kill_on_drop(true).output()).await;
    let output = output.with_context(|| format!("{origin} does not end"))??;
    run.record(source, origin, [output.stdout, output.stderr].concat());
    Ok(output.status.success())
}

pub(super) async fn run_command_line(
    cluster: &Cluster,
    issuer: &TokenIssuer,
    run: &mut Run,
) -> Result<()> {
    let password = run.secrets.password("a password of the command line");
    let token = issuer.token("erin");
    clients::token(run, token.clone());
    let Login::Certificate(keystore) = cluster.certificate_login("erin")? else {
        anyhow::bail!("not a certificate");
    };
    run.add_key("erin's key", &keystore)?;
    let jaas = format!(
        "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"erin\" password=\"{password}\";"
    );
    for (file, content) in [
        ("password", password.clone()),
        ("token", token.clone()),
        ("erin.pem", keystore.clone()),
        (
            "damaged.pem",
            keystore.replace("-----END PRIVATE KEY-----", ""),
        ),
        (
            "valid.properties",
            format!("security.protocol=SASL_SSL\n{jaas}"),
        ),
        (
            "invalid.properties",
            format!("security.protocol=SASL_SSL\n{jaas}").replace("username", "name"),
        ),
    ] {
        std::fs::write(cluster.path().join(file), content)?;
    }
    for &(line, variable, succeeds) in COMMANDS {
        let value = if variable == Some(TOKEN) {
            &token
        } else {
            &password
        };
        let variable = variable.map(|name| (name, value));
        let mut command = cluster.command(&cluster.broker_addresses()[..1])?;
        command
            .current_dir(cluster.path())
            .args(line.split(' '))
            .envs(variable);
        if line.contains("--import") {
            // A login from the environment would replace the one in the file.
            command.env_remove("TRIMARAN_USER").env_remove(PASSWORD);
        }
        let succeeded = record_output(run, Source::CommandLine, line, &mut command).await?;
        run.expect(succeeded == succeeds, line);
    }
    // A syntax error in the file of profiles is next to the stored password.
    let profiles = cluster.path().join("trimaran/profiles.toml");
    let text = std::fs::read_to_string(&profiles)?;
    std::fs::write(&profiles, text.replace(&format!("{password}\""), &password))?;
    let mut command = cluster.command(&cluster.broker_addresses())?;
    ensure!(
        !record_output(
            run,
            Source::CommandLine,
            "damaged profiles",
            command.args(["profile", "list"])
        )
        .await?
    );
    std::fs::remove_file(profiles)?;
    Ok(())
}

/// Appends invalid lines to the configuration of each kind of node, and checks and starts it.
pub(super) async fn start_with_invalid_settings(cluster: &Cluster, run: &mut Run) -> Result<()> {
    let secret = run
        .secrets
        .password("a password in an invalid configuration");
    let keystore = cluster.issue_node_keystore(NodeName::Broker(9), 1)?;
    run.add_key("a key in an invalid configuration", &keystore)?;
    let lines = [
        format!("node.id = \"{}\"", run.planted),
        format!("ssl.key.password = \"{secret}\""),
        format!("ssl.key.password = \"{secret}"),
        format!("ssl.key.password = {secret}"),
        format!("ssl.key.password = [\"{secret}\"]"),
        format!("ssl.key.password = \"{secret}\"\nssl.key.password = \"{secret}\""),
        format!("ssl.key.pasword = \"{secret}\""),
        format!("ssl.keystore.password = \"{secret}"),
        format!("listener.name.unknown.ssl.key.password = \"{secret}\""),
        format!("bootstrap.admin.password = {{ value = \"{secret}\" }}"),
        format!("sasl.jaas.config = 'PlainLoginModule required password=\"{secret};'"),
        format!("ssl.keystore.key = '''{keystore}'''"),
        format!("ssl.keystore.key = \"{keystore}\""),
        format!("ssl.keystore.key = {keystore}"),
        format!("ssl.keystore.location = '''{keystore}'''"),
    ];
    let file = cluster.path().join("invalid.toml");
    for name in [NodeName::Controller(1), NodeName::Broker(2)] {
        let node = cluster.node(name)?;
        let valid = std::fs::read_to_string(node.config_path())?;
        let program = name.program();
        let mut command = Command::new(find_binary(program)?);
        command
            .arg("--check-config")
            .arg("--config")
            .arg(node.config_path());
        ensure!(record_output(run, Source::StartUp, program, &mut command).await?);
        for line in &lines {
            let key = line.split_inclusive('=').next().unwrap_or_default();
            let others = valid
                .split_inclusive('\n')
                .filter(|other| !other.starts_with(key));
            std::fs::write(&file, others.chain([line.as_str()]).collect::<String>())?;
            for arguments in [&["--check-config"][..], &[]] {
                let mut command = Command::new(find_binary(program)?);
                command.args(arguments).arg("--config").arg(&file);
                let origin = format!("{program} {arguments:?} with {line:.50}");
                if record_output(run, Source::StartUp, &origin, &mut command).await? {
                    run.expect(false, origin);
                    break;
                }
            }
        }
    }
    Ok(())
}
