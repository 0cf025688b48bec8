//! `trimaran schema`, `trimaran produce --encode` and `trimaran consume --decode` on real clusters.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};

const TIMEOUT: Duration = Duration::from_secs(120);

const ID_FIELD: &str = r#"{"name": "id", "type": "long"}"#;
const NOTE_FIELD: &str = r#"{"name": "note", "type": ["null", "string"], "default": null}"#;
const MONEY: &str = "syntax = \"proto3\"; message Money { int32 cents = 1; }";
const PAYMENT: &str = "syntax = \"proto3\"; import \"money.proto\"; message Unused {} \
    message Payment { Money amount = 1; }";

/// Runs commands in the directory of a cluster. A command line is split at its spaces.
#[derive(Clone, Copy)]
struct Shell<'a>(&'a Cluster);

impl Shell<'_> {
    fn write(self, name: &str, content: impl AsRef<[u8]>) -> Result<()> {
        Ok(std::fs::write(self.0.path().join(name), content)?)
    }

    /// Checks the exit code, and returns standard output and standard error.
    async fn run(self, line: &str, exit_code: i32) -> Result<(String, String)> {
        let mut command = self.0.command(&self.0.broker_addresses())?;
        command.current_dir(self.0.path()).args(line.split(' '));
        let output = tokio::time::timeout(TIMEOUT, command.output()).await??;
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        let status = output.status;
        ensure!(
            status.code() == Some(exit_code),
            "`{line}`: {status}\n{stdout}{stderr}"
        );
        Ok((stdout, stderr))
    }

    /// Checks the exit code, and that the command prints `part`.
    async fn expect(self, line: &str, exit_code: i32, part: &str) -> Result<()> {
        let (stdout, stderr) = self.run(line, exit_code).await?;
        ensure!(
            stdout.contains(part) || stderr.contains(part),
            "`{line}` does not print {part:?}:\n{stdout}{stderr}"
        );
        Ok(())
    }

    async fn succeed(self, line: &str) -> Result<String> {
        Ok(self.run(line, 0).await?.0)
    }

    async fn json(self, line: &str) -> Result<Value> {
        let stdout = self.succeed(&format!("{line} --json")).await?;
        Ok(serde_json::from_str(&stdout)?)
    }

    /// Checks that the command prints exactly these values, one on each line.
    async fn expect_values(self, line: &str, expected: &[Value]) -> Result<()> {
        let stdout = self.succeed(line).await?;
        let values = stdout.lines().map(serde_json::from_str::<Value>);
        let values: Vec<Value> = values.collect::<Result<_, _>>().context(stdout.clone())?;
        ensure!(values == expected, "`{line}`: {stdout}");
        Ok(())
    }

    async fn register(self, subject: &str, file: &str, text: &str) -> Result<()> {
        self.write(file, text)?;
        let line = format!("schema register {subject} {file}");
        self.succeed(&line).await.map(drop)
    }

    /// Registers a schema in `subject` that imports the subject `types/money`.
    async fn register_payment(self, subject: &str) -> Result<()> {
        self.register("types/money", "money.proto", MONEY).await?;
        self.write("payment.proto", PAYMENT)?;
        let line = format!("schema register {subject} payment.proto -r money.proto=types/money");
        self.succeed(&line).await.map(drop)
    }
}

fn order(fields: &[&str]) -> String {
    let fields = fields.join(",\n");
    format!("{{\"type\": \"record\",\n\"name\": \"Order\",\n\"fields\": [{fields}]}}\n")
}

#[test]
fn schemas_are_registered_checked_compared_and_deleted() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let shell = Shell(cluster);
        register_in_every_encoding(shell).await?;
        check_and_compare(shell).await?;
        change_settings(shell).await?;
        delete_versions(shell).await
    });
}

