//! `trimaran certs list`: describes the certificates in a directory.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::Serialize;
use trimaran_certificates::format_utc;

use super::directory::{CertificateDirectory, read_certificate};
use crate::failure::Result;
use crate::output::{Printer, notice, table};

const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

/// The description of a certificate file.
#[derive(Debug, Serialize)]
pub(super) struct CertificateFile {
    pub(super) file: PathBuf,
    pub(super) subject: String,
    pub(super) nodes: Vec<String>,
    pub(super) hosts: Vec<String>,
    pub(super) expires: String,
    /// The number of whole days until the expiry; `None` after it.
    pub(super) days_left: Option<u64>,
}

impl CertificateFile {
    /// Describes the first certificate in the file.
    pub(super) fn read(path: &Path) -> Result<Self> {
        let info = read_certificate(path)?;
        let remaining = info.not_after.duration_since(SystemTime::now()).ok();
        Ok(Self {
            file: path.to_owned(),
            subject: info.subject,
            nodes: info.nodes.iter().map(ToString::to_string).collect(),
            hosts: info.hosts,
            expires: format_utc(info.not_after),
            days_left: remaining.map(|time| time.as_secs() / SECONDS_PER_DAY),
        })
    }

    fn row(&self) -> Vec<String> {
        let joined = |items: &[String]| match items {
            [] => "-".to_owned(),
            _ => items.join(","),
        };
        let name = self.file.file_name().unwrap_or_default();
        vec![
            name.to_string_lossy().into_owned(),
            self.subject.clone(),
            joined(&self.nodes),
            joined(&self.hosts),
            self.expires.clone(),
            self.days_left
                .map_or_else(|| "EXPIRED".to_owned(), |days| days.to_string()),
        ]
    }
}

/// Prints every certificate, and warns about files that have none.
pub(super) fn run(directory: &CertificateDirectory, printer: &mut Printer) -> Result {
    let mut certificates = Vec::new();
    for path in directory.certificate_paths()? {
        match CertificateFile::read(&path) {
            Ok(certificate) => certificates.push(certificate),
            Err(failure) => notice(&format!("warning: {}", failure.message())),
        }
    }
    printer.result(&serde_json::json!({ "certificates": certificates }), |_| {
        let header = ["FILE", "SUBJECT", "NODES", "HOSTS", "EXPIRES", "DAYS-LEFT"];
        table(
            &header,
            certificates.iter().map(CertificateFile::row).collect(),
        )
    })
}
