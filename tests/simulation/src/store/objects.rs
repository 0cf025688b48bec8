//! [`Objects`]: the contents of the store. It checks the manifests at every change (P-TIER).

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use trimaran_records::split;
use trimaran_remote_log::store::{Condition, StoreError, Version};
use trimaran_remote_log::{Manifest, ManifestKind, RemoteSegment};
use trimaran_types::TopicIdPartition;

use super::checkpoints::RetainedObjects;
use super::deleted_keys::DeletedKeys;
use crate::runtime::{self, random, violation};

const LISTED_OBJECTS: &str = "P-TIER listed-objects";
const RETAINED_OBJECTS: &str = "P-TIER retained-objects";
const FENCED_WRITES: &str = "P-TIER fenced-writes";

/// Receives a partition's folder and its manifest, just before a write replaces that.
type Observer = Box<dyn Fn(&str, Option<&Manifest>)>;

struct Object {
    bytes: Bytes,
    version: Version,
    is_corrupted: bool,
}

#[derive(Default)]
pub(crate) struct Objects {
    objects: BTreeMap<String, Object>,
    /// The decoded manifests, by their partitions' folders.
    manifests: BTreeMap<String, Manifest>,
    /// The keys of the segments that those manifests list.
    listed: BTreeSet<String>,
    retained: RetainedObjects,
    /// By the folders of the copied partitions.
    deleted_keys: BTreeMap<String, DeletedKeys>,
    /// Increases with every write and deletion.
    pub(crate) revision: u64,
    pub(crate) observer: Option<Observer>,
    /// How often each kind of event has happened.
    pub(crate) coverage: BTreeMap<&'static str, u64>,
}

pub(super) fn is_segment(key: &str) -> bool {
    key.ends_with(".segment")
}

/// Decodes the JSON after an object's header.
fn decode<T: DeserializeOwned>(document: &[u8]) -> Result<T, String> {
    let json = document.splitn(2, |byte| *byte == b'\n').last();
    serde_json::from_slice(json.unwrap_or_default()).map_err(|error| error.to_string())
}

impl Objects {
    /// The coverage counter of the reads of listed segments, which leaves out the uploaders' read-backs.
    pub(crate) const REMOTE_READS: &str = "remote reads";

    /// Returns the folder of a partition's objects.
    pub(crate) fn folder(id: TopicIdPartition) -> String {
        format!("topics/{}/{}", id.topic_id, id.partition)
    }

    pub(crate) fn manifest(&self, id: TopicIdPartition) -> Option<&Manifest> {
        self.manifests.get(&Self::folder(id))
    }

    /// Returns the key and the bytes of every segment, and whether a manifest lists it.
    pub(crate) fn segments(&self) -> impl Iterator<Item = (&str, &Bytes, bool)> {
        let segments = self.objects.iter().filter(|(key, _)| is_segment(key));
        segments.map(|(key, it)| (key.as_str(), &it.bytes, self.listed.contains(key)))
    }

    pub(crate) fn count(&mut self, event: &'static str, count: u64) {
        *self.coverage.entry(event).or_default() += count;
    }

    pub(super) fn get(&self, key: &str) -> Result<(Bytes, Version), StoreError> {
        let object = self.objects.get(key).ok_or(StoreError::NotFound)?;
        Ok((object.bytes.clone(), object.version.clone()))
    }

    pub(super) fn load<T: DeserializeOwned>(&self, key: &str) -> Result<T, String> {
        decode(
            &self
                .objects
                .get(key)
                .ok_or_else(|| format!("{key} does not exist"))?
                .bytes,
        )
    }

    /// Returns the segments and pages of a manifest, with their keys.
    pub(super) fn entries(
        &self,
        folder: &str,
        manifest: &Manifest,
    ) -> Vec<(String, RemoteSegment)> {
        let mut remaining = manifest.segments.clone();
        let mut entries = Vec::new();
        while let Some(entry) = remaining.pop() {
            let key = format!("{folder}/{}", entry.name());
            if entry.page.is_some() {
                let children: Vec<RemoteSegment> = self.load(&key).unwrap_or_default();
                remaining.extend(
                    children
                        .into_iter()
                        .filter(|child| child.end > manifest.start && child.base < entry.end),
                );
            }
            entries.push((key, entry));
        }
        entries
    }

