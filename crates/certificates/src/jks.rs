//! Reads Java's JKS stores: a list of entries, followed by a SHA-1 hash that covers the password.

use openssl::sha::sha1;
use pkcs8::der::Decode as _;
use pkcs8::der::asn1::AnyRef;

use crate::CertificateError;
use crate::store::Entry;

const HASH_BYTES: usize = 20;
/// The format hashes this phrase between the password and the content.
const HASH_PHRASE: &[u8] = b"Mighty Aphrodite";
const KEY_ENTRY: u32 = 1;
const CERTIFICATE_ENTRY: u32 = 2;

/// Returns the entries, whose keys are still encrypted. As in Java, the hash is verified only if there
/// is a password.
pub(crate) fn read(content: &[u8], password: Option<&str>) -> Result<Vec<Entry>, CertificateError> {
    let invalid =
        || CertificateError::InvalidStore("the JKS file is truncated or damaged".to_owned());
    let (body, hash) = content
        .split_last_chunk::<HASH_BYTES>()
        .ok_or_else(invalid)?;
    let entries = Reader(body).entries().ok_or_else(invalid)?;
    if password.is_some_and(|it| sha1(&[&utf16(it), HASH_PHRASE, body].concat()) != *hash) {
        return Err(CertificateError::WrongStorePassword);
    }
    Ok(entries)
}

/// Returns the PKCS#8 form of an entry's key, or `None` if the password is wrong.
pub(crate) fn decrypt_key(encrypted: &[u8], password: &str) -> Option<Vec<u8>> {
    let password = utf16(password);
    // The sequence has the algorithm, and then a salt, the masked key and a hash of the plain key.
    let fields = Vec::<AnyRef<'_>>::from_der(encrypted).ok()?;
    let (salt, rest) = fields.get(1)?.value().split_first_chunk::<HASH_BYTES>()?;
    let (masked, hash) = rest.split_last_chunk::<HASH_BYTES>()?;
    let salted = |bytes: &[u8]| sha1(&[&password, bytes].concat());
    let mask = std::iter::successors(Some(salted(salt)), |block| Some(salted(block))).flatten();
    let key: Vec<u8> = masked
        .iter()
        .zip(mask)
        .map(|(byte, mask)| byte ^ mask)
        .collect();
    (salted(&key) == *hash).then_some(key)
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    fn number(&mut self) -> Option<u32> {
        self.array().map(u32::from_be_bytes)
    }

    fn skip_name(&mut self) -> Option<()> {
        let length = u16::from_be_bytes(self.array()?);
        self.0.split_off(..usize::from(length)).map(drop)
    }

    fn bytes(&mut self) -> Option<Vec<u8>> {
        let length = usize::try_from(self.number()?).ok()?;
        self.0.split_off(..length).map(<[u8]>::to_vec)
    }

    fn entries(mut self) -> Option<Vec<Entry>> {
        let _magic_and_version: [u8; 8] = self.array()?;
        (0..self.number()?).map(|_| self.entry()).collect()
    }

    fn entry(&mut self) -> Option<Entry> {
        let kind = self.number()?;
        self.skip_name()?;
        let _created_at: [u8; 8] = self.array()?;
        let (key, count) = match kind {
            KEY_ENTRY => (Some(self.bytes()?), self.number()?),
            CERTIFICATE_ENTRY => (None, 1),
            _ => return None,
        };
        let chain =
            (0..count).map(|_| self.skip_name().and_then(|()| self.bytes()).map(Into::into));
        Some(Entry {
            key,
            chain: chain.collect::<Option<_>>()?,
        })
    }
}
