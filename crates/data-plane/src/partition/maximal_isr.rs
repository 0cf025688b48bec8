//! The maximal ISR of a leader: the committed ISR and any replica whose addition is in flight.

use tokio::sync::oneshot;
use trimaran_types::BrokerId;

use super::PartitionHandle;
use super::event::Event;
use super::owner::Owner;
use super::role::Role;

impl PartitionHandle {
    /// The followers that the controllers may have in the ISR; `None` if this replica does not lead.
    pub(crate) async fn followers_in_maximal_isr(&self) -> Option<Vec<BrokerId>> {
        let (reply, response) = oneshot::channel();
        self.send(Event::MaximalIsr(reply)).await;
        response.await.ok()
    }
}

impl Owner {
    /// Responds to [`Event::MaximalIsr`]. A replica that does not lead drops `reply`.
    pub(super) fn report_maximal_isr(&self, reply: oneshot::Sender<Vec<BrokerId>>) {
        if let Role::Leader(leader) = &self.role {
            // The caller may have timed out.
            let _ = reply.send(leader.followers_in_maximal_isr());
        }
    }
}