async fn register_in_every_encoding(shell: Shell<'_>) -> Result<()> {
    shell.expect("schema list", 0, "no subjects yet").await?;
    let windows = format!("\u{feff}{}", order(&[ID_FIELD]).replace('\n', "\r\n"));
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [order(&[ID_FIELD]).into_bytes(), windows.into_bytes(), utf16] {
        shell.write("v1.avsc", bytes)?;
        let expected = "version 1 of subject 's', with id 1";
        shell
            .expect("schema register s v1.avsc", 0, expected)
            .await?;
    }
    shell.write("v2.txt", order(&[ID_FIELD, NOTE_FIELD]))?;
    shell
        .expect("schema register s v2.txt", 2, "--type")
        .await?;
    let second = shell.json("schema register s v2.txt --type avro").await?;
    ensure!(second["id"] == 2 && second["version"] == 2, "{second}");
    let listed = shell.json("schema list").await?;
    ensure!(listed == json!([second]), "{listed}");
    let shown = shell.json("schema show --id 2").await?;
    ensure!(shown["schema"] == second["schema"], "{shown}");
    shell.write("saved.avsc", shell.succeed("schema show s 1 --raw").await?)?;
    let line = "schema register s saved.avsc";
    shell.expect(line, 0, "version 1 of").await?;
    shell
        .expect("schema show t", 1, "try: trimaran schema list")
        .await
}

async fn check_and_compare(shell: Shell<'_>) -> Result<()> {
    let added = r#"{"name": "amount", "type": "int"}"#;
    shell.write("v3.avsc", order(&[ID_FIELD, NOTE_FIELD, added]))?;
    let rule = "READER_FIELD_MISSING_DEFAULT_VALUE";
    for (line, exit_code, part) in [
        ("schema check s v1.avsc", 0, "is compatible"),
        ("schema check s v3.avsc", 1, rule),
        ("schema check s v3.avsc --against 1", 1, "version 1"),
        ("schema register s v3.avsc", 1, "try: trimaran schema diff"),
        ("schema diff s", 0, "--- s:1\n+++ s:2\n"),
        ("schema diff s", 0, "\n+      \"name\": \"note\",\n"),
        ("schema diff s 2 1", 0, "\n-      \"name\": \"note\",\n"),
        ("schema diff s -f v3.avsc", 0, "+      \"name\": \"amount\""),
        ("schema diff s 1 -f v1.avsc", 0, "s:1 and v1.avsc are equal"),
    ] {
        shell.expect(line, exit_code, part).await?;
    }
    Ok(())
}

async fn change_settings(shell: Shell<'_>) -> Result<()> {
    for (line, exit_code, part) in [
        ("schema compatibility s", 0, "BACKWARD, which it inherits"),
        ("schema compatibility s --set none", 0, "level NONE\n"),
        ("schema check s v3.avsc", 0, "is compatible"),
        ("schema compatibility --set FULL", 0, "level FULL\n"),
        (
            "schema compatibility s --unset",
            0,
            "FULL, which it inherits",
        ),
        (
            "schema mode .. --set readonly",
            2,
            "cannot be part of a URL",
        ),
        ("schema mode s --set readonly", 0, "mode READONLY\n"),
        ("schema delete s", 1, "READONLY"),
        ("schema mode s --unset", 0, "READWRITE, which it inherits"),
    ] {
        shell.expect(line, exit_code, part).await?;
    }
    Ok(())
}

async fn delete_versions(shell: Shell<'_>) -> Result<()> {
    for (line, exit_code, part) in [
        ("schema delete s 1 --permanent", 1, "without --permanent"),
        ("schema delete s 1", 0, "soft-deleted version 1 of"),
        ("schema list s --deleted", 0, "deleted"),
        ("schema delete s 1", 1, "with --permanent"),
        ("schema delete s latest", 0, "soft-deleted version 2 of"),
        ("schema list", 0, "no subjects yet"),
        ("schema delete s --permanent", 0, "deleted versions 1,2 of"),
        ("schema list s --deleted", 1, "40401"),
    ] {
        shell.expect(line, exit_code, part).await?;
    }
    Ok(())
}

#[test]
fn produce_encodes_and_consume_decodes_every_schema_type() {
    scenario(&ClusterSpec::new(1, 3), async |cluster| {
        let shell = Shell(cluster);
        for topic in ["orders", "payments", "events"] {
            shell.succeed(&format!("topic create {topic} -p 1")).await?;
        }
        avro_from_csv(shell).await?;
        protobuf_with_a_reference(shell).await?;
        json_schema_among_other_records(shell).await
    });
}

