//! [`Bundle`]: the collected files and the reasons for the missing ones. It redacts all that it takes.

use std::collections::BTreeMap;
use std::io;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::Serialize;
use serde_json::Value;
use trimaran_api::support::NodeId;

use super::redaction::{redact_metadata, redact_text};
use crate::failure::Result;

/// The content of an archive.
pub(super) struct Bundle {
    created_at: SystemTime,
    versions: BTreeMap<String, Option<String>>,
    files: BTreeMap<String, String>,
    missing: BTreeMap<String, String>,
}

/// The content of `manifest.json`.
#[derive(Serialize)]
pub(super) struct Manifest<'a> {
    created_at: String,
    command_version: &'static str,
    /// The release of each known node, or `None` if the node did not report it.
    pub(super) versions: &'a BTreeMap<String, Option<String>>,
    /// What could not be collected, with the reason.
    pub(super) missing: &'a BTreeMap<String, String>,
    pub(super) files: Vec<&'a str>,
}

impl Bundle {
    pub(super) fn new(now: SystemTime) -> Self {
        Self {
            created_at: now.max(UNIX_EPOCH),
            versions: BTreeMap::new(),
            files: BTreeMap::new(),
            missing: BTreeMap::new(),
        }
    }

    /// Returns the name of the archive's directory. It has no colon, which `tar` takes for a host.
    pub(super) fn name(&self) -> String {
        let time = humantime::format_rfc3339_seconds(self.created_at).to_string();
        format!("trimaran-support-{}", time.replace([':', '-'], ""))
    }

    /// Adds a file, or the reason why it is missing.
    pub(super) fn add(&mut self, path: String, content: Result<Bytes>) {
        let text = match content {
            Ok(bytes) if path.ends_with(".json") => match serde_json::from_slice(&bytes) {
                Ok(mut value) => {
                    redact_metadata(&mut value);
                    format!("{value:#}\n")
                }
                Err(error) => return self.add_missing(path, &format!("invalid JSON: {error}")),
            },
            Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(failure) => return self.add_missing(path, failure.message()),
        };
        self.files.insert(path, redact_text(&text));
    }

    pub(super) fn add_missing(&mut self, item: String, reason: &str) {
        self.missing.insert(item, redact_text(reason));
    }

    /// Lists a node in the manifest, after its files have been added.
    pub(super) fn add_node(&mut self, node: NodeId) {
        let text = self.files.get(&format!("{node}/version.json"));
        let status = text.and_then(|text| serde_json::from_str::<Value>(text).ok());
        let version = status.and_then(|status| Some(status["version"].as_str()?.to_owned()));
        self.versions.insert(node.to_string(), version);
    }

    pub(super) fn manifest(&self) -> Manifest<'_> {
        Manifest {
            created_at: humantime::format_rfc3339_seconds(self.created_at).to_string(),
            command_version: env!("CARGO_PKG_VERSION"),
            versions: &self.versions,
            missing: &self.missing,
            files: self.files.keys().map(String::as_str).collect(),
        }
    }

    /// Returns the manifest and the files as a compressed tar archive.
    pub(super) fn to_archive(&self) -> io::Result<Vec<u8>> {
        let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
        let since_1970 = self.created_at.duration_since(UNIX_EPOCH);
        let modified = since_1970.unwrap_or_default().as_secs();
        let directory = self.name();
        let mut append = |path: &str, text: &str| {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            header.set_uid(0);
            header.set_gid(0);
            header.set_mtime(modified);
            archive.append_data(&mut header, format!("{directory}/{path}"), text.as_bytes())
        };
        let manifest = serde_json::to_string_pretty(&self.manifest())? + "\n";
        append("manifest.json", &manifest)?;
        for (path, text) in &self.files {
            append(path, text)?;
        }
        archive.into_inner()?.finish()
    }
}
