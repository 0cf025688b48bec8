//! Tests of the bucket's format, its fencing and its reads, on a store in memory or in a directory.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use trimaran_records::{
    Attributes, BatchBuilder, BatchHeader, BatchProducer, RecordBatch, TimestampType,
};
use trimaran_types::replica::TimestampQuery;
use trimaran_types::{
    BrokerId, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicId,
    TopicIdPartition,
};

use crate::bucket::{manifest_key, partition_folder, segment_key};
use crate::segment::{Origin, SegmentBuilder, SegmentUpload, batches};
use crate::store::{Condition, Store, StoreClient};
use crate::{
    Bucket, ClusterIdentity, DatedId, EpochStart, Horizon, LocalLog, Manifest, ManifestKind,
    ManifestWriter, RemoteError, RemoteReader, Repair, Retention, Sweep,
};

const ID: TopicIdPartition = TopicIdPartition {
    topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(77)),
    partition: PartitionIndex(0),
};
const NOW: Timestamp = Timestamp(1_000_000);

fn bucket_of(store: &StoreClient, cluster: &str) -> Bucket {
    let cluster = ClusterIdentity(cluster.to_owned());
    Bucket::new(Arc::new(store.clone()), "s3://b/p", cluster)
}

/// Returns a batch with one record, whose timestamp is ten times its offset.
fn batch(offset: i64, epoch: i32) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    let timestamp = Timestamp(offset * 10);
    builder.push(timestamp, None, Some(&[7; 100]), &[]).unwrap();
    let batch = builder.build().unwrap();
    batch.stamped(Offset(offset), LeaderEpoch(epoch))
}

fn in_transaction(batch: &RecordBatch, producer: i64) -> RecordBatch {
    let header = BatchHeader {
        attributes: Attributes::plain(TimestampType::CreateTime).transactional(),
        producer: Some(BatchProducer {
            id: ProducerId(producer),
            epoch: ProducerEpoch(0),
            base_sequence: 0,
        }),
        ..*batch.header()
    };
    RecordBatch::assemble(&header, &batch.record_bytes()).unwrap()
}

/// Returns a segment with two batches in each chunk.
fn segment_of(all: &[RecordBatch], epoch: i32) -> SegmentUpload {
    let mut builder = SegmentBuilder::new(all[0].header().base_offset, Origin::Unknown);
    for pair in all.chunks(2) {
        builder.push(pair.iter().flat_map(|it| it.bytes().to_vec()).collect());
    }
    builder.finish(Vec::new(), LeaderEpoch(epoch), NOW)
}

fn segment(offsets: std::ops::Range<i64>, epoch: i32) -> SegmentUpload {
    let all: Vec<_> = offsets.map(|offset| batch(offset, epoch)).collect();
    segment_of(&all, epoch)
}

async fn claim(bucket: &Bucket, epoch: i32) -> Result<ManifestWriter, RemoteError> {
    let stored = bucket.manifest(ID).await?;
    let empty = || Manifest::empty(bucket.cluster().clone(), ManifestKind::Tiered, Offset::ZERO);
    let manifest = stored.as_ref().map_or_else(empty, |it| it.value.clone());
    ManifestWriter::claim(bucket, (ID, LeaderEpoch(epoch)), stored.as_ref(), manifest).await
}

async fn append(
    bucket: &Bucket,
    writer: &mut ManifestWriter,
    mut upload: SegmentUpload,
) -> Result<(), RemoteError> {
    bucket.upload(ID, &mut upload).await?;
    let mut next = Manifest::clone(writer.manifest());
    next.append(&upload);
    writer.paginate(&mut next).await?;
    writer.commit(next).await
}

/// Returns a bucket with three segments of ten offsets each, and their writer.
async fn filled(store: &StoreClient) -> (Bucket, ManifestWriter) {
    let bucket = bucket_of(store, "a");
    let mut writer = claim(&bucket, 1).await.unwrap();
    for base in [0, 10, 20] {
        let upload = segment(base..base + 10, 1);
        append(&bucket, &mut writer, upload).await.unwrap();
    }
    (bucket, writer)
}

