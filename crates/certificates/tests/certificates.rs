//! Reads certificates and keys that OpenSSL 3.0 wrote, and issues new ones.
//!
//! The keys in `data` protect nothing. The password of the encrypted ones is `changeit`.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustls::RootCertStore;
use rustls::pki_types::UnixTime;
use rustls::server::WebPkiClientVerifier;
use trimaran_certificates::{
    Authority, CertificateError, CertificateInfo, Keystore, NodeName, NodeRole, crypto_provider,
    read_certificates, read_private_key, read_truststore, valid_for_days,
};

const CERTIFICATE: &str = include_str!("data/sec1.pem");
const KEY: &str = include_str!("data/sec1.key");
/// Its subject has two `DC` attributes, and it permits only hosts in example.org.
const CONSTRAINED_AUTHORITY: &str = include_str!("data/authority-constrained.pem");
const RSA_AUTHORITY: &str = include_str!("data/authority-pkcs1.pem");
const P256_AUTHORITY: &str = include_str!("data/authority-sec1-p256.pem");
const P384_AUTHORITY: &str = include_str!("data/authority-sec1-p384.pem");

#[test]
fn subject_is_formatted_as_java_does() {
    // The output of `X500Principal.getName()` for this certificate.
    let expected = r"1.2.840.113549.1.9.1=#160d6a406578616d706c652e6f7267,CN=Jörg,OU=a+UID=7,O=Example\, Inc.,C=DE,DC=org";
    let certificates = CertificateInfo::all_from_pem(CERTIFICATE).unwrap();
    assert_eq!(certificates[0].subject, expected);
}

#[test]
fn line_structure_and_text_between_sections_are_ignored() {
    let plain = format!("{KEY}{CERTIFICATE}");
    let read = |pem: &str| {
        let key = read_private_key(pem.as_bytes(), None).unwrap();
        (key, read_certificates(pem.as_bytes()).unwrap())
    };
    for variant in [
        format!("\u{feff}{}", plain.replace('\n', "\r\n")),
        plain.replace('\n', " "),
        plain.replace('\n', ""),
        plain.replace('\n', "\\n"),
        plain.replace("-----BEGIN", "Bag Attributes\n  localKeyID: 01\n-----BEGIN"),
    ] {
        assert_eq!(read(&variant), read(&plain), "{variant}");
    }
}

#[test]
fn unusable_keys_are_told_apart() {
    let encrypted = include_str!("data/encrypted.key");
    let legacy = KEY.replace("KEY-----\nM", "KEY-----\nProc-Type: 4,ENCRYPTED\n\nM");
    read_private_key(encrypted.as_bytes(), Some("changeit")).unwrap();
    for (pem, password, expected) in [
        (encrypted, None, CertificateError::PasswordMissing),
        (encrypted, Some("other"), CertificateError::WrongPassword),
        (
            include_str!("data/encrypted-3des.key"),
            Some("changeit"),
            CertificateError::UnsupportedEncryption,
        ),
        (&legacy, None, CertificateError::UnsupportedEncryption),
        (&KEY.repeat(2), None, CertificateError::SeveralKeys),
        (&KEY[..KEY.len() - 10], None, CertificateError::InvalidPem),
    ] {
        assert_eq!(read_private_key(pem.as_bytes(), password), Err(expected));
    }
    let der = &read_certificates(CERTIFICATE.as_bytes()).unwrap()[0];
    assert_eq!(read_certificates(der), Err(CertificateError::Der));
}

#[test]
fn loaded_authority_issues_the_requested_names() {
    let created = Authority::create("test CA", valid_for_days(1)).unwrap();
    let both = format!("{}{}", created.key_pem(), created.certificate_pem());
    let authority = Authority::load(&both, &both).unwrap();
    assert_eq!(authority.certificate_pem(), created.certificate_pem());
    let nodes = vec![NodeName::broker(1), NodeName::controller(2)];
    let hosts = ["*.example.org", "10.0.0.1", "::1"].map(String::from);
    let at = |seconds| -> SystemTime { UNIX_EPOCH + Duration::from_secs(seconds) };
    let issued = authority.issue_node(&nodes, &hosts, at(1_000)..at(3_000_000_000));
    let expected = CertificateInfo {
        subject: "CN=broker-1".to_owned(),
        nodes,
        hosts: hosts.to_vec(),
        not_before: at(1_000),
        not_after: at(3_000_000_000),
    };
    let described = CertificateInfo::all_from_pem(&issued.unwrap().keystore_pem());
    assert_eq!(described, Ok(vec![expected]));
}

#[test]
fn authority_of_another_tool_issues_certificates_that_verify() {
    for pem in [
        RSA_AUTHORITY,
        P256_AUTHORITY,
        P384_AUTHORITY,
        CONSTRAINED_AUTHORITY,
    ] {
        let authority = Authority::load(pem, pem).unwrap();
        let hosts = ["broker.example.org".to_owned()];
        let issued = authority.issue_node(&[NodeName::broker(0)], &hosts, valid_for_days(1));
        let chain = read_certificates(issued.unwrap().certificate_pem.as_bytes()).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(read_certificates(pem.as_bytes()).unwrap());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), crypto_provider());
        let verifier = verifier.build().unwrap();
        verifier
            .verify_client_cert(&chain[0], &[], UnixTime::now())
            .unwrap();
    }
}

