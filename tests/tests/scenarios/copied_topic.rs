//! Checks that feeding the output of `trimaran consume` to `trimaran produce` copies a topic byte
//! for byte. Also imports a UTF-16 table, as saved by spreadsheets, and input that is large enough
//! for concurrent requests.

use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, find_binary, scenario};

#[test]
fn a_topic_is_copied_record_by_record() {
    scenario(&ClusterSpec::new(1, 1), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    for topic in ["from", "to", "table"] {
        admin.create_topic(topic, 1, 1, &[]).await?;
    }
    let server = cluster.broker_addresses().swap_remove(0);

    // The values are text, a JSON string, JSON null, a tombstone, an empty value, multiple lines,
    // surrounding whitespace and invalid UTF-8.
    let values = [
        json!("YQ=="),
        json!("ImEi"),
        json!("bnVsbA=="),
        Value::Null,
        json!(""),
        json!("ewp9"),
        json!("IDEg"),
        json!("/w=="),
    ];
    let headers = json!([{ "key": "h", "value": "/w==" }, { "key": "h", "value": null }]);
    let mut records: Vec<Value> = Vec::new();
    for (time, value) in values.into_iter().enumerate() {
        records.push(json!({ "key": value, "value": "MQ==", "timestamp": 1000 + time }));
        records.push(json!({ "key": "aw==", "value": value, "timestamp": 5, "headers": headers }));
    }
    let sent = rest
        .post("/topics/from", &json!({ "records": records }))
        .await?;
    ensure!(sent.is_success(), "{sent}");

    let copied = trimaran(&server, &["consume", "from", "--format", "json"], b"")?;
    trimaran(&server, &["produce", "to"], &copied)?;
    let (from, to) = (
        read_records(&rest, "from").await?,
        read_records(&rest, "to").await?,
    );
    ensure!(from.len() == records.len(), "{} are stored", from.len());
    for (before, after) in from.iter().zip(&to) {
        ensure!(before == after, "{before} became {after}");
    }
    ensure!(from.len() == to.len(), "{} are copied", to.len());

    explicit_formats_are_lossless(&rest, &admin, &server, &from).await?;
    records_stay_together(&rest, &admin, &server).await?;

    let table = "\u{feff}id\tname\r\n007\tMüller\r\n\r\n8\t\"a\tb\"";
    let utf16: Vec<u8> = table.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let arguments = ["produce", "table", "--format", "csv", "--key-field", "id"];
    trimaran(&server, &arguments, &utf16)?;
    trimaran(
        &server,
        &["produce", "table", "--tombstone", "--key", "\"8\""],
        b"",
    )?;
    let rows = trimaran(&server, &["consume", "table", "--format", "json"], b"")?;
    let rows = String::from_utf8(rows)?;
    let rows: Vec<Value> = rows
        .lines()
        .map(serde_json::from_str)
        .collect::<Result<_, _>>()?;
    let rows: Vec<_> = rows
        .iter()
        .map(|row| (&row["key"], &row["value"]))
        .collect();
    let expected = [
        (&json!("007"), &json!({ "id": "007", "name": "Müller" })),
        (&json!("8"), &json!({ "id": "8", "name": "a\tb" })),
        (&json!("8"), &Value::Null),
    ];
    ensure!(rows == expected, "{rows:?}");
    Ok(())
}

/// Checks that `--key-format` and `--value-format` set the output types, and that every format
/// preserves all bytes.
async fn explicit_formats_are_lossless(
    rest: &Rest,
    admin: &Admin,
    server: &str,
    original: &[Value],
) -> Result<()> {
    for (format, first_value) in [
        ("text", json!("1")),
        ("json", json!(1)),
        ("binary", json!({ "base64": "MQ==" })),
    ] {
        admin.create_topic(format, 1, 1, &[]).await?;
        let consume =
            format!("consume from --format json --key-format {format} --value-format {format}");
        let lines = trimaran(server, &consume.split(' ').collect::<Vec<_>>(), b"")?;
        let first = lines
            .split(|byte| *byte == b'\n')
            .next()
            .unwrap_or_default();
        let first: Value = serde_json::from_slice(first)?;
        ensure!(first["value"] == first_value, "{format}: {first}");
        trimaran(server, &["produce", format], &lines)?;
        let copy = read_records(rest, format).await?;
        ensure!(copy == original, "{format}: the copy is {copy:?}");
    }
    let base64 = trimaran(
        server,
        &["consume", "from", "-n1", "--value-format", "binary"],
        b"",
    )?;
    ensure!(base64 == b"MQ==\n", "{base64:?}");
    Ok(())
}

/// Checks that keyless records keep their source partition, or move together if the target topic
/// lacks it.
async fn records_stay_together(rest: &Rest, admin: &Admin, server: &str) -> Result<()> {
    admin.create_topic("wide", 3, 1, &[]).await?;
    admin.create_topic("narrow", 2, 1, &[]).await?;
    let digits = ["MA==", "MQ==", "Mg==", "Mw==", "NA==", "NQ=="];
    let records: Vec<Value> = digits
        .iter()
        .enumerate()
        .map(|(index, digit)| json!({ "partition": index / 2, "value": digit }))
        .collect();
    let sent = rest
        .post("/topics/wide", &json!({ "records": records }))
        .await?;
    ensure!(sent.is_success(), "{sent}");
    let copied = trimaran(server, &["consume", "wide", "--format", "json"], b"")?;
    trimaran(server, &["produce", "narrow"], &copied)?;
    for (partition, expected) in [("0", "0\n1\n4\n5\n"), ("1", "2\n3\n")] {
        let arguments = ["consume", "narrow", "--partition", partition];
        let actual = String::from_utf8(trimaran(server, &arguments, b"")?)?;
        ensure!(actual == expected, "partition {partition} has {actual:?}");
    }
    Ok(())
}

#[test]
fn large_input_is_stored_once_and_in_order_within_each_partition() {
    scenario(&ClusterSpec::new(1, 1), load_large_input);
}

async fn load_large_input(cluster: &mut Cluster) -> Result<()> {
    const RECORDS: u64 = 150_000;
    let (_, admin) = cluster.clients()?;
    let server = cluster.broker_addresses().swap_remove(0);
    let mut input = Vec::new();
    for number in 0..RECORDS {
        writeln!(input, "{{\"k\":{},\"n\":{number}}}", number % 997)?;
    }
    for (topic, options) in [("keyless", &[][..]), ("keyed", &["--key-field", "k"][..])] {
        admin.create_topic(topic, 5, 1, &[]).await?;
        trimaran(
            &server,
            &[&["produce", topic][..], options].concat(),
            &input,
        )?;
        let mut stored = Vec::new();
        for partition in ["0", "1", "2", "3", "4"] {
            let values = trimaran(&server, &["consume", topic, "--partition", partition], b"")?;
            let mut numbers = Vec::new();
            for line in String::from_utf8(values)?.lines() {
                let value: Value = serde_json::from_str(line)?;
                numbers.push(value["n"].as_u64().context("a record has no number")?);
            }
            ensure!(numbers.is_sorted(), "{topic}-{partition} is out of order");
            stored.extend(numbers);
        }
        stored.sort_unstable();
        let is_complete = stored.into_iter().eq(0..RECORDS);
        ensure!(is_complete, "{topic} has missing or duplicate records");
    }
    Ok(())
}

/// Runs the CLI with `input` on stdin and returns its stdout.
fn trimaran(server: &str, arguments: &[&str], input: &[u8]) -> Result<Vec<u8>> {
    let mut command = Command::new(find_binary("trimaran")?)
        .args(["--server", server])
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut stdin = command.stdin.take().context("the command has no input")?;
    stdin.write_all(input)?;
    drop(stdin);
    let output = command.wait_with_output()?;
    ensure!(output.status.success(), "{arguments:?}: {}", output.status);
    Ok(output.stdout)
}

/// Reads the records of partition 0, with the topic name cleared so that topics can be compared.
async fn read_records(rest: &Rest, topic: &str) -> Result<Vec<Value>> {
    let path = format!("/topics/{topic}/partitions/0/records?offset=0&timeout=2000");
    let mut records: Vec<Value> = rest.get(&path).await?.success()?;
    for record in &mut records {
        record["topic"] = Value::Null;
    }
    Ok(records)
}