async fn avro_from_csv(shell: Shell<'_>) -> Result<()> {
    shell.write("orders.csv", "id,note\n1,first\n2,second\nthree,x\n4,y\n")?;
    let produce = "produce orders orders.csv --key-field id --encode";
    shell
        .expect(produce, 1, "schema register orders-value")
        .await?;
    let schema = order(&[ID_FIELD, NOTE_FIELD]);
    shell.register("orders-value", "o.avsc", &schema).await?;
    shell.register("orders-key", "k.avsc", "\"long\"").await?;
    let error = "line 4: the key does not match schema orders-key:1";
    shell.expect(produce, 1, error).await?;

    let stored = shell.succeed("consume orders -n 1").await?;
    ensure!(stored == "\0\0\0\0\x01\x02\x02\x0afirst\n", "{stored:?}");
    let values = [
        json!({ "id": 1, "note": { "string": "first" } }),
        json!({ "id": 2, "note": { "string": "second" } }),
    ];
    for (options, expected) in [
        ("--from earliest", &values[..]),
        ("--follow -n 2", &values[..]),
        ("--group g --follow -n 2", &values[..]),
        ("--filter value.id=2", &values[1..]),
    ] {
        let line = format!("consume orders --decode {options}");
        shell.expect_values(&line, expected).await?;
    }

    let tombstone = "produce orders --tombstone --key 2 --encode";
    shell.succeed(tombstone).await?;
    let stored = shell.json("consume orders --from 2").await?;
    ensure!(stored["key"] == "\0\0\0\0\x02\x04", "{stored}");
    let decoded = shell.json("consume orders --from 2 --decode").await?;
    let is_tombstone = decoded["value_type"].is_null();
    ensure!(decoded["key"] == 2 && is_tombstone, "{decoded}");
    Ok(())
}

async fn protobuf_with_a_reference(shell: Shell<'_>) -> Result<()> {
    shell.register_payment("payment").await?;
    let value = json!({ "amount": { "cents": 250 } });
    shell.write("payments.json", value.to_string())?;
    let line = "produce payments payments.json --value-schema payment:1 --value-message Payment";
    shell.succeed(line).await?;
    shell
        .expect_values("consume payments --decode", &[value])
        .await
}

async fn json_schema_among_other_records(shell: Shell<'_>) -> Result<()> {
    let schema = json!({ "type": "object", "properties": { "n": { "type": "integer" } } });
    let schema = schema.to_string();
    shell.register("events-value", "e.json", &schema).await?;
    shell.write("events.json", "{\n\"n\": 1\n}\n{\"n\": []}\n")?;
    let error = "line 4: the value does not match schema events-value:1";
    shell
        .expect("produce events events.json --encode", 1, error)
        .await?;
    shell.write("plain.json", "[1]\n")?;
    let plain = "produce events plain.json --format json";
    shell.succeed(plain).await?;
    let line = "consume events --decode";
    let values = [json!({ "n": 1 }), json!([1])];
    shell.expect_values(line, &values).await?;

    shell.succeed("schema delete events-value").await?;
    shell.expect_values(line, &values).await?;
    let removal = "schema delete events-value --permanent";
    shell.succeed(removal).await?;
    let (stdout, stderr) = shell.run(line, 0).await?;
    ensure!(
        stdout.starts_with('\0') && stdout.ends_with("[1]\n"),
        "{stdout:?}"
    );
    ensure!(
        stderr.contains("cannot decode the value at offset 0"),
        "{stderr}"
    );
    Ok(())
}

#[test]
fn import_keeps_ids_versions_deletions_and_levels_and_can_be_repeated() {
    let spec = ClusterSpec::new(1, 1);
    scenario(&spec, async |cluster| {
        let other = Cluster::start(&spec).await?;
        let (source, target) = (Shell(&other), Shell(cluster));
        fill_source(source).await?;
        let url = other.url(&other.broker_addresses()[0], "");
        let import = format!("schema import {url}");
        complete_a_killed_import(source, target, &import).await?;
        import_with_a_conflict(source, target, &import).await
    });
}

/// Registers schemas whose ids have a gap, and whose references are not in alphabetical order.
async fn fill_source(source: Shell<'_>) -> Result<()> {
    source.register("removed", "r.avsc", "\"int\"").await?;
    source.succeed("schema delete removed").await?;
    source.succeed("schema delete removed --permanent").await?;
    source.register("s", "1.avsc", &order(&[ID_FIELD])).await?;
    let second = order(&[ID_FIELD, NOTE_FIELD]);
    source.register("s", "2.avsc", &second).await?;
    source.register_payment("payment").await?;
    for line in [
        "schema delete s 1",
        "schema delete payment",
        "schema delete types/money",
        "schema compatibility s --set full",
        "schema compatibility --set forward",
    ] {
        source.succeed(line).await?;
    }
    Ok(())
}