async fn read(
    reader: &RemoteReader,
    manifest: &Manifest,
    from: i64,
) -> Result<Vec<i64>, RemoteError> {
    let offsets = Offset(from)..manifest.end;
    let records = reader.read(ID, manifest, offsets, 1 << 20).await?;
    Ok(batches(&records.bytes)
        .map(|(it, _)| it.base_offset.0)
        .collect())
}

#[tokio::test]
async fn every_offset_is_read_through_a_cache_that_holds_two_parts() {
    let (bucket, writer) = filled(&StoreClient::in_memory()).await;
    let reader = RemoteReader::new(bucket, 128 << 10);
    let mut seen = Vec::new();
    while seen.len() < 30 {
        let from = i64::try_from(seen.len()).unwrap();
        seen.extend(read(&reader, writer.manifest(), from).await.unwrap());
        assert!(reader.cached_bytes() <= 128 << 10);
    }
    assert_eq!(seen, (0..30).collect::<Vec<_>>());
    assert_eq!(read(&reader, writer.manifest(), 13).await.unwrap(), [13]);
}

#[tokio::test(start_paused = true)]
async fn only_a_sequential_reader_is_prefetched_for() {
    let (bucket, writer) = filled(&StoreClient::in_memory()).await;
    let (reader, manifest) = (RemoteReader::new(bucket, 64 << 20), writer.manifest());
    let settle = || tokio::time::sleep(std::time::Duration::from_secs(1));
    read(&reader, manifest, 0).await.unwrap();
    settle().await;
    assert!(reader.downloaded_bytes() < manifest.segments[0].bytes);
    let sample = reader.read(ID, manifest, Offset(2)..Offset(30), 16 * 1024);
    sample.await.unwrap();
    settle().await;
    assert!(reader.downloaded_bytes() < manifest.segments[0].bytes);
    for from in [2, 4] {
        read(&reader, manifest, from).await.unwrap();
        settle().await;
    }
    let cached = read(&reader, manifest, 28).now_or_never();
    assert_eq!(cached, Some(Ok(vec![28, 29])));
}

#[tokio::test(start_paused = true)]
async fn prefetching_continues_in_the_next_segment_without_waiting_for_its_index() {
    let bucket = bucket_of(&StoreClient::in_memory(), "a");
    let mut writer = claim(&bucket, 1).await.unwrap();
    // Each segment has more chunks than are prefetched.
    for base in [0, 80] {
        let upload = segment(base..base + 80, 1);
        append(&bucket, &mut writer, upload).await.unwrap();
    }
    let (reader, manifest) = (RemoteReader::new(bucket, 64 << 20), writer.manifest());
    let settle = || tokio::time::sleep(std::time::Duration::from_secs(1));
    for from in [0, 2] {
        read(&reader, manifest, from).await.unwrap();
    }
    settle().await;
    // No download completes between these reads.
    for from in (4..40).step_by(2) {
        let cached = read(&reader, manifest, from).now_or_never();
        assert_eq!(cached, Some(Ok(vec![from, from + 1])));
    }
    settle().await;
    let cached = read(&reader, manifest, 80).now_or_never();
    assert_eq!(cached, Some(Ok(vec![80, 81])));
}

#[tokio::test]
async fn searches_find_records_by_time() {
    let (bucket, writer) = filled(&StoreClient::in_memory()).await;
    let reader = RemoteReader::new(bucket, 1 << 20);
    let mut manifest = Manifest::clone(writer.manifest());
    manifest.advance_start(Offset(3));
    for (query, end, expected) in [
        (TimestampQuery::AtLeast(Timestamp(0)), 30, Some(3)),
        (TimestampQuery::AtLeast(Timestamp(141)), 30, Some(15)),
        (TimestampQuery::AtLeast(Timestamp(141)), 15, None),
        (TimestampQuery::Max, 30, Some(29)),
        (TimestampQuery::Max, 15, Some(14)),
    ] {
        let found = reader.search(ID, &manifest, Offset(end), query).await;
        assert_eq!(found.unwrap().map(|it| it.1.0), expected, "{query:?}");
    }
}

