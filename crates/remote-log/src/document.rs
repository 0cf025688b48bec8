//! The encoding of the bucket's JSON objects: a line with the format version and a checksum, then the JSON.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

const MAGIC: &str = "trimaran";
pub(crate) const FORMAT: u32 = 1;
/// The format of a manifest with pages. An earlier release must reject it, or it would sweep their segments.
pub(crate) const PAGED_FORMAT: u32 = 2;

/// Returns the CRC-32C of `bytes`.
pub(crate) fn checksum(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// Returns `value` as JSON. The bucket's types have no maps with other keys than strings, so that cannot fail.
pub(crate) fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).unwrap_or_default()
}

pub(crate) fn encode(value: &impl Serialize, format: u32) -> Bytes {
    let json = to_json(value);
    let header = format!("{MAGIC} {format} {:08x}\n", checksum(&json));
    [header.as_bytes(), &json].concat().into()
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let header = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let json = parts.next().unwrap_or_default();
    let [MAGIC, format, sum] = header.splitn(3, ' ').collect::<Vec<_>>()[..] else {
        return Err("it does not begin with Trimaran's header".to_owned());
    };
    if !matches!(format.parse(), Ok(FORMAT | PAGED_FORMAT)) {
        return Err(format!(
            "it has format {format:.8}, and this release reads only formats up to {PAGED_FORMAT}"
        ));
    }
    if u32::from_str_radix(sum, 16) != Ok(checksum(json)) {
        return Err("its checksum does not match".to_owned());
    }
    serde_json::from_slice(json).map_err(|error| error.to_string())
}
