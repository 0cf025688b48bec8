//! [`TruncationFiles`]: the files that a truncation opens before it is published.

use std::io;
use std::sync::Arc;

use trimaran_types::Offset;

use crate::disk::{DiskDir, DiskFile, OpenMode};
use crate::log::Log;
use crate::log::shared::SegmentView;
use crate::log::truncate::TruncateError;
use crate::log::write::txn_index_files::TxnIndexTruncation;
use crate::segment::names::SegmentFile;

/// The open files that a truncation needs.
pub(crate) struct TruncationFiles {
    pub log: Arc<dyn DiskFile>,
    /// The segment's transaction index, if it has one.
    pub aborted: Option<TxnIndexTruncation>,
    pub dir_handle: Box<dyn DiskDir>,
}

impl Log {
    /// Opens the files needed to truncate a segment. After the truncation is published, any error
    /// fails the directory, so opens, which can fail temporarily, happen first.
    pub(crate) fn open_truncation(
        &self,
        segment: &SegmentView,
        end: Offset,
    ) -> Result<TruncationFiles, TruncateError> {
        let is_active = self.active.id == segment.id;
        let to_error = |source: io::Error| TruncateError::from(self.close_error(source));
        let log = match self.active.file.clone().filter(|_| is_active) {
            Some(file) => file,
            None => {
                let path = self.shared.path(SegmentFile::Log, segment.base);
                let opened = self.context().open(&path, OpenMode::Existing);
                opened.map_err(to_error)?
            }
        };
        Ok(TruncationFiles {
            log,
            aborted: self.open_txn_index(segment, end, is_active)?,
            dir_handle: self.context().open_dir(self.dir()).map_err(to_error)?,
        })
    }

    /// Opens the directory and creates the segment at which the log restarts. The file is created
    /// last, so that an error leaves nothing behind.
    pub(crate) fn open_start(
        &self,
        base: Offset,
    ) -> io::Result<(Box<dyn DiskDir>, Arc<dyn DiskFile>)> {
        let dir_handle = self.context().open_dir(self.dir())?;
        let path = self.shared.path(SegmentFile::Log, base);
        let context = self.context();
        let open = || context.open(&path, OpenMode::OrCreate);
        let file = context.reserve.with_reserve(0, open)?;
        Ok((dir_handle, file))
    }
}
