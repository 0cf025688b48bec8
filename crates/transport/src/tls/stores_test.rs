//! Tests of loading and reloading keystores and truststores.

use std::fs;
use std::path::Path;

use rustls::version::TLS13;
use tokio::io::AsyncReadExt as _;

use super::fixture::{LONG, Pki, Server, V1_KEYSTORE, days};
use super::settings::{Hidden, Source};
use crate::{ClientAuth, NodeName, Tls, TlsError, TlsSettings};

const OWN: NodeName = NodeName::broker(1);

/// Writes the stores into `directory`, and returns settings that name the files.
fn write_stores(directory: &Path, keystore: &[u8], truststore: &str) -> TlsSettings {
    let paths = [directory.join("node.pem"), directory.join("ca.pem")];
    fs::write(&paths[0], keystore).unwrap();
    fs::write(&paths[1], truststore).unwrap();
    let [keystore, truststore] = paths.map(Source::File);
    TlsSettings {
        keystore,
        truststore: Some(truststore),
        ..TlsSettings::from_pem("", None)
    }
}

#[test]
fn keystore_errors_name_the_file_and_the_cause() {
    let (pki, directory) = (Pki::new(), tempfile::tempdir().unwrap());
    let ca = pki.0.certificate_pem();
    let issued = pki.0.issue_node(&[OWN], &[], days(-1, 1)).unwrap();
    let node = |name, validity| pki.node_keystore(name, validity).into_bytes();
    let pkcs12 = include_bytes!("../../../certificates/tests/data/keystore.p12");
    let cases: [(Vec<u8>, &str); 11] = [
        (vec![0xfe, 0xed, 0xfe, 0xed, 0], "the JKS file is truncated"),
        (pkcs12.to_vec(), "password is missing or wrong"),
        (issued.certificate_pem.clone().into(), "no private key"),
        (issued.key_pem.clone().into(), "no certificate"),
        (
            (pki.0.key_pem() + &issued.certificate_pem).into(),
            "does not match the first certificate (CN=broker-1)",
        ),
        ((pki.0.key_pem() + ca).into(), "is a CA certificate"),
        (V1_KEYSTORE.into(), "(CN=old) is X.509 v1"),
        (node("broker-1", days(-2, -1)), "expired at"),
        (node("broker-1", days(1, 2)), "not valid before"),
        (
            node("broker-2", days(-1, 1)),
            "this node is broker-1, but the certificate belongs to broker-2",
        ),
        (
            Pki::new().node_keystore("broker-1", days(-1, 1)).into(),
            "not issued by a CA in the truststore",
        ),
    ];
    for (keystore, expected) in cases {
        let settings = write_stores(directory.path(), &keystore, ca);
        let error = Tls::load_for_node(&settings, OWN).unwrap_err().to_string();
        assert!(error.contains(expected), "{expected}: {error}");
        assert!(error.contains("node.pem"), "{error}");
    }
    let settings = write_stores(directory.path(), issued.keystore_pem().as_bytes(), "");
    let error = Tls::load(&settings).unwrap_err().to_string();
    assert!(error.contains("ca.pem: there is no certificate"), "{error}");
}

#[test]
fn truststore_is_required_only_to_verify_certificates() {
    let mut settings = Pki::new().settings("broker-1");
    settings.truststore = None;
    Tls::load(&settings).unwrap();
    let for_node = Tls::load_for_node(&settings, OWN).unwrap_err();
    assert_eq!(for_node, TlsError::TruststoreMissing("other nodes"));
    settings.client_auth = ClientAuth::Requested;
    let for_clients = Tls::load(&settings).unwrap_err();
    assert_eq!(for_clients, TlsError::TruststoreMissing("clients"));
}

#[test]
fn every_key_format_is_usable() {
    macro_rules! data {
        ($($file:literal),*) => {
            concat!($(include_str!(concat!("../../../certificates/tests/data/", $file))),*)
        };
    }
    for keystore in [
        data!("pkcs1.key", "pkcs1.pem"),
        data!("sec1.pem", "sec1.key"),
        data!("encrypted.key", "sec1.pem"),
    ] {
        let mut settings = TlsSettings::from_pem(keystore, None);
        settings.key_password = Some(Hidden("changeit".to_owned()));
        let debug = format!("{:?}", Tls::load(&settings).unwrap());
        assert!(!debug.contains("changeit") && !debug.contains("PRIVATE"));
    }
}

#[tokio::test]
async fn reload_replaces_both_stores_and_survives_a_bad_file() {
    let (old, new, directory) = (Pki::new(), Pki::new(), tempfile::tempdir().unwrap());
    let install = |pki: &Pki| {
        let keystore = pki.node_keystore("broker-1", days(-1, 1));
        write_stores(
            directory.path(),
            keystore.as_bytes(),
            pki.0.certificate_pem(),
        )
    };
    let tls = Tls::load_for_node(&install(&old), OWN).unwrap();
    let mut server = Server::http(Some(tls.clone())).await;

    fs::write(directory.path().join("node.pem"), "-----BEGIN CERT").unwrap();
    tls.reload();
    assert!(tls.status().reload_error.unwrap().contains("incomplete"));
    old.connect(server.address, None, &TLS13).await.unwrap();

    install(&new);
    tls.reload();
    assert_eq!(tls.status().reload_error, None);
    let old_client = old.client_keystore(days(-1, 1));
    let stream = new.connect(server.address, Some(&old_client), &TLS13).await;
    stream.unwrap().read_u8().await.unwrap_err();
    server.assert_rejected("not issued by a CA").await;
}

#[tokio::test(start_paused = true)]
async fn changed_file_is_noticed_without_a_signal() {
    let (pki, directory) = (Pki::new(), tempfile::tempdir().unwrap());
    let install = |name| {
        let keystore = pki.node_keystore(name, days(-1, 1));
        write_stores(
            directory.path(),
            keystore.as_bytes(),
            pki.0.certificate_pem(),
        )
    };
    let tls = Tls::load(&install("broker-1")).unwrap();
    tokio::spawn(tls.clone().reload_on_change());
    install("broker-2");
    let reloaded = async {
        while tls.status().certificate.subject != "CN=broker-2" {
            tokio::time::sleep(LONG / 100).await;
        }
    };
    tokio::time::timeout(LONG, reloaded).await.unwrap();
}

#[test]
fn key_may_have_its_own_file_and_the_status_covers_the_chain() {
    let (pki, directory) = (Pki::new(), tempfile::tempdir().unwrap());
    let pem = pki.node_keystore("broker-1", days(-1, 1));
    let (key, certificate) = pem.split_at(pem.find("-----BEGIN CERT").unwrap());
    let path = directory.path().join("tls.key");
    std::fs::write(&path, key).unwrap();
    let mut settings =
        TlsSettings::from_pem(&[certificate, pki.0.certificate_pem()].concat(), None);
    settings.key_file = Some(Source::File(path));
    assert_eq!(
        Tls::load(&settings).unwrap().status().authorities[0].subject,
        "CN=test CA"
    );
}