#[tokio::test]
async fn any_damage_is_an_error_that_names_the_object() {
    let store = StoreClient::in_memory();
    let (bucket, writer) = filled(&store).await;
    let (manifest, segment) = (writer.manifest(), writer.manifest().segments[1]);
    let key = segment_key(ID, &segment);
    let intact = store.get(&key).await.unwrap().0;
    let flipped = |position: usize| {
        let mut bytes = intact.to_vec();
        bytes[position] ^= 1;
        Some(Bytes::from(bytes))
    };
    // The first byte is part of an offset, which no batch's own checksum covers.
    for content in [
        flipped(0),
        flipped(intact.len() - 9),
        Some(intact.slice(..50)),
        None,
    ] {
        match content {
            Some(bytes) => drop(store.put(&key, vec![bytes], Condition::Always).await),
            None => store.delete(vec![key.clone()]).await.unwrap(),
        }
        let reader = RemoteReader::new(bucket.clone(), 1 << 20);
        let error = read(&reader, manifest, 10).await.unwrap_err();
        assert!(
            error.is_damage() && error.to_string().contains(&key),
            "{error}"
        );
        assert_eq!(reader.damage(ID, manifest), [error]);
        assert!(bucket.verify(ID, &segment).await.unwrap_err().is_damage());
    }
    let mut with_gap = Manifest::clone(manifest);
    with_gap.segments.remove(1);
    let reader = RemoteReader::new(bucket.clone(), 1 << 20);
    let error = read(&reader, &with_gap, 12).await.unwrap_err();
    assert!(error.to_string().contains("offsets 12 to 20"), "{error}");
    let mut text = store.get(&manifest_key(ID)).await.unwrap().0.to_vec();
    *text.last_mut().unwrap() = b' ';
    let key = manifest_key(ID);
    store
        .put(&key, vec![text.into()], Condition::Always)
        .await
        .unwrap();
    assert!(bucket.manifest(ID).await.unwrap_err().is_damage());
}

#[tokio::test]
async fn deposed_leader_can_neither_overwrite_nor_delete() {
    let directory = tempfile::tempdir().unwrap();
    let url = format!("file://{}/new", directory.path().display());
    let on_disk = StoreClient::open(&url.parse().unwrap()).unwrap();
    for store in [StoreClient::in_memory(), on_disk] {
        let (bucket, mut old) = filled(&store).await;
        bucket.check_conditions(BrokerId(1)).await.unwrap();
        let mut new = claim(&bucket, 2).await.unwrap();
        append(&bucket, &mut new, segment(30..40, 2)).await.unwrap();
        let error = append(&bucket, &mut old, segment(30..35, 1)).await;
        assert!(matches!(error, Err(RemoteError::Conflict { .. })));
        assert!(matches!(
            claim(&bucket, 1).await,
            Err(RemoteError::Fenced { .. })
        ));
        old.sweep(&[], Offset(30), None).await.unwrap_err();
        for segment in &new.manifest().segments {
            bucket.verify(ID, segment).await.unwrap();
        }
        let mut next = Manifest::clone(new.manifest());
        next.advance_start(Offset(25));
        new.commit(next).await.unwrap();
        new.sweep(&[], Offset(40), None).await.unwrap();
        assert_eq!(store.list(&partition_folder(ID)).await.unwrap().len(), 3);
        old.save_snapshot(old.manifest(), NOW).await.unwrap_err();
    }
}