    pub(super) fn get_range(&mut self, key: &str, range: Range<u64>) -> Result<Bytes, StoreError> {
        let (bytes, _) = self.get(key)?;
        if self.listed.contains(key) {
            self.count(Self::REMOTE_READS, 1);
        }
        let [start, end] = [range.start, range.end].map(|it| bytes.len().min(it as usize));
        Ok(bytes.slice(start..end))
    }

    pub(super) fn list(&self, folder: &str) -> Vec<String> {
        let prefix = format!("{folder}/");
        let keys = self.objects.range(prefix.clone()..).map(|(key, _)| key);
        let keys = keys.take_while(|key| key.starts_with(&prefix));
        keys.cloned().collect()
    }

    pub(super) fn put(
        &mut self,
        key: String,
        mut bytes: Bytes,
        condition: &Condition,
        is_corrupted: bool,
    ) -> Result<Version, StoreError> {
        let current = self.objects.get(&key).map(|it| &it.version);
        let is_allowed = match condition {
            Condition::Always => true,
            Condition::Absent => current.is_none(),
            Condition::Matches(version) => current == Some(version),
        };
        tracing::debug!(target: "store", key, is_allowed, is_corrupted, "put");
        let folder = key.strip_suffix("/manifest");
        if !is_allowed {
            self.count("rejected manifest writes", u64::from(folder.is_some()));
            return Err(StoreError::Conflict);
        }
        if is_corrupted {
            self.count("corrupted uploads", 1);
            bytes = corrupt(&bytes);
        }
        if let Some(folder) = folder {
            self.replace_manifest(folder, &bytes);
        }
        if key.starts_with("backups/") {
            let mut retained = std::mem::take(&mut self.retained);
            let added = decode(&bytes).and_then(|backup| retained.follow(&key, &backup, self));
            self.retained = retained;
            match added {
                Ok(count) => self.count("checkpoints", count),
                Err(detail) => violation(RETAINED_OBJECTS, detail),
            }
        }
        let version = version_of(&bytes);
        runtime::trace((&key, &version.tag));
        let object = Object {
            bytes,
            version: version.clone(),
            is_corrupted,
        };
        self.objects.insert(key, object);
        self.revision += 1;
        Ok(version)
    }

    pub(super) fn delete(&mut self, keys: &[String]) {
        tracing::debug!(target: "store", ?keys, "delete");
        runtime::trace(keys);
        self.revision += 1;
        // The deletion of a topic removes each manifest together with its segments.
        for folder in keys.iter().filter_map(|it| it.strip_suffix("/manifest")) {
            self.remove_manifest(folder);
        }
        for key in keys {
            if self.objects.remove(key).is_some() {
                self.count("deleted objects", 1);
            }
            if let Some(checkpoint) = self.retained.checkpoint_with(key) {
                violation(
                    RETAINED_OBJECTS,
                    format!("{key} was deleted while checkpoint {checkpoint} needs it"),
                );
            }
            if self.listed.contains(key) {
                let detail = format!("{key} was deleted while its manifest lists it");
                violation(LISTED_OBJECTS, detail);
            }
        }
    }

    /// Returns the manifest, and the keys that it listed.
    fn remove_manifest(&mut self, folder: &str) -> Option<(Manifest, BTreeSet<String>)> {
        let manifest = self.manifests.remove(folder)?;
        let keys = self
            .entries(folder, &manifest)
            .into_iter()
            .filter_map(|(key, _)| self.listed.take(&key));
        let keys = keys.collect();
        Some((manifest, keys))
    }

    fn replace_manifest(&mut self, folder: &str, document: &[u8]) {
        let Ok(manifest) = decode::<Manifest>(document) else {
            return violation(LISTED_OBJECTS, format!("{folder} has an invalid manifest"));
        };
        tracing::debug!(
            target: "store", folder, epoch = %manifest.leader_epoch, revision = manifest.revision,
            start = %manifest.start, end = %manifest.end, segments = manifest.segments.len(), "manifest"
        );
        let (previous, checked) = self.remove_manifest(folder).unzip();
        if let Some(observer) = &self.observer {
            observer(folder, previous.as_ref());
        }
        if let Some(Err(cause)) = previous.map(|it| check_succession(&it, &manifest)) {
            violation(FENCED_WRITES, format!("the manifest of {folder} {cause}"));
        }
        if let Err(cause) = check_contiguous(&manifest) {
            violation(LISTED_OBJECTS, format!("the manifest of {folder} {cause}"));
        }
        for (key, segment) in self.entries(folder, &manifest) {
            if checked.as_ref().is_none_or(|it| !it.contains(&key)) {
                self.count(segment.page.map_or("uploaded segments", |_| "pages"), 1);
                if let Err(cause) = self.check_segment(&key, &segment, manifest.kind) {
                    let detail = format!("a manifest lists {key}, which {cause}");
                    violation(LISTED_OBJECTS, detail);
                }
            }
            self.listed.insert(key);
        }
        if manifest.kind == ManifestKind::Copy {
            self.check_deleted_keys(folder, &manifest);
        }
        self.manifests.insert(folder.to_owned(), manifest);
    }