async fn complete_a_killed_import(
    source: Shell<'_>,
    target: Shell<'_>,
    import: &str,
) -> Result<()> {
    // A killed import leaves the mode IMPORT, and versions whose deletion is not copied yet.
    target.succeed("schema mode --set import").await?;
    let first = source.json("schema show s 1").await?;
    let (rest, _) = target.0.clients()?;
    let response = rest.post("/subjects/s/versions", &first).await?;
    ensure!(response.is_success(), "{response}");

    let summary = target.json(import).await?;
    let expected = json!({
        "imported": 3, "existing": 1, "soft_deleted": 3, "levels": 2, "options": 0, "rejected": [],
        "mode": "READWRITE",
    });
    ensure!(summary == expected, "{summary}");
    for line in [
        "schema list s --deleted",
        "schema list --deleted",
        "schema compatibility",
        "schema compatibility s",
        "schema mode",
    ] {
        let (expected, actual) = (source.json(line).await?, target.json(line).await?);
        ensure!(actual == expected, "`{line}`: {actual}, not {expected}");
    }

    target.succeed("schema mode --set readonly").await?;
    let summary = target.json(import).await?;
    let expected = json!({
        "imported": 0, "existing": 4, "soft_deleted": 0, "levels": 0, "options": 0, "rejected": [],
        "mode": "READONLY",
    });
    ensure!(summary == expected, "{summary}");
    target.expect("schema mode", 0, "READONLY").await?;
    target.expect("schema mode --unset", 0, "READWRITE").await
}

/// Both registries give id 6 to different schemas.
async fn import_with_a_conflict(source: Shell<'_>, target: Shell<'_>, import: &str) -> Result<()> {
    target.register("own", "own.avsc", "\"float\"").await?;
    source.register("conflict", "c.avsc", "\"double\"").await?;
    source.register("later", "l.avsc", "\"bytes\"").await?;
    let error = "NOT COPIED conflict:1: id 6 belongs to another schema";
    target.expect(import, 1, error).await?;
    target
        .expect("schema show --id 6 --raw", 0, "float")
        .await?;
    target
        .expect("schema show --id 7 --raw", 0, "bytes")
        .await?;
    target.expect("schema mode", 0, "READWRITE").await
}

#[test]
fn import_sends_the_source_only_its_own_credentials() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let anonymous = request_to_the_source(cluster, &[]).await?;
        ensure!(!anonymous.contains("authorization"), "{anonymous}");
        let logged_in = request_to_the_source(cluster, &["--source-user", "alice"]).await?;
        let header = "authorization: Basic YWxpY2U6c2VjcmV0\n";
        ensure!(logged_in.contains(header), "{logged_in}");
        Ok(())
    });
}

/// Imports, with a login for the cluster, from a server that responds with 401. Returns the head of
/// the request that this server has received.
async fn request_to_the_source(cluster: &Cluster, options: &[&str]) -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let serve = async {
        let (mut stream, _) = listener.accept().await?;
        let (mut head, mut lines) = (String::new(), BufReader::new(&mut stream).lines());
        while let Some(line) = lines.next_line().await?.filter(|line| !line.is_empty()) {
            head.push_str(&line);
            head.push('\n');
        }
        let response = b"HTTP/1.1 401 Unauthorized\r\ncontent-length: 0\r\n\r\n";
        stream.write_all(response).await?;
        Ok::<_, std::io::Error>(head)
    };
    let mut command = cluster.command(&cluster.broker_addresses())?;
    command
        .args(["schema", "import", &url, "--user", "admin"])
        .args(options)
        .env("TRIMARAN_PASSWORD", "for the cluster")
        .env("TRIMARAN_SOURCE_PASSWORD", "secret");
    let both = async { tokio::try_join!(serve, command.output()) };
    let (head, output) = tokio::time::timeout(TIMEOUT, both).await??;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.code() == Some(1) && stderr.contains("--source-user"),
        "{stderr}"
    );
    Ok(head)
}