#[test]
fn authority_rejects_a_host_outside_its_name_constraints() {
    let authority = Authority::load(CONSTRAINED_AUTHORITY, CONSTRAINED_AUTHORITY).unwrap();
    let hosts = ["broker.example.net".to_owned()];
    let error = authority
        .issue_node(&[NodeName::broker(0)], &hosts, valid_for_days(1))
        .unwrap_err();
    assert!(error.to_string().contains("permitted subtree"), "{error}");
}

#[test]
fn authority_rejects_a_foreign_or_encrypted_key() {
    for key in [RSA_AUTHORITY, P384_AUTHORITY, KEY] {
        let error = Authority::load(P256_AUTHORITY, key).unwrap_err();
        assert!(matches!(error, CertificateError::KeyMismatch { .. }));
    }
    let error = Authority::load(P256_AUTHORITY, include_str!("data/encrypted.key")).unwrap_err();
    assert!(error.to_string().contains("-nocrypt"), "{error}");
}

#[test]
fn client_named_like_a_node_is_not_a_node() {
    let authority = Authority::create("test CA", valid_for_days(1)).unwrap();
    let issued = authority.issue_client("broker-1", valid_for_days(1));
    let described = CertificateInfo::all_from_pem(&issued.unwrap().certificate_pem).unwrap();
    assert_eq!(described[0].subject, "CN=broker-1");
    assert!(!described[0].has_role(NodeRole::Broker));
}

#[test]
fn authority_rejects_invalid_input() {
    let [first, second] =
        ["a", "b"].map(|name| Authority::create(name, valid_for_days(1)).unwrap());
    let mismatch = Authority::load(first.certificate_pem(), &second.key_pem());
    assert!(matches!(
        mismatch,
        Err(CertificateError::KeyMismatch { .. })
    ));
    let leaf = Authority::load(CERTIFICATE, KEY);
    assert!(matches!(leaf, Err(CertificateError::NotAuthority { .. })));
    let with_port = first.issue_node(&[], &["host:9092".to_owned()], valid_for_days(1));
    assert!(matches!(with_port, Err(CertificateError::InvalidHost(_))));
    let endless = first.issue_client("alice", valid_for_days(u32::MAX));
    assert!(matches!(endless, Err(CertificateError::Issue(_))));
}

#[test]
fn generated_keys_use_p256() {
    /// The object identifier 1.2.840.10045.3.1.7 in DER.
    const P256: [u8; 10] = [0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];
    let authority = Authority::create("CA", valid_for_days(1)).unwrap();
    let issued = authority.issue_client("alice", valid_for_days(1)).unwrap();
    for pem in [authority.key_pem(), issued.key_pem] {
        let key = read_private_key(pem.as_bytes(), None).unwrap();
        assert!(key.secret_der().windows(P256.len()).any(|it| it == P256));
    }
}

/// Java 17's `keytool` wrote these stores, one of them with the algorithms of Java 8.
#[test]
fn stores_of_keytool_are_read() {
    let (jks, pkcs12): (&[u8], &[u8]) = (
        include_bytes!("data/keytool.jks"),
        include_bytes!("data/keytool-java8.p12"),
    );
    let (password, wrong) = (Some("store-secret"), CertificateError::WrongStorePassword);
    for (content, key_password) in [(jks, Some("key-secret")), (pkcs12, None)] {
        let store = Keystore::read(content, password, key_password).unwrap();
        assert_eq!(
            CertificateInfo::from_der(&store.chain[0]).unwrap().subject,
            "CN=keytool"
        );
        crypto_provider()
            .key_provider
            .load_private_key(store.key)
            .unwrap();
        assert_eq!(read_truststore(content, password).unwrap(), store.chain);
        assert_eq!(
            Keystore::read(content, Some("other"), key_password).unwrap_err(),
            wrong
        );
        assert!(
            (0..content.len()).all(|length| read_truststore(&content[..length], None).is_err())
        );
    }
    assert_eq!(
        Keystore::read(jks, password, None).unwrap_err(),
        CertificateError::WrongPassword
    );
    let trusted = read_truststore(include_bytes!("data/v1.pem"), None).unwrap();
    assert_eq!(
        read_truststore(include_bytes!("data/trust.jks"), None).unwrap(),
        trusted
    );
    assert_eq!(
        read_truststore(include_bytes!("data/trust.p12"), password).unwrap(),
        trusted
    );
}

#[test]
fn keystore_decrypts_a_3des_key_without_line_breaks() {
    let pem = [
        include_str!("data/encrypted-3des.key"),
        include_str!("data/sec1.pem"),
    ]
    .concat()
    .replace('\n', " ");
    Keystore::read(pem.as_bytes(), None, Some("changeit")).unwrap();
    assert_eq!(
        Keystore::read(pem.as_bytes(), None, Some("other")).unwrap_err(),
        CertificateError::WrongPassword
    );
}
