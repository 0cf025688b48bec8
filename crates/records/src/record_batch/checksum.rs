//! The checksum of a batch.

use super::header::{CRC_POSITION, CRC_REGION_START};

/// Whether the stored checksum matches the bytes of a whole batch, whatever its other header fields contain.
pub(crate) fn has_valid_checksum(batch: &[u8]) -> bool {
    let computed = checksum(batch.get(CRC_REGION_START..).unwrap_or_default());
    batch.get(CRC_POSITION..CRC_REGION_START) == Some(&computed.to_be_bytes())
}

/// Computes the CRC-32C (RFC 3720, appendix B.4) of `region`: the batch from its attributes to its
/// end.
pub(super) fn checksum(region: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(region)
}

#[cfg(test)]
mod tests {
    use super::checksum;

    #[test]
    fn checksum_matches_crc32c_crate_at_every_length_and_alignment() {
        let bytes: Vec<u8> = (0..2_000_u32).map(|n| (n * 131 % 251) as u8).collect();
        for start in 0..20 {
            for end in start..bytes.len() {
                let region = &bytes[start..end];
                assert_eq!(checksum(region), crc32c::crc32c(region), "{start}..{end}");
            }
        }
    }
}
