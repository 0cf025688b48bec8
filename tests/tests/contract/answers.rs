//! Checks that responses still contain the fields listed in `answers.txt`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, find_binary, scenario};

const ROWS: &str = include_str!("answers.txt");

/// The type of a field without a value.
const NULL: &str = "null";

/// A request or a command, and what came back.
#[derive(Debug)]
struct Row {
    /// The HTTP status, or the exit code of a command.
    status: i32,
    /// `GET /topics`, `POST /topics/t {…}`, or a command line.
    request: &'static str,
    /// `path:type|type`, the path as in a JSON pointer, with `*` for every item of a list.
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
    let mut broken = Vec::new();
    for row in rows()? {
        let request = row.request.replace("{cluster}", &cluster_id);
        let (status, response) = if request.starts_with("trimaran ") {
            run_command(&request, &server)?
        } else {
            send(cluster.http(), &request, &server).await?
        };
        if status != row.status {
            let expected = row.status;
            broken.push(format!(
                "{request} ends with {status}, not {expected}: {response}"
            ));
        } else if row.fields.is_empty() && !response.is_null() {
            let fields = fields(&response);
            broken.push(format!(
                "{request} has no fields yet; today's are\n{fields}"
            ));
        } else {
            let fields = row.fields.iter();
            let changes = fields.filter_map(|field| change(field, &response));
            broken.extend(changes.map(|change| format!("{change} in the response to {request}")));
        }
    }
    ensure!(broken.is_empty(), "{}", broken.join("\n"));
    Ok(())
}

/// A row begins at the margin; its fields follow, indented.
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

/// Runs a command line; what follows ` < ` is its input.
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
    let mut stdin = child.stdin.take().context("it has no input")?;
    // A command that reads nothing may have ended.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    let ended = child.wait_with_output()?;
    let text = if ended.status.success() {
        ended.stdout
    } else {
        ended.stderr
    };
    let text = String::from_utf8(text)?;
    let code = ended.status.code().context("it was killed")?;
    Ok((code, json(&text).with_context(|| text)?))
}

/// The first JSON value of a text, null where there is none.
fn json(text: &str) -> Result<Value> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter();
    Ok(values.next().transpose()?.unwrap_or(Value::Null))
}

/// Describes how `field` changed incompatibly, if it did.
fn change(field: &str, response: &Value) -> Option<String> {
    let (path, kinds) = field.rsplit_once(':').unwrap_or((field, NULL));
    let mut found = Vec::new();
    find(response, path, &mut found);
    if found.is_empty() {
        return Some(format!("field {path} is gone"));
    }
    // What had no value may have got one.
    let is_new = |now: &&&str| kinds != NULL && !kinds.split('|').any(|kind| kind == **now);
    let other = found.iter().find(is_new)?;
    Some(format!("field {path} was {kinds} and is {other}"))
}

/// The types that a path leads to.
fn find(value: &Value, path: &str, found: &mut Vec<&'static str>) {
    let (name, rest) = path.split_once('/').unwrap_or((path, ""));
    match (value, name) {
        (_, "") => found.push(kind(value)),
        (Value::Array(items), "*") => items.iter().for_each(|item| find(item, rest, found)),
        _ => {
            if let Some(inner) = value.get(name) {
                find(inner, rest, found);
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
    let below = |name: &str| match path.as_str() {
        "" => name.to_owned(),
        path => format!("{path}/{name}"),
    };
    match value {
        Value::Array(items) if !items.is_empty() => {
            for item in items {
                collect(item, below("*"), fields);
            }
        }
        Value::Object(inner) if !inner.is_empty() => {
            for (name, value) in inner {
                collect(value, below(name), fields);
            }
        }
        _ => {
            fields.entry(path).or_default().insert(kind(value));
        }
    }
}