#[test]
fn import_copies_contexts_and_options_and_never_frees_an_id() {
    let spec = ClusterSpec::new(1, 1);
    scenario(&spec, async |cluster| {
        let other = Cluster::start(&spec).await?;
        let (source, target) = (Shell(&other), Shell(cluster));
        let import = format!(
            "schema import {}",
            other.url(&other.broker_addresses()[0], "")
        );
        source.register("a;b+c", "a.avsc", "\"int\"").await?;
        source.register(":.test:s", "a.avsc", "\"long\"").await?;
        source.register("locked", "a.avsc", "\"float\"").await?;
        source.register("removed", "a.avsc", "\"double\"").await?;
        for line in [
            "schema delete removed",
            "schema delete removed --permanent",
            "schema config short --set alias=a;b+c",
            "schema config :.test: --set normalize=true",
        ] {
            source.succeed(line).await?;
        }
        target.succeed("schema mode locked --set readonly").await?;
        target
            .succeed("features downgrade --metadata-version 8")
            .await?;
        target.expect(&import, 1, "NOT COPIED :.test:s:1").await?;
        target.expect("schema mode", 0, "IMPORT").await?;
        target.succeed("features upgrade").await?;
        target.expect(&import, 1, "NOT COPIED locked:1").await?;
        target.register("new", "a.avsc", "\"bytes\"").await?;
        ensure!(target.json("schema show new").await?["id"] == 4);
        target.succeed("schema mode locked --unset").await?;
        target.succeed(&import).await?;
        for line in [
            "schema show short",
            "schema show locked",
            "schema show :.test:s",
            "schema config :.test:s",
        ] {
            ensure!(
                source.json(line).await? == target.json(line).await?,
                "{line}"
            );
        }
        target
            .expect("features downgrade --metadata-version 8", 1, "contexts")
            .await
    });
}

#[test]
fn repeated_import_copies_versions_behind_an_alias_and_removes_outdated_settings() {
    let spec = ClusterSpec::new(1, 1);
    scenario(&spec, async |cluster| {
        let other = Cluster::start(&spec).await?;
        let (source, target) = (Shell(&other), Shell(cluster));
        let url = other.url(&other.broker_addresses()[0], "");
        let import = format!("schema import {url}");
        source.register("old", "a.avsc", "\"int\"").await?;
        source.register("old", "a.avsc", "\"long\"").await?;
        source.register("older", "a.avsc", "\"float\"").await?;
        source.succeed("schema delete old 1").await?;
        source
            .succeed("schema config old --set alias=older")
            .await?;
        for change in ["--set none", "--unset"] {
            let line = format!("schema compatibility older {change}");
            source.succeed(&line).await?;
            target.succeed(&import).await?;
            for line in [
                "schema show --id 1",
                "schema show --id 2",
                "schema show old",
                "schema compatibility older",
            ] {
                let (expected, actual) = (source.json(line).await?, target.json(line).await?);
                ensure!(actual == expected, "`{line}`: {actual}, not {expected}");
            }
        }
        target.succeed("schema config old --unset alias").await?;
        target.expect("schema show old --raw", 0, "long").await?;
        target
            .expect("schema list old --deleted", 0, "deleted")
            .await
    });
}

#[test]
fn logical_types_round_trip_with_the_schema_of_the_topics_context() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let shell = Shell(cluster);
        let price = r#"{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}}"#;
        let sold = r#"{"name":"sold","type":{"type":"long","logicalType":"timestamp-millis"}}"#;
        // Both schemas have the id 1.
        shell.register("other", "a.avsc", "\"int\"").await?;
        shell
            .register(":.shop:sales-value", "a.avsc", &order(&[price, sold]))
            .await?;
        shell.succeed("topic create sales --partitions 1").await?;
        shell.write("sales.csv", "price;sold\r\n12,34;01.01.1970 01:01\r\n")?;
        let produce = "produce sales sales.csv --encode";
        shell
            .expect(produce, 1, "sold: \"01.01.1970 01:01\" has no time zone")
            .await?;
        shell
            .succeed(&format!("{produce} --utc-offset +01:00"))
            .await?;
        let readable = [json!({ "price": "12.34", "sold": "1970-01-01T00:01:00.000Z" })];
        shell
            .expect_values(
                "consume sales --decode --filter value.price=12.34",
                &readable,
            )
            .await?;
        let stored = [json!({ "price": "\u{4}\u{d2}", "sold": 60_000 })];
        shell
            .expect_values("consume sales --decode --avro-json", &stored)
            .await
    });
}