#[tokio::test]
async fn adoption_fences_the_old_cluster_and_aborts_its_open_transactions() {
    let store = StoreClient::in_memory();
    let (old_bucket, mut old) = filled(&store).await;
    old_bucket.check_owner().await.unwrap();
    let open = [
        in_transaction(&batch(30, 1), 5),
        in_transaction(&batch(31, 1), 5),
    ];
    append(&old_bucket, &mut old, segment_of(&open, 1))
        .await
        .unwrap();
    let bucket = bucket_of(&store, "b");
    assert!(matches!(
        bucket.check_owner().await,
        Err(RemoteError::Foreign { .. })
    ));
    assert!(matches!(
        claim(&bucket, 9).await,
        Err(RemoteError::Foreign { .. })
    ));
    let stored = bucket.manifest(ID).await.unwrap().unwrap();
    let restore = DatedId::new(NOW);
    let manifest = &bucket
        .adopt(ID, stored.value.clone(), restore)
        .await
        .unwrap();
    assert_eq!(
        &bucket.adopt(ID, stored.value, restore).await.unwrap(),
        manifest
    );
    assert_eq!(
        (manifest.end, &manifest.open_transactions[..]),
        (Offset(33), &[][..])
    );
    let reader = RemoteReader::new(bucket, 1 << 20);
    let records = reader
        .read(ID, manifest, Offset(31)..Offset(33), 1)
        .await
        .unwrap();
    let aborted: Vec<_> = records
        .aborted
        .iter()
        .map(|it| (it.first.0, it.last.0))
        .collect();
    assert_eq!(aborted, [(30, 32)]);
    assert!(matches!(
        claim(&old_bucket, 9).await,
        Err(RemoteError::Foreign { .. })
    ));
    assert!(old_bucket.reclaim(ID, None, NOW).await.unwrap());
    let reclaimed = claim(&old_bucket, 1).await.unwrap();
    assert_eq!(reclaimed.manifest().segments, old.manifest().segments);
}

fn manifest_of(uploads: &[SegmentUpload]) -> Manifest {
    let cluster = ClusterIdentity("a".to_owned());
    let mut manifest = Manifest::empty(cluster, ManifestKind::Tiered, Offset::ZERO);
    uploads.iter().for_each(|upload| manifest.append(upload));
    manifest
}

#[test]
fn retention_covers_both_tiers() {
    let manifest = manifest_of(&[segment(0..10, 1), segment(10..20, 1)]);
    let size = manifest.segments[0].bytes;
    for (age_ms, bytes, local_bytes, start) in [
        (None, None, u64::from(u32::MAX), 0),
        (Some(u64::MAX), Some(u64::MAX), 0, 0),
        (None, Some(size + 1), 0, 0),
        (None, Some(size + 1), 1, 10),
        (Some(999_909), None, 0, 10),
        (Some(999_910), None, 0, 0),
        (Some(0), None, 0, 20),
    ] {
        let retained = manifest.retained_start(Retention { age_ms, bytes }, local_bytes, NOW);
        assert_eq!(retained, Offset(start), "{age_ms:?}, {bytes:?}");
    }
}

#[test]
fn manifest_agrees_with_a_log_up_to_its_first_other_epoch() {
    let manifest = manifest_of(&[segment(0..10, 1), segment(10..20, 3)]);
    for (offsets, epochs, agreed) in [
        (5..30, &[(1, 0), (3, 10), (4, 20)][..], 20),
        (20..20, &[], 20),
        (5..15, &[(1, 0), (3, 10)], 15),
        (5..30, &[(1, 0), (3, 10), (4, 17)], 17),
        (5..30, &[(1, 0), (4, 12)], 10),
        (12..30, &[(2, 12)], 12),
    ] {
        let epochs = epochs.iter().map(|(epoch, start)| EpochStart {
            epoch: LeaderEpoch(*epoch),
            start: Offset(*start),
        });
        let local = LocalLog {
            offsets: Offset(offsets.start)..Offset(offsets.end),
            epochs: epochs.collect(),
        };
        assert_eq!(manifest.agreed_end(&local), Offset(agreed), "{local:?}");
    }
}

