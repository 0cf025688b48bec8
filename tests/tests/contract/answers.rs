//! Checks that responses still contain the fields listed in `answers.txt`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, find_binary, scenario};

const ROWS: &str = include_str!("answers.txt");

/// The type name recorded for a null field.
const NULL: &str = "null";

/// A request or command and its expected response.
#[derive(Debug)]
struct Row {
    /// The HTTP status, or the exit code of a command.
    status: i32,
    /// `GET /topics`, `POST /topics/t {…}`, or a command line.
    request: &'static str,
    /// The expected fields as `path:type|type`. Paths use JSON pointer syntax, and `*` matches
    /// every item of a list.
    fields: Vec<&'static str>,
}

#[test]
fn responses_keep_their_fields() {
    scenario(&ClusterSpec::new(1, 1), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let rest = Rest::new(cluster.http().clone(), cluster.broker_addresses(), 1)?;
    let cluster_id = Admin::new(rest).cluster_id().await?;
    let server = cluster.broker_addresses().remove(0);
    let mut failures = Vec::new();
    for row in rows()? {
        let request = row.request.replace("{cluster}", &cluster_id);
        let (status, response) = if request.starts_with("trimaran ") {
            run_command(&request, &server)?
        } else {
            send(cluster.http(), &request, &server).await?
        };
        if status != row.status {
            let expected = row.status;
            failures.push(format!(
                "{request} returned {status}, expected {expected}: {response}"
            ));
        } else if row.fields.is_empty() && !response.is_null() {
            let fields = fields(&response);
            failures.push(format!(
                "{request} has no recorded fields; the current fields are\n{fields}"
            ));
        } else {
            let fields = row.fields.iter();
            let changes = fields.filter_map(|field| incompatible_change(field, &response));
            failures.extend(changes.map(|change| format!("{change} in the response to {request}")));
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// Parses `answers.txt`. Each unindented line starts a row, and the indented lines after it list
/// its fields.
fn rows() -> Result<Vec<Row>> {
    let mut rows: Vec<Row> = Vec::new();
    let lines = ROWS.lines().filter(|line| !line.starts_with('#'));
    for line in lines.filter(|line| !line.trim().is_empty()) {
        if line.starts_with(' ') {
            let row = rows.last_mut().context("fields before the first row")?;
            row.fields.extend(line.split_whitespace());
        } else {
            let (status, request) = line.split_once(' ').context("a row without a request")?;
            rows.push(Row {
                status: status.parse().with_context(|| line)?,
                request,
                fields: Vec::new(),
            });
        }
    }
    Ok(rows)
}

async fn send(http: &reqwest::Client, request: &str, server: &str) -> Result<(i32, Value)> {
    let mut parts = request.splitn(3, ' ');
    let method = parts.next().context("no method")?.parse()?;
    let path = parts.next().context("no path")?;
    let media_type = if path.starts_with("/v") {
        "application/json"
    } else {
        "application/vnd.kafka.json.v2+json"
    };
    let mut call = http
        .request(method, format!("http://{server}{path}"))
        .header("accept", media_type);
    if let Some(body) = parts.next() {
        call = call
            .header("content-type", media_type)
            .body(body.to_owned());
    }
    let response = call.send().await?;
    let status = response.status().as_u16();
    let text = response.text().await?;
    Ok((status.into(), json(&text).with_context(|| text)?))
}

/// Runs a command line. Any text after ` < ` is sent to its standard input.
fn run_command(line: &str, server: &str) -> Result<(i32, Value)> {
    let (line, input) = line.split_once(" < ").unwrap_or((line, ""));
    let mut words = line.split(' ');
    let program = find_binary(words.next().unwrap_or_default())?;
    let mut child = Command::new(program)
        .args(words)
        .env("TRIMARAN_SERVER", server)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let mut stdin = child.stdin.take().context("the command has no stdin")?;
    // Ignore write errors, because a command that reads no input may already have exited.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    let output = child.wait_with_output()?;
    let text = if output.status.success() {
        output.stdout
    } else {
        output.stderr
    };
    let text = String::from_utf8(text)?;
    let code = output
        .status
        .code()
        .context("the command was killed by a signal")?;
    Ok((code, json(&text).with_context(|| text)?))
}

/// Parses the first JSON value in `text`, or returns null if there is none.
fn json(text: &str) -> Result<Value> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter();
    Ok(values.next().transpose()?.unwrap_or(Value::Null))
}

/// Describes how `field` changed incompatibly, if it did.
fn incompatible_change(field: &str, response: &Value) -> Option<String> {
    let (path, kinds) = field.rsplit_once(':').unwrap_or((field, NULL));
    let mut types = Vec::new();
    collect_types(response, path, &mut types);
    if types.is_empty() {
        return Some(format!("field {path} is missing"));
    }
    // A field recorded as null may now have any type.
    let is_new = |actual: &&&str| kinds != NULL && !kinds.split('|').any(|kind| kind == **actual);
    let other = types.iter().find(is_new)?;
    Some(format!("field {path} changed from {kinds} to {other}"))
}

/// Appends the type of every value that matches `path` to `types`.
fn collect_types(value: &Value, path: &str, types: &mut Vec<&'static str>) {
    let (name, rest) = path.split_once('/').unwrap_or((path, ""));
    match (value, name) {
        (_, "") => types.push(kind(value)),
        (Value::Array(items), "*") => items
            .iter()
            .for_each(|item| collect_types(item, rest, types)),
        _ => {
            if let Some(inner) = value.get(name) {
                collect_types(inner, rest, types);
            }
        }
    }
}

fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => NULL,
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "text",
        Value::Array(_) => "list",
        Value::Object(_) => "object",
    }
}

/// Formats a response's fields as in `answers.txt`.
fn fields(response: &Value) -> String {
    let mut fields = BTreeMap::new();
    collect(response, String::new(), &mut fields);
    let mut text = String::from("   ");
    for (path, kinds) in fields {
        let kinds: Vec<&str> = kinds.into_iter().collect();
        text.push_str(&format!(" {path}:{}", kinds.join("|")));
    }
    text
}

fn collect(value: &Value, path: String, fields: &mut BTreeMap<String, BTreeSet<&'static str>>) {
    let child_path = |name: &str| match path.as_str() {
        "" => name.to_owned(),
        path => format!("{path}/{name}"),
    };
    match value {
        Value::Array(items) if !items.is_empty() => {
            for item in items {
                collect(item, child_path("*"), fields);
            }
        }
        Value::Object(inner) if !inner.is_empty() => {
            for (name, value) in inner {
                collect(value, child_path(name), fields);
            }
        }
        _ => {
            fields.entry(path).or_default().insert(kind(value));
        }
    }
}
