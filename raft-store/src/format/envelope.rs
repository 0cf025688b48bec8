//! The envelope around every stored value.
//!
//! ```text
//! version u8 | body | crc32c u32 of key, version and body
//! ```
//! The checksum covers the key, so a value stored under the wrong key is detected as corrupt.

use super::{FormatError, VERSION};

const CHECKSUM_LENGTH: usize = 4;

/// Wraps `body` in an envelope for storage under `key`.
pub(crate) fn seal(key: &[u8], body: &[u8]) -> Vec<u8> {
    let mut value = Vec::with_capacity(1 + body.len() + CHECKSUM_LENGTH);
    value.push(VERSION);
    value.extend_from_slice(body);
    let crc = checksum(key, &value);
    value.extend_from_slice(&crc.to_be_bytes());
    value
}

/// Verifies `value`, stored under `key`, and returns its body.
pub(crate) fn open<'a>(key: &[u8], value: &'a [u8]) -> Result<&'a [u8], FormatError> {
    let Some((sealed, crc)) = value.split_last_chunk::<CHECKSUM_LENGTH>() else {
        return Err(FormatError::Short {
            needed: CHECKSUM_LENGTH + 1,
            left: value.len(),
        });
    };
    let Some((version, body)) = sealed.split_first() else {
        return Err(FormatError::Short {
            needed: CHECKSUM_LENGTH + 1,
            left: value.len(),
        });
    };
    let stored_checksum = u32::from_be_bytes(*crc);
    let computed = checksum(key, sealed);
    if stored_checksum != computed {
        return Err(FormatError::Checksum {
            found: stored_checksum,
            computed,
        });
    }
    if *version != VERSION {
        return Err(FormatError::Version {
            found: *version,
            known: VERSION,
        });
    }
    Ok(body)
}

fn checksum(key: &[u8], sealed: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(key), sealed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_rejects_wrong_key_corruption_and_truncation() {
        let value = seal(b"key", b"body");
        assert_eq!(open(b"key", &value).unwrap(), b"body");
        assert!(matches!(
            open(b"other", &value),
            Err(FormatError::Checksum { .. })
        ));
        for position in 0..value.len() {
            let mut damaged = value.clone();
            damaged[position] ^= 1;
            assert!(
                open(b"key", &damaged).is_err(),
                "bit flip at byte {position}"
            );
            assert!(
                open(b"key", &value[..position]).is_err(),
                "truncation at byte {position}"
            );
        }
    }

    #[test]
    fn newer_version_is_reported() {
        let mut value = vec![9, 1, 2];
        let crc = checksum(b"k", &value);
        value.extend_from_slice(&crc.to_be_bytes());
        assert!(matches!(
            open(b"k", &value),
            Err(FormatError::Version { found: 9, known: 1 })
        ));
    }
}