#[test]
fn unclean_election_explains_a_loss_only_until_the_manifest_is_claimed() {
    let cluster = ClusterIdentity::new("OxG8cuWzb9Pq9FZJ-PGbJg".parse().unwrap(), Timestamp(0));
    let mut manifest = Manifest::empty(cluster, ManifestKind::Tiered, Offset(0));
    manifest.epochs = vec![EpochStart {
        epoch: LeaderEpoch(1),
        start: Offset(0),
    }];
    for (claimed, leader, expected) in [(2, 5, true), (3, 3, true), (3, 5, false)] {
        manifest.leader_epoch = LeaderEpoch(claimed);
        assert_eq!(
            manifest.is_affected_by(LeaderEpoch(3), LeaderEpoch(leader)),
            expected
        );
    }
}

#[tokio::test]
async fn sweep_deletes_nothing_unless_every_record_has_another_copy() {
    // The objects are the manifest's only segment, a longer version of it, and its successor.
    for (existing, local_start, expected, remaining) in [
        (&[0, 2][..], 10, "Intact", 1),
        (&[0, 2], 20, "StaleManifest", 2),
        (&[1], 15, "StaleManifest", 1),
        (&[1], 5, "Incomplete", 1),
        (&[0], 20, "Incomplete", 1),
    ] {
        let bucket = bucket_of(&StoreClient::in_memory(), "a");
        let mut uploads = [segment(0..10, 0), segment(0..15, 0), segment(10..20, 0)];
        let mut writer = claim(&bucket, 0).await.unwrap();
        writer.commit(manifest_of(&uploads[..1])).await.unwrap();
        for index in existing {
            bucket.upload(ID, &mut uploads[*index]).await.unwrap();
        }
        let result = writer.sweep(&[], Offset(local_start), None).await.unwrap();
        assert!(format!("{result:?}").starts_with(expected), "{result:?}");
        assert_eq!(count_objects(&bucket, ".segment").await, remaining);
    }
}

async fn count_objects(bucket: &Bucket, suffix: &str) -> usize {
    let names = bucket.object_names(ID).await.unwrap();
    names.iter().filter(|name| name.ends_with(suffix)).count()
}

/// Returns a bucket whose segments have two offsets each, and their writer.
async fn with_segments(count: i64) -> (Bucket, ManifestWriter) {
    let bucket = bucket_of(&StoreClient::in_memory(), "a");
    let mut writer = claim(&bucket, 1).await.unwrap();
    for index in 0..count {
        append(&bucket, &mut writer, segment(2 * index..2 * index + 2, 1))
            .await
            .unwrap();
    }
    (bucket, writer)
}

async fn advance_start(writer: &mut ManifestWriter, start: i64) {
    let mut next = Manifest::clone(writer.manifest());
    next.advance_start(Offset(start));
    writer.paginate(&mut next).await.unwrap();
    writer.commit(next).await.unwrap();
}

#[tokio::test]
async fn objects_stay_until_the_horizon_has_passed_their_last_snapshot() {
    let (bucket, mut writer) = with_segments(100).await;
    let first = writer
        .save_snapshot(writer.manifest(), Timestamp(1))
        .await
        .unwrap();
    advance_start(&mut writer, 100).await;
    writer
        .save_snapshot(writer.manifest(), Timestamp(5))
        .await
        .unwrap();
    advance_start(&mut writer, 200).await;
    let horizon = |at, snapshot| {
        Some(Horizon {
            at: Timestamp(at),
            snapshot,
        })
    };
    for (horizon, segments) in [
        (None, 100),
        (horizon(3, Some(first.id)), 100),
        (horizon(5, None), 50),
        (horizon(6, None), 0),
    ] {
        let result = writer.sweep(&[], Offset(200), horizon).await.unwrap();
        assert_eq!(
            result,
            Sweep::Intact {
                has_snapshots: segments > 0
            }
        );
        assert_eq!(count_objects(&bucket, ".segment").await, segments);
    }
    assert_eq!(count_objects(&bucket, "").await, 1);
}

