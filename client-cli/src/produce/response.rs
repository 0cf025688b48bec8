//! Decodes the response to a produce request into one result per record.

use trimaran_api::client::{BufferedResponse, CallError};
use trimaran_api::rest::ProduceResponseV2;
use trimaran_types::{Offset, PartitionIndex};

use super::Outcome;
use super::outcome::{AttemptResult, classify_entry};

/// Returns the result of each record, in the order of the request.
pub(super) fn decode(response: &BufferedResponse) -> Result<Vec<AttemptResult>, CallError> {
    if let Some(results) = decode_acknowledged(&response.body) {
        return Ok(results);
    }
    let response: ProduceResponseV2 = response.json()?;
    Ok(response.offsets.iter().map(classify_entry).collect())
}

/// Decodes the exact text with which a broker acknowledges all records, and returns `None` for any
/// other. A general JSON parser spends more time on the response than on the records themselves.
fn decode_acknowledged(body: &[u8]) -> Option<Vec<AttemptResult>> {
    const ENTRY_BYTES_MIN: usize = 58;
    let mut results = Vec::with_capacity(body.len() / ENTRY_BYTES_MIN);
    let mut rest = body.strip_prefix(b"{\"offsets\":[")?;
    loop {
        let (partition, after) = number(rest.strip_prefix(b"{\"partition\":")?)?;
        let (offset, after) = number(after.strip_prefix(b",\"offset\":")?)?;
        results.push(AttemptResult::Final(Outcome::Acknowledged {
            partition: PartitionIndex(u32::try_from(partition).ok()?),
            offset: Offset(offset),
        }));
        match after.strip_prefix(b",\"error_code\":null,\"error\":null}")? {
            [b',', next @ ..] => rest = next,
            b"],\"key_schema_id\":null,\"value_schema_id\":null}" => return Some(results),
            _ => return None,
        }
    }
}

/// Splits the digits at the start of `text` from the rest.
fn number(text: &[u8]) -> Option<(i64, &[u8])> {
    let (mut value, mut rest) = (0_i64, text);
    while let [digit @ b'0'..=b'9', next @ ..] = rest {
        value = value
            .checked_mul(10)?
            .checked_add(i64::from(digit - b'0'))?;
        rest = next;
    }
    (rest.len() < text.len()).then_some((value, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode_text(body: &str) -> Result<Vec<AttemptResult>, CallError> {
        decode(&BufferedResponse {
            headers: reqwest::header::HeaderMap::new(),
            body: body.to_owned().into(),
            address: "h:1".to_owned(),
        })
    }

    const ACKNOWLEDGED: &str = concat!(
        r#"{"offsets":[{"partition":0,"offset":7,"error_code":null,"error":null},"#,
        r#"{"partition":11,"offset":9223372036854775807,"error_code":null,"error":null}],"#,
        r#""key_schema_id":null,"value_schema_id":null}"#
    );

    #[test]
    fn both_decoders_read_the_same_acknowledgements() {
        let expected = [(0, 7), (11, i64::MAX)].map(|(partition, offset)| {
            AttemptResult::Final(Outcome::Acknowledged {
                partition: PartitionIndex(partition),
                offset: Offset(offset),
            })
        });
        let exact = decode_acknowledged(ACKNOWLEDGED.as_bytes());
        assert_eq!(exact.unwrap(), expected);
        let spaced = ACKNOWLEDGED.replace(',', ", ");
        assert_eq!(decode_acknowledged(spaced.as_bytes()), None);
        assert_eq!(decode_text(&spaced).unwrap(), expected);
    }

    #[test]
    fn truncated_or_damaged_response_acknowledges_nothing() {
        for length in 0..ACKNOWLEDGED.len() {
            assert!(decode_text(&ACKNOWLEDGED[..length]).is_err());
        }
        for (valid, invalid) in [("807", "808"), (":11", ":4294967296"), (":7", ":")] {
            assert!(decode_text(&ACKNOWLEDGED.replace(valid, invalid)).is_err());
        }
    }
}