    fn check_deleted_keys(&mut self, folder: &str, manifest: &Manifest) {
        let entries = self.entries(folder, manifest);
        let segments = entries.iter().filter(|(_, entry)| entry.page.is_none());
        let batches = segments.filter_map(|(key, entry)| {
            let bytes = &self.objects.get(key)?.bytes;
            Some(bytes.slice(..bytes.len().min(entry.bytes as usize)))
        });
        let keys = self.deleted_keys.entry(folder.to_owned()).or_default();
        if let Err(cause) = keys.follow(batches) {
            violation(
                "P-TIER deleted-keys",
                format!("the copy of {folder} {cause}"),
            );
        }
    }

    /// Succeeds if the object is intact and, unless it is compacted, has every offset of `segment`.
    fn check_segment(
        &self,
        key: &str,
        segment: &RemoteSegment,
        kind: ManifestKind,
    ) -> Result<(), String> {
        let object = self.objects.get(key).ok_or("does not exist")?;
        if segment.page.is_some() {
            return self.load::<Vec<RemoteSegment>>(key).map(drop);
        }
        if object.is_corrupted || object.bytes.len() as u64 != segment.bytes + segment.index_bytes {
            return Err("is corrupt".to_owned());
        }
        let mut next = segment.base;
        for batch in split(object.bytes.slice(..segment.bytes as usize)) {
            let batch = batch.map_err(|error| format!("has an invalid batch: {error}"))?;
            if kind == ManifestKind::Tiered && batch.header().base_offset > next {
                break;
            }
            next = batch.header().next_offset();
        }
        if next < segment.end {
            return Err(format!("lacks offset {next}"));
        }
        Ok(())
    }
}

/// Succeeds if the writer of `next` has seen `previous`, and keeps its records. No election is unclean.
fn check_succession(previous: &Manifest, next: &Manifest) -> Result<(), String> {
    let state = |it: &Manifest| {
        let (epoch, revision, start, end) = (it.leader_epoch, it.revision, it.start, it.end);
        format!("revision {revision} of epoch {epoch} with the offsets {start} to {end}")
    };
    let has_fallen = next.start < previous.start || next.end < previous.end;
    if next.leader_epoch < previous.leader_epoch
        || next.revision != previous.revision + 1
        || (next.kind == ManifestKind::Tiered && has_fallen)
    {
        return Err(format!("went from {} to {}", state(previous), state(next)));
    }
    Ok(())
}

/// Succeeds if the segments of a tiered partition cover all offsets from its start to its end.
fn check_contiguous(manifest: &Manifest) -> Result<(), String> {
    let mut next = manifest.start;
    for segment in &manifest.segments {
        if segment.base <= next {
            next = segment.end;
        }
    }
    if manifest.kind == ManifestKind::Tiered && next < manifest.end {
        return Err(format!("lists no segment with offset {next}"));
    }
    Ok(())
}

/// As in S3, equal contents have the same entity tag.
fn version_of(bytes: &Bytes) -> Version {
    let mut hasher = DefaultHasher::new();
    bytes.hash(&mut hasher);
    Version {
        tag: Some(format!("{:016x}", hasher.finish())),
        generation: None,
    }
}

fn corrupt(intact: &[u8]) -> Bytes {
    let mut bytes = intact.to_vec();
    let position = random::between(0, bytes.len() as u64 - 1) as usize;
    if random::one_in(4) {
        bytes.truncate(position);
    } else {
        bytes[position] ^= 1 << random::between(0, 7);
    }
    bytes.into()
}
