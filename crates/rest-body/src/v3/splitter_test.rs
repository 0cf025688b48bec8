//! Tests of splitting streams at arbitrary chunk boundaries.

use proptest::prelude::*;

use super::splitter::{SplitError, Splitter};

const TEXT_BYTES_MAX: usize = 200_000;

fn split(chunks: &[&[u8]]) -> (Vec<String>, Result<(), SplitError>) {
    let mut splitter = Splitter::new(TEXT_BYTES_MAX);
    let mut objects = Vec::new();
    for chunk in chunks {
        splitter.push(chunk);
        loop {
            match splitter.next_object() {
                Ok(Some(object)) => objects.push(String::from_utf8_lossy(&object).into_owned()),
                Ok(None) => break,
                Err(error) => return (objects, Err(error)),
            }
        }
    }
    let finished = splitter.finish();
    (objects, finished)
}

#[test]
fn single_byte_chunks_give_the_same_objects_as_one_chunk() {
    let stream = br#" {"a":"}\"{"}{"b":[1,{"c":"\\"}]}

        {} "#;
    let expected = [r#"{"a":"}\"{"}"#, r#"{"b":[1,{"c":"\\"}]}"#, "{}"];
    let whole = split(&[stream]);
    assert_eq!(whole.0, expected);
    assert_eq!(whole.1, Ok(()));
    let bytes: Vec<&[u8]> = stream.chunks(1).collect();
    assert_eq!(split(&bytes), whole);
}

#[test]
fn non_object_or_truncated_input_ends_the_stream() {
    for (stream, count, error) in [
        (&b"{} x {}"[..], 1, SplitError::NoObject { byte: b'x' }),
        (b"[{}]", 0, SplitError::NoObject { byte: b'[' }),
        (b"{}{\"a\":", 1, SplitError::Truncated),
        (b"{\"a\":\"}", 0, SplitError::Truncated),
    ] {
        let (objects, result) = split(&[stream]);
        assert_eq!((objects.len(), result), (count, Err(error)));
    }
    assert_eq!(split(&[b" \r\n "]), (Vec::new(), Ok(())));
}

#[test]
fn oversized_object_fails_before_it_is_complete() {
    let mut splitter = Splitter::new(TEXT_BYTES_MAX);
    splitter.push(b"{\"a\":\"");
    let chunk = vec![b'x'; 64 * 1024];
    let mut pushed = 0;
    loop {
        splitter.push(&chunk);
        pushed += chunk.len();
        match splitter.next_object() {
            Ok(None) => assert!(pushed <= TEXT_BYTES_MAX, "{pushed}"),
            Err(error) => {
                let bytes_max = TEXT_BYTES_MAX;
                assert_eq!(error, SplitError::TooLong { bytes_max });
                break;
            }
            Ok(Some(_)) => panic!("the object has no end"),
        }
    }
}

proptest! {
    #[test]
    fn result_is_independent_of_chunk_boundaries(
        values in proptest::collection::vec("[ -~]{0,12}", 0..8),
        cuts in proptest::collection::vec(1_usize..7, 1..60),
    ) {
        let objects: Vec<String> = values
            .iter()
            .map(|value| serde_json::json!({ "v": value, "n": [value] }).to_string())
            .collect();
        let stream = objects.join("\n");
        let mut chunks = Vec::new();
        let mut rest = stream.as_bytes();
        for cut in cuts.iter().cycle().take(stream.len()) {
            let (chunk, more) = rest.split_at((*cut).min(rest.len()));
            chunks.push(chunk);
            rest = more;
        }
        chunks.push(rest);
        prop_assert_eq!(split(&chunks), (objects, Ok(())));
    }

    #[test]
    fn splitter_never_panics_on_arbitrary_bytes(bytes in proptest::collection::vec(any::<u8>(), 0..100)) {
        let chunks: Vec<&[u8]> = bytes.chunks(3).collect();
        let _ = split(&chunks);
    }
}
