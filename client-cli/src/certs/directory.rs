//! [`CertificateDirectory`]: a CA and the certificates that it has issued, as PEM files.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use trimaran_certificates::{
    Authority, CertificateError, CertificateInfo, Issued, NodeName, format_utc, valid_for_days,
};

use crate::failure::{Failure, Result};
use crate::files::{self, Readers};

/// The default validity of a CA, in days.
pub(crate) const AUTHORITY_DAYS: u32 = 3650;
/// The default validity of a node's or a client's certificate, in days.
pub(crate) const CERTIFICATE_DAYS: u32 = 365;
/// The names under which clients reach a node on their own machine.
pub(crate) const LOOPBACK_HOSTS: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// The `ssl.principal.mapping.rules` that turn the subject `CN=alice` into `User:alice`.
pub(crate) const COMMON_NAME_RULES: &str = "RULE:^CN=([^,]+)$/$1/,DEFAULT";

/// A directory with `ca.pem`, `ca.key`, and `NAME.pem` with the key and the chain of each holder.
#[derive(Debug, Clone)]
pub(crate) struct CertificateDirectory {
    path: PathBuf,
    /// The CA that is used in place of `ca.pem` and `ca.key`.
    issuer: Option<IssuerFiles>,
}

/// The files of a CA outside the directory.
#[derive(Debug, Clone)]
pub(super) struct IssuerFiles {
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
}

impl CertificateDirectory {
    pub(crate) const fn new(path: PathBuf) -> Self {
        Self { path, issuer: None }
    }

    /// Uses the CA in `issuer`, if there is one, in place of the directory's own.
    pub(super) fn with_issuer(self, issuer: Option<IssuerFiles>) -> Self {
        Self { issuer, ..self }
    }

    /// Returns the path of the CA's certificate.
    pub(crate) fn authority_path(&self) -> PathBuf {
        match &self.issuer {
            Some(issuer) => issuer.certificate.clone(),
            None => self.path.join("ca.pem"),
        }
    }

    /// Returns the path of the CA's private key.
    pub(super) fn authority_key_path(&self) -> PathBuf {
        match &self.issuer {
            Some(issuer) => issuer.key.clone(),
            None => self.path.join("ca.key"),
        }
    }

    /// Returns the path of the file with the key and the certificate of `name`.
    pub(crate) fn keystore_path(&self, name: &str) -> PathBuf {
        self.path.join(format!("{name}.pem"))
    }

    /// Returns whether either file of the CA exists.
    pub(crate) fn has_authority(&self) -> bool {
        self.authority_path().exists() || self.authority_key_path().exists()
    }

    /// Creates the CA. It never replaces one, because all its certificates would become invalid.
    pub(crate) fn create_authority(&self, name: &str, days: u32) -> Result {
        if self.has_authority() {
            return Err(Failure::failed(format!(
                "{} already has a CA, and replacing it would invalidate all its certificates",
                self.path.display()
            ))
            .try_next("trimaran certs list, or another directory: --dir DIR"));
        }
        let authority = Authority::create(name, valid_for_days(days))
            .map_err(|error| Failure::failed(format!("cannot create the CA: {error}")))?;
        files::create(
            &self.authority_key_path(),
            &authority.key_pem(),
            Readers::Owner,
        )?;
        files::create(
            &self.authority_path(),
            authority.certificate_pem(),
            Readers::Everyone,
        )
    }

    /// Issues a certificate for `nodes` into the file of `name`, which it replaces atomically.
    pub(crate) fn issue_node(
        &self,
        name: &str,
        nodes: &[NodeName],
        hosts: &[String],
        days: u32,
    ) -> Result {
        let authority = self.load_authority()?;
        self.save(
            name,
            authority.issue_node(nodes, hosts, valid_for_days(days)),
        )
    }

    /// Issues a client certificate into the file of `name`, which it replaces atomically.
    pub(crate) fn issue_client(&self, name: &str, days: u32) -> Result {
        let authority = self.load_authority()?;
        self.save(name, authority.issue_client(name, valid_for_days(days)))
    }

    fn save(&self, name: &str, issued: Result<Issued, CertificateError>) -> Result {
        let issued = issued
            .map_err(|error| Failure::failed(format!("cannot issue the certificate: {error}")))?;
        files::replace(
            &self.keystore_path(name),
            &issued.keystore_pem(),
            Readers::Owner,
        )
    }

    fn load_authority(&self) -> Result<Authority> {
        let directory = self.path.display();
        if self.issuer.is_none() && !self.has_authority() {
            return Err(Failure::failed(format!("{directory} has no CA"))
                .try_next(format!("trimaran certs create-ca --dir {directory}")));
        }
        let (location, renewal) = match &self.issuer {
            Some(issuer) => (
                issuer.certificate.display(),
                "the same command with a valid CA",
            ),
            None => (directory, "trimaran certs create-ca --dir NEW_DIR"),
        };
        let not_after = read_certificate(&self.authority_path())?.not_after;
        if not_after <= SystemTime::now() {
            let expiry = format_utc(not_after);
            return Err(
                Failure::failed(format!("the CA in {location} expired at {expiry}"))
                    .try_next(renewal),
            );
        }
        let certificate = files::read_value(&self.authority_path())?;
        let key = files::read_value(&self.authority_key_path())
            .map_err(|failure| failure.try_next("the same command where the CA's key is kept"))?;
        Authority::load(&format!("{certificate}\n"), &format!("{key}\n"))
            .map_err(|error| Failure::failed(format!("cannot use the CA in {location}: {error}")))
    }

    /// Returns the paths of all `.pem` files, sorted, with the CA first.
    pub(super) fn certificate_paths(&self) -> Result<Vec<PathBuf>> {
        let entries = fs::read_dir(&self.path).map_err(|error| {
            Failure::failed(format!("cannot read {}: {error}", self.path.display()))
                .try_next("trimaran certs create-ca, or another directory: --dir DIR")
        })?;
        let paths = entries.flatten().map(|entry| entry.path());
        let mut paths: Vec<PathBuf> = paths
            .filter(|path| path.extension().is_some_and(|it| it == "pem"))
            .collect();
        paths.sort_by_key(|path| (*path != self.authority_path(), path.clone()));
        Ok(paths)
    }
}

/// Reads the first certificate in a PEM file.
pub(crate) fn read_certificate(path: &Path) -> Result<CertificateInfo> {
    let unusable = |cause: &str| Failure::failed(format!("cannot use {}: {cause}", path.display()));
    let chain = CertificateInfo::all_from_pem(&files::read_value(path)?);
    let chain = chain.map_err(|error| unusable(&error.to_string()))?;
    chain
        .into_iter()
        .next()
        .ok_or_else(|| unusable("it has no certificate"))
}
