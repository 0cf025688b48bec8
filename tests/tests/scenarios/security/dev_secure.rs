//! `trimaran dev --secure`: the CLI, kcat and curl work with the files that it writes.

use anyhow::{Result, ensure};
use trimaran_tests::cluster::{Dev, has_kcat};

use super::words;

const CLIENT_FILES: &str = ".trimaran-dev/client";
const AS_ALICE: &str = "--user alice --password-file alice.password";
const CHECK: &str = "trimaran acl check --principal alice --operation write --topic orders";

#[tokio::test]
async fn secure_dev_cluster_enforces_acls_and_keeps_its_password() -> Result<()> {
    let mut dev = Dev::start(1, 1, &["--secure"]).await?;
    expect_output(&dev, "trimaran whoami", "User:admin")?;
    let curl = format!("curl -fsS -K {CLIENT_FILES}/curl.conf https://localhost:8082/v1/whoami");
    expect_output(&dev, &curl, "User:admin")?;
    let anonymous =
        format!("curl -fsS --cacert {CLIENT_FILES}/ca.pem https://localhost:8082/topics");
    expect_failure(&dev, &anonymous, "401")?;
    dev.run("trimaran topic create orders --partitions 1")?;
    dev.run("echo secret-of-alice > alice.password")?;
    dev.run("trimaran user create alice --new-password-file alice.password")?;
    dev.run(&format!(
        "sed -e 's/^sasl.username=.*/sasl.username=alice/' \
             -e 's/^sasl.password=.*/sasl.password=secret-of-alice/' \
             {CLIENT_FILES}/kcat.conf > alice.conf"
    ))?;

    let produce_with_cli = format!("echo 42 | trimaran {AS_ALICE} produce orders");
    let produce_with_kcat = "echo from-alice | kcat -F alice.conf -P -t orders";
    let consume_with_kcat = format!("kcat -F {CLIENT_FILES}/kcat.conf -C -t orders -e");
    expect_failure(&dev, CHECK, "DENIED")?;
    expect_failure(&dev, &produce_with_cli, "User:alice")?;
    if has_kcat() {
        expect_output(
            &dev,
            &format!("cat {CLIENT_FILES}/kcat.conf"),
            "SCRAM-SHA-512",
        )?;
        dev.run(&format!(
            "echo from-admin | kcat -F {CLIENT_FILES}/kcat.conf -P -t orders"
        ))?;
        expect_failure(&dev, produce_with_kcat, "Topic authorization failed")?;
    }

    dev.run("trimaran acl add --principal alice --producer --topic ord --prefix")?;
    let check = dev.run(CHECK)?;
    let rule = words("User:alice ALLOW WRITE TOPIC ord PREFIXED *");
    let names_rule = |line: &str| line.split_whitespace().eq(rule.iter().copied());
    ensure!(check.lines().any(names_rule), "{check}");
    if has_kcat() {
        dev.run(produce_with_kcat)?;
        let records = dev.run(&consume_with_kcat)?;
        ensure!(records == "from-admin\nfrom-alice\n", "{records}");
    }

    let show_password = format!("cat {CLIENT_FILES}/admin.password");
    let password = dev.run(&show_password)?;
    // The folder remembers that it is secure.
    dev.restart().await?;
    ensure!(
        dev.run(&show_password)? == password,
        "the password has changed"
    );
    expect_output(&dev, &curl, "User:admin")?;
    dev.run(&produce_with_cli)?;
    expect_output(&dev, "trimaran health --wait 60s", "HEALTHY")?;
    Ok(())
}

fn expect_output(dev: &Dev, command: &str, text: &str) -> Result<()> {
    let output = dev.run(command)?;
    ensure!(output.contains(text), "{command}: {output}");
    Ok(())
}

fn expect_failure(dev: &Dev, command: &str, text: &str) -> Result<()> {
    let output = dev.shell(command)?;
    let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(
        !output.status.success() && printed.contains(text),
        "{command} ended with {}: {printed}",
        output.status
    );
    Ok(())
}
