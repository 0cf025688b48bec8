//! Makes sure that a certificate from another tool's CA is valid under that CA.

use openssl::error::ErrorStack;
use openssl::stack::Stack;
use openssl::x509::store::X509StoreBuilder;
use openssl::x509::verify::X509VerifyFlags;
use openssl::x509::{X509, X509StoreContext, X509VerifyResult};
use pkcs8::der::asn1::{AnyRef, BitStringRef};
use pkcs8::der::{Decode as _, Encode as _};
use rcgen::{KeyPair, SigningKey as _};

use crate::CertificateError;
use crate::authority::issue_error;

/// The position of the issuer in the signed part of a version 3 certificate (RFC 5280, section 4.1).
const ISSUER_FIELD: usize = 3;

/// Signs `certificate` again with the issuer's exact `name`. rcgen keeps only one value of each attribute, but
/// names such as `DC=org, DC=example` repeat one.
pub(crate) fn with_issuer_name(
    certificate: &[u8],
    name: &[u8],
    key: &KeyPair,
) -> Result<Vec<u8>, CertificateError> {
    let parts = Vec::<AnyRef<'_>>::from_der(certificate).map_err(issue_error)?;
    let [signed, algorithm, _] = parts[..] else {
        return Err(issue_error("the new certificate does not have three parts"));
    };
    let mut fields: Vec<AnyRef<'_>> = signed.decode_as().map_err(issue_error)?;
    fields[ISSUER_FIELD] = AnyRef::from_der(name).map_err(issue_error)?;
    let signed = fields.to_der().map_err(issue_error)?;
    let signature = key.sign(&signed).map_err(issue_error)?;
    let encode = || {
        let signature = BitStringRef::from_bytes(&signature)?.to_der()?;
        let parts = vec![
            AnyRef::from_der(&signed)?,
            algorithm,
            AnyRef::from_der(&signature)?,
        ];
        parts.to_der()
    };
    encode().map_err(issue_error)
}

/// Rejects a certificate that the CA's name constraints or key usage do not allow.
pub(crate) fn verify_issued(certificate: &[u8], authority: &[u8]) -> Result<(), CertificateError> {
    let verify = || -> Result<X509VerifyResult, ErrorStack> {
        let mut store = X509StoreBuilder::new()?;
        store.add_cert(X509::from_der(authority)?)?;
        store.set_flags(X509VerifyFlags::PARTIAL_CHAIN | X509VerifyFlags::NO_CHECK_TIME)?;
        let certificate = X509::from_der(certificate)?;
        let intermediates = Stack::new()?;
        X509StoreContext::new()?.init(&store.build(), &certificate, &intermediates, |context| {
            context.verify_cert()?;
            Ok(context.error())
        })
    };
    match verify().map_err(issue_error)? {
        X509VerifyResult::OK => Ok(()),
        cause => Err(issue_error(format!(
            "clients would reject it ({cause}); check the CA's name constraints and key usage"
        ))),
    }
}
