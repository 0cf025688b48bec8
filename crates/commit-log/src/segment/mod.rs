//! The files in a log's directory, both Kafka's and Trimaran's own: their names, formats and kinds
//! of corruption. This layer does not depend on `Log`.

pub(crate) mod aborted;
pub(crate) mod damage;
pub(crate) mod epoch_file;
pub(crate) mod epochs;
pub(crate) mod header_iter;
pub(crate) mod index;
pub(crate) mod loss_report;
pub(crate) mod names;
pub(crate) mod open_files;
pub(crate) mod partition_metadata;
pub(crate) mod producers;
pub(crate) mod resync;
pub(crate) mod scan;
pub(crate) mod successor;
