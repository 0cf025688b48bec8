//! Keystores that have exactly one defect each.

use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};
use trimaran_certificates::{
    Authority, Issued, read_certificates, read_private_key, valid_for_days,
};
use trimaran_tests::cluster::NodeName;

const SEQUENCE: u8 = 0x30;
const BIT_STRING: u8 = 0x03;
/// The tags of the two fields that X.509 v1 lacks.
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;

/// Returns an expired, a foreign and an X.509 v1 keystore in PEM, each with the cause that a node must
/// name. They are for `node`, or else for a client.
pub(super) fn invalid_keystores(
    authority: &Authority,
    node: Option<NodeName>,
) -> Result<[(String, &'static str); 3]> {
    let issue = |authority: &Authority, validity| -> Result<Issued> {
        Ok(match node {
            Some(node) => authority.issue_node(&[node.to_string().parse()?], &[], validity)?,
            None => authority.issue_client("alice", validity)?,
        })
    };
    let minutes_ago = |minutes: u64| SystemTime::now() - Duration::from_secs(60 * minutes);
    let expired = issue(authority, minutes_ago(20)..minutes_ago(10))?;
    let other_authority = Authority::create("another authority", valid_for_days(365))?;
    let foreign = issue(&other_authority, valid_for_days(90))?;
    let version_1 = to_version_1(issue(authority, valid_for_days(90))?, authority)?;
    Ok([
        (expired.keystore_pem(), "expired at"),
        (
            foreign.keystore_pem(),
            "was not issued by a CA in the truststore",
        ),
        (version_1.keystore_pem(), "is X.509 v1"),
    ])
}

/// Removes the version and the extensions, and signs the rest again. Recent releases of OpenSSL cannot
/// issue such a certificate.
fn to_version_1(mut issued: Issued, authority: &Authority) -> Result<Issued> {
    let chain = read_certificates(issued.certificate_pem.as_bytes())?;
    let parts = children(&chain[0]);
    let mut fields = children(parts[0]);
    fields.retain(|field| ![VERSION, EXTENSIONS].contains(&field[0]));
    let signed_part = element(SEQUENCE, &fields);

    let (key, random) = (
        read_private_key(authority.key_pem().as_bytes(), None)?,
        SystemRandom::new(),
    );
    let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, key.secret_der(), &random);
    let signature = key.map_err(anyhow::Error::msg)?.sign(&random, &signed_part);
    let signature = element(
        BIT_STRING,
        &[&[0], signature.ok().context("cannot sign")?.as_ref()],
    );
    let encoded = STANDARD.encode(element(SEQUENCE, &[&signed_part, parts[1], &signature]));
    issued.certificate_pem =
        format!("-----BEGIN CERTIFICATE-----\n{encoded}\n-----END CERTIFICATE-----\n");
    Ok(issued)
}

/// Returns the sizes of the header and of the content of the DER element at the start of `der`.
fn sizes(der: &[u8]) -> (usize, usize) {
    match der[1] {
        0x81 => (3, der[2].into()),
        0x82 => (4, u16::from_be_bytes([der[2], der[3]]).into()),
        length => (2, length.into()),
    }
}

/// Returns the elements of a DER sequence, with their headers.
fn children(sequence: &[u8]) -> Vec<&[u8]> {
    let (mut rest, mut children) = (&sequence[sizes(sequence).0..], Vec::new());
    while !rest.is_empty() {
        let (header, content) = sizes(rest);
        let (child, after) = rest.split_at(header + content);
        children.push(child);
        rest = after;
    }
    children
}

/// Encodes a DER element of less than 64 KiB.
fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let [.., high, low] = content.len().to_be_bytes();
    let header = match content.len() {
        ..0x80 => vec![tag, low],
        0x80..0x100 => vec![tag, 0x81, low],
        _ => vec![tag, 0x82, high, low],
    };
    [header, content].concat()
}