#[tokio::test(start_paused = true)]
async fn two_levels_of_pages_are_read_searched_trimmed_and_truncated() {
    let (bucket, mut writer) = with_segments(1_100).await;
    assert!(writer.manifest().segments.len() < 20);
    let reader = RemoteReader::new(bucket, 64 << 20);
    for offset in [1, 3, 65, 67, 1_001, 2_049, 2_051, 2_199] {
        assert_eq!(
            read(&reader, writer.manifest(), offset).await.unwrap(),
            [offset]
        );
        for (query, end) in [
            (TimestampQuery::AtLeast(Timestamp(offset * 10 - 1)), 2_200),
            (TimestampQuery::Max, offset + 1),
        ] {
            let found = reader
                .search(ID, writer.manifest(), Offset(end), query)
                .await
                .unwrap();
            assert_eq!(found.unwrap().1, Offset(offset));
        }
    }
    advance_start(&mut writer, 501).await;
    let mut manifest = Manifest::clone(writer.manifest());
    assert_eq!(
        (manifest.segments[0].base, manifest.segments[0].page),
        (Offset(500), None)
    );
    assert_eq!(manifest.bytes(), 850 * manifest.segments[0].bytes);
    manifest.truncate(Offset(1_001));
    manifest.append(&segment(1_001..1_003, 2));
    assert_eq!(read(&reader, &manifest, 1_000).await.unwrap(), [1_000]);
}

#[tokio::test]
async fn repair_rebuilds_a_lost_manifest_and_a_lost_page_from_the_segments() {
    let (bucket, mut writer) = with_segments(40).await;
    writer.save_snapshot(writer.manifest(), NOW).await.unwrap();
    for offsets in [78..81, 81..85, 81..90] {
        append(&bucket, &mut writer, segment(offsets, 1))
            .await
            .unwrap();
    }
    let entries = writer.manifest().segments.clone();
    let expected = bucket
        .expand(ID, entries.clone(), Offset::ZERO)
        .await
        .unwrap()
        .leaves;
    bucket
        .delete(vec![manifest_key(ID), segment_key(ID, &entries[1])])
        .await
        .unwrap();

    let mut repair = Repair::begin(&bucket, ID, LeaderEpoch(2), ManifestKind::Tiered, NOW)
        .await
        .unwrap();
    repair.extend(Offset(90), Offset::ZERO).await.unwrap();
    for (page, _) in repair.find_damage(&[]).await.unwrap() {
        let substitutes = repair.find_substitutes(&page).await.unwrap();
        repair.replace(&page, substitutes);
    }
    assert_eq!(repair.finish().await.unwrap().segments, expected);
}

#[tokio::test]
async fn repair_uses_restored_segments_and_leaves_a_gap_for_unusable_ones() {
    for (restored_end, gap) in [(1, None), (0, Some(Offset(0)..Offset(1)))] {
        let bucket = bucket_of(&StoreClient::in_memory(), "a");
        for (offset, cluster) in [(0, "earlier"), (1, "a")] {
            let mut builder = SegmentBuilder::new(
                Offset(offset),
                Origin::Log(ClusterIdentity(cluster.to_owned())),
            );
            builder.push(batch(offset, 0).into_bytes());
            bucket
                .upload(ID, &mut builder.finish(Vec::new(), LeaderEpoch(0), NOW))
                .await
                .unwrap();
        }
        let mut repair = Repair::begin(&bucket, ID, LeaderEpoch(2), ManifestKind::Tiered, NOW)
            .await
            .unwrap();
        repair
            .extend(Offset(2), Offset(restored_end))
            .await
            .unwrap();
        assert_eq!(repair.manifest.start, Offset::ZERO);
        assert_eq!(repair.manifest.gap(Offset(2)), gap);
    }
}
