//! Finds the partitions that have their replicas in fewer racks than they could.

use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_metadata::placement::Racks;
use trimaran_metadata::{BrokerRegistration, MetadataImage};

use crate::text::counted;

/// The problem is only a note while the missing racks have no broker in service, because no move
/// can repair it.
pub(crate) fn rack_problem(image: &MetadataImage) -> Option<Problem> {
    let in_service = Racks::new(image, BrokerRegistration::is_active);
    let remedy = "trimaran rebalance --execute   (self.healing.mode=auto repairs this by itself)";
    describe(image, &in_service, Severity::Degraded, remedy).or_else(|| {
        let registered = Racks::new(image, |_| true);
        describe(
            image,
            &registered,
            Severity::Note,
            "start a broker in that rack",
        )
    })
}

fn describe(
    image: &MetadataImage,
    racks: &Racks<'_>,
    severity: Severity,
    remedy: &str,
) -> Option<Problem> {
    let mut affected = image
        .partitions()
        .filter_map(|partition| Some((partition, racks.missing_from(partition)?)));
    let (first, rack) = affected.next()?;
    let partitions = 1 + affected.count();
    Some(Problem {
        kind: kinds::RACKS.to_owned(),
        severity,
        summary: format!(
            "the replicas of {} are in too few racks",
            counted(partitions, "partition")
        ),
        cause: format!(
            "{}-{} has several replicas in one rack, and none in rack {rack}",
            first.topic.name, first.partition
        ),
        remedy: remedy.to_owned(),
        partitions,
    })
}
