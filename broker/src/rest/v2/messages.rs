//! `GET /topics/{topic}/partitions/{partition}/messages?offset=&count=`: the v1 API for reading a
//! partition. Later versions of the REST Proxy dropped it, but clients such as npm's `kafka-rest`
//! still use it.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::HeaderMap;
use trimaran_api::ApiError;
use trimaran_types::limits::{READ_BYTES_MAX, REQUEST_RECORDS_MAX};

use super::records::{PartitionReader, ReadLimits, append_json_array};
use crate::rest::HttpResult;
use crate::rest::app::{App, ClientService};
use crate::rest::path_params::PathParams;
use crate::rest::query::{QueryArgs, bad_request};

/// Number of bytes to read for each requested record.
const BYTES_PER_RECORD: usize = 1024;
/// Minimum number of bytes per read.
const BYTES_MIN: usize = 64 * 1024;

/// Returns up to `count` records (default 1) starting at `offset`, without waiting for more.
pub(in crate::rest) async fn messages(
    State(app): State<Arc<App>>,
    ClientService(service): ClientService,
    path: PathParams,
    query: QueryArgs,
    headers: HeaderMap,
) -> HttpResult {
    let count = parse_count(&query)?;
    let (mut reader, mut offset) =
        PartitionReader::open(&app, &service, &path, &query, &headers).await?;
    reader.is_v1 = true;
    let (mut json, mut remaining) = (b"[]".to_vec(), count);
    while remaining > 0 && json.len() < READ_BYTES_MAX {
        let bytes = remaining.saturating_mul(BYTES_PER_RECORD);
        let bytes = bytes.clamp(BYTES_MIN, READ_BYTES_MAX);
        let limits = ReadLimits {
            read_bytes_max: bytes,
            bytes_max: READ_BYTES_MAX,
            records_max: remaining,
            wait: Duration::ZERO,
        };
        let page = match reader.read_page(offset, &limits).await {
            Ok(page) => page,
            // Return the records read so far. The next request will get the error.
            Err(_) if remaining < count => break,
            Err(error) => return Err(error.into()),
        };
        append_json_array(&mut json, &page.json);
        remaining -= page.count;
        let next = match page.end {
            Some(end) if page.count == 0 => end,
            _ => page.next,
        };
        if next <= offset || next >= page.high_watermark {
            break;
        }
        offset = next;
    }
    Ok(reader.build_response(json, reader.format.content_type_v1())?)
}

fn parse_count(query: &QueryArgs) -> Result<usize, ApiError> {
    let count = query.number("count")?.unwrap_or(1);
    if count == 0 {
        return Err(bad_request(
            "invalid value '0' for 'count': expected a positive integer".to_owned(),
        ));
    }
    Ok(usize::try_from(count)
        .unwrap_or(usize::MAX)
        .min(REQUEST_RECORDS_MAX))
}
