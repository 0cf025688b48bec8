//! [`AddressBook`]: where this controller reaches the other members of the quorum.
//!
//! The Raft log has each member's address, and `controller.quorum.voters` may have another. A member that has moved
//! announces a third, which counts if it leads or if no controller does. The controller uses the one at which the member responds (ADR 0075).
//!
//! A controller that is not at its own address in the log may belong to a clone of the whole cluster, whose log leads to the
//! originals. It therefore ignores the addresses that its log had at its start, unless the members announce them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use tokio::sync::watch;
use trimaran_api::controller::BootstrapStatus;
use trimaran_api::paths;
use trimaran_api::rpc::Request;
use trimaran_types::{DirectoryId, IncarnationId};

use super::envelope::{incarnation_in, source_address};
use super::node::RaftNode;
use super::types::ControllerNode;
use crate::config::{controller_name, pinning_headers};

/// The interval between the checks of a member that has several addresses, and the timeout of each query.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The addresses of the members, by controller id.
#[derive(Debug)]
pub(crate) struct AddressBook {
    configured: BTreeMap<u64, String>,
    /// The addresses that leaders and candidates have in their own configurations, or that an operator has named.
    announced: watch::Sender<BTreeMap<u64, String>>,
    chosen: Mutex<BTreeMap<u64, ControllerNode>>,
}

impl AddressBook {
    pub(super) fn new(configured: BTreeMap<u64, String>) -> Self {
        Self {
            configured,
            announced: watch::Sender::default(),
            chosen: Mutex::default(),
        }
    }

    /// Returns the addresses in `controller.quorum.voters`.
    pub(super) const fn configured(&self) -> &BTreeMap<u64, String> {
        &self.configured
    }

    /// Adds an address to those at which controller `id` is looked for.
    pub(super) fn announce(&self, id: u64, address: String) {
        self.announced
            .send_if_modified(|known| known.insert(id, address.clone()) != Some(address));
    }

    /// Returns the address of controller `id`, which the Raft log describes as `member`.
    pub(super) fn address_of(&self, id: u64, member: &ControllerNode) -> String {
        let chosen = self.chosen.lock();
        let chosen = chosen
            .get(&id)
            .filter(|it| it.directory_id == member.directory_id);
        let address = chosen.map(|it| &it.address).or(self.configured.get(&id));
        address.unwrap_or(&member.address).clone()
    }
}

/// A controller process that has responded at an address.
#[derive(Debug, Clone, Copy)]
pub(super) struct Responder {
    /// `None` if the process has not started Raft yet, or belongs to an earlier release.
    pub incarnation: Option<IncarnationId>,
}

/// Returns the process at `address`, if it responds in time as controller `id` with this directory.
pub(super) async fn find_member(
    node: &RaftNode,
    (id, directory): (u64, DirectoryId),
    address: &str,
    timeout: Duration,
) -> Option<Responder> {
    let request = Request::get(paths::BOOTSTRAP)
        .headers(pinning_headers(node.connector(), controller_name(id)))
        .timeout(timeout);
    let response = request.send(node.connector(), address).await.ok()?;
    let incarnation = incarnation_in(response.headers());
    let status: BootstrapStatus = response.buffer().await.ok()?.json().ok()?;
    let is_member = status.controller_id.0 == id && status.directory_id == directory;
    is_member.then_some(Responder { incarnation })
}

/// Records the address that a request of `sender` names, if that is a member.
pub(crate) fn record_announcement(node: &RaftNode, sender: u64, headers: &HeaderMap) {
    if let Some(address) = source_address(headers).filter(|_| node.directory_of(sender).is_some()) {
        node.addresses().announce(sender, address);
    }
}

/// Records the address that a candidate names, if the log has it or if an election may need that member's vote.
/// With a leader, an operator confirms a move.
pub(crate) fn record_candidate_address(node: &RaftNode, sender: u64, headers: &HeaderMap) {
    let logged = node.member(sender).map(|it| it.address);
    if node.leader().is_none() || logged == source_address(headers) {
        record_announcement(node, sender, headers);
    }
}

/// Returns the log's address of member `id`, if this controller reaches the member at one that only an announcement has named.
/// It will not know that address after a restart.
pub(crate) fn outdated_address(node: &RaftNode, id: u64) -> Option<String> {
    let (book, member) = (node.addresses(), node.member(id)?);
    let present = book.address_of(id, &member);
    let is_stored = present == member.address || book.configured.get(&id) == Some(&present);
    (!is_stored).then_some(member.address)
}

/// Keeps the address book up to date, until Raft stops or the future is dropped.
pub(crate) async fn resolve_addresses(node: Arc<RaftNode>) {
    let mut metrics = node.handle().server_metrics();
    let mut first_membership = None;
    let mut announcements = node.addresses().announced.subscribe();
    loop {
        let membership = Arc::clone(&metrics.borrow_watched().membership_config);
        let book = node.addresses();
        if membership.nodes().next().is_some() {
            first_membership.get_or_insert_with(|| Arc::clone(&membership));
        }
        let own = node.identity();
        let own_id = own.controller_id.0;
        let has_moved = membership.get_node(&own_id).is_some_and(|it| {
            it.directory_id == own.directory_id && book.configured.get(&own_id) != Some(&it.address)
        });
        let inherited = first_membership.as_ref().filter(|_| has_moved);
        let resolutions = membership.nodes().map(|(id, member)| {
            let is_inherited = inherited.is_some_and(|it| it.get_node(id) == Some(member));
            resolve(&node, *id, member, is_inherited)
        });
        let has_alternatives = join_all(resolutions).await.contains(&true);
        book.chosen
            .lock()
            .retain(|id, _| membership.get_node(id).is_some());
        tokio::select! {
            changed = metrics.changed() => if changed.is_err() { return },
            _ = announcements.changed() => {}
            () = tokio::time::sleep(CHECK_INTERVAL), if has_alternatives => {}
        }
    }
}

/// Chooses the address of one member, and returns whether it has several. A choice stays while the member responds there.
///
/// If the address in the log `is_inherited`, the one in the file replaces it.
async fn resolve(node: &RaftNode, id: u64, member: &ControllerNode, is_inherited: bool) -> bool {
    let book = node.addresses();
    let choose = |address: &String| {
        let chosen = ControllerNode {
            address: address.clone(),
            directory_id: member.directory_id,
        };
        book.chosen.lock().insert(id, chosen);
    };
    let configured = book.configured.get(&id).unwrap_or(&member.address);
    // This controller's own file is the best source of its own address.
    if id == node.identity().controller_id.0 {
        choose(configured);
        return false;
    }
    let announced = book.announced.borrow().get(&id).cloned();
    let current = book.address_of(id, member);
    let mut others = vec![configured];
    others.extend((!is_inherited).then_some(&member.address));
    others.extend(&announced);
    others.retain(|it| **it != current);
    others.dedup();
    choose(&current);
    let find = |address| find_member(node, (id, member.directory_id), address, CHECK_INTERVAL);
    if others.is_empty() || find(&current).await.is_some() {
        return !others.is_empty();
    }
    for other in others {
        if find(other).await.is_some() {
            tracing::info!(
                controller = id,
                address = other,
                "a controller responds at another address"
            );
            choose(other);
            break;
        }
    }
    true
}
