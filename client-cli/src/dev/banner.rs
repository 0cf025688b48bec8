//! The instructions and example commands that `trimaran dev` prints when the cluster is ready.

use std::path::Path;

use super::layout::Layout;
use super::node_name::DevNodeName;

/// The commands to try in a cluster that has a bucket.
const TIERED_COMMANDS: [&str; 3] = [
    "trimaran topic create history -c remote.storage.enable=true -c local.retention.ms=10000",
    "seq 1000 | trimaran produce history",
    "trimaran backup status",
];

/// Returns how to connect to the cluster, and commands to paste. `data` is the directory as the
/// user named it.
pub(super) fn instructions(layout: &Layout, data: &Path) -> String {
    let is_default = data == Path::new(super::DEFAULT_DIRECTORY);
    let security = layout.security();
    let mut lines = vec![
        format!(
            "Console: {}/console/",
            layout.server(DevNodeName::broker(1)).url()
        ),
        format!(
            "Kafka clients: bootstrap.servers={}",
            layout.bootstrap_servers()
        ),
    ];
    if let Some(files) = &security {
        lines.push(format!(
            "TLS, logins and ACLs are on. The super user is '{}', with the password in {}",
            files.user,
            files.password_file.display()
        ));
        lines.push(format!(
            "Kafka's Java tools: --command-config {}",
            shell_word(&files.client_properties)
        ));
    }
    let bucket = layout.bucket_url();
    lines.extend(bucket.iter().map(|url| format!("Bucket: {url}")));
    lines.push("\nTry, in another terminal:".to_owned());
    let mut commands = Vec::new();
    if !is_default {
        commands.push(export_command(data));
    }
    commands.extend(
        [
            "trimaran topic create orders --partitions 3",
            r#"echo '{"id": 1}' | trimaran produce orders --key-field id"#,
            "trimaran consume orders --follow",
            "trimaran quorum",
        ]
        .map(str::to_owned),
    );
    commands.push(format!("{}/topics", curl_command(layout)));
    if bucket.is_some() {
        commands.extend(TIERED_COMMANDS.map(str::to_owned));
    }
    if let Some(files) = &security {
        commands.push(format!(
            "kcat -F {} -C -e -t orders",
            shell_word(&files.kcat_config)
        ));
        commands.push("trimaran user create alice --generate".to_owned());
        commands.push("trimaran acl add --principal alice --producer --topic orders".to_owned());
    }
    let data_option = if is_default {
        String::new()
    } else {
        format!(" --data {}", shell_word(data))
    };
    commands.push(format!(
        "trimaran dev kill broker-1{data_option}     (SIGKILL; then: trimaran broker list)"
    ));
    lines.extend(commands.iter().map(|command| format!("  {command}")));
    lines.join("\n")
}

/// Returns a curl command that ends with the base URL of the first broker.
pub(crate) fn curl_command(layout: &Layout) -> String {
    let url = layout.server(DevNodeName::broker(1)).url();
    match layout.security() {
        Some(files) => format!("curl -s -K {} {url}", shell_word(&files.curl_config)),
        None => format!("curl -s {url}"),
    }
}

/// Returns the command that selects the cluster in any directory. An address could later lead to another cluster.
pub(crate) fn export_command(data: &Path) -> String {
    let absolute = std::path::absolute(data).unwrap_or_else(|_| data.to_owned());
    format!(
        "export {}={}",
        super::DIRECTORY_VARIABLE,
        shell_word(&absolute)
    )
}

/// Quotes a path for a POSIX shell, if it needs quoting.
fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    if text
        .chars()
        .all(|c| c.is_alphanumeric() || "/._-".contains(c))
    {
        text.into_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dev::LayoutOptions;

    #[test]
    fn secure_instructions_quote_paths_and_omit_the_password() {
        let temporary = tempfile::tempdir().unwrap();
        let data = temporary.path().join("it's");
        let options = LayoutOptions {
            secure: true,
            ..LayoutOptions::default()
        };
        let layout = Layout::open_or_create(&data, options).unwrap();
        let text = instructions(&layout, &data);
        assert!(text.contains(r"/it'\''s/client/kcat.conf' -C"), "{text}");
        assert!(text.contains("curl.conf' https://127.0.0.1:"), "{text}");
        assert!(text.contains("export TRIMARAN_DEV_DATA='/"), "{text}");
        let password = crate::files::read_value(&layout.security().unwrap().password_file);
        assert!(!text.contains(&password.unwrap()));
    }
}
