//! [`Supervisor`]: the task that owns the processes of a development cluster. Other tasks send it requests and watch its node views. It reports unexpected exits and does not restart nodes.

use std::collections::BTreeMap;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;

use super::child::{Child, StopMode, last_lines};
use super::event::{Action, ActionResult, Event, NodeRun};
use super::layout::Layout;
use super::node_name::DevNodeName;
use super::node_view::{NodeState, NodeView};
use super::readiness::{self, Readiness};

/// The capacity of the event queue. Senders wait while it is full.
const EVENTS_MAX: usize = 256;

/// The number of log lines included in the report of an unexpected exit.
const LOG_TAIL_LINES: usize = 4;

/// A handle for sending requests to the supervisor and watching node states.
#[derive(Debug, Clone)]
pub(crate) struct SupervisorHandle {
    events: mpsc::Sender<Event>,
    views: watch::Receiver<Vec<NodeView>>,
}

impl SupervisorHandle {
    /// Starts a stopped node without waiting for it to become ready.
    pub(crate) async fn start(&self, node: DevNodeName) -> ActionResult {
        self.request_action(node, Action::Start).await
    }

    /// Stops a node gracefully and waits until it has exited.
    pub(crate) async fn stop(&self, node: DevNodeName) -> ActionResult {
        self.request_action(node, Action::Stop).await
    }

    /// Kills a node with SIGKILL and waits until it has exited.
    pub(crate) async fn kill(&self, node: DevNodeName) -> ActionResult {
        self.request_action(node, Action::Kill).await
    }

    /// Adds a broker to the layout and starts it.
    pub(crate) async fn add_broker(&self) -> ActionResult {
        self.request(Event::AddBrokerRequested).await
    }

    async fn request_action(&self, node: DevNodeName, action: Action) -> ActionResult {
        self.request(|reply| Event::ActionRequested(node, action, reply))
            .await
    }

    async fn request(
        &self,
        make_event: impl FnOnce(oneshot::Sender<ActionResult>) -> Event,
    ) -> ActionResult {
        let stopped_error = || "the supervisor has stopped".to_owned();
        let (reply, response) = oneshot::channel();
        self.events
            .send(make_event(reply))
            .await
            .map_err(|_| stopped_error())?;
        response.await.map_err(|_| stopped_error())?
    }

    /// Returns the current status of every node.
    pub(crate) fn views(&self) -> Vec<NodeView> {
        self.views.borrow().clone()
    }

    /// Waits until a node's status has changed since the last call.
    pub(crate) async fn changed(&mut self) {
        if self.views.changed().await.is_err() {
            std::future::pending().await
        }
    }
}

/// The state of the task that owns the node processes.
#[derive(Debug)]
pub(super) struct Supervisor {
    layout: Layout,
    broker_settings: Vec<String>,
    http: reqwest::Client,
    slots: BTreeMap<DevNodeName, NodeSlot>,
    run_count: u64,
    events: mpsc::Sender<Event>,
    views: watch::Sender<Vec<NodeView>>,
}

/// The supervisor's state for one node.
#[derive(Debug)]
struct NodeSlot {
    state: NodeState,
    detail: Option<String>,
    running: Option<RunningProcess>,
    waiters: Vec<oneshot::Sender<ActionResult>>,
}

impl NodeSlot {
    const fn stopped() -> Self {
        Self {
            state: NodeState::Stopped,
            detail: None,
            running: None,
            waiters: Vec::new(),
        }
    }
}

#[derive(Debug)]
struct RunningProcess {
    run: NodeRun,
    child: Child,
    readiness_task: AbortHandle,
}

impl Supervisor {
    /// Spawns the supervisor task for the nodes of `layout`. All nodes are initially stopped.
    pub(super) fn spawn(
        layout: Layout,
        broker_settings: Vec<String>,
        http: reqwest::Client,
    ) -> SupervisorHandle {
        let (events, mut received) = mpsc::channel(EVENTS_MAX);
        let nodes = layout.nodes().into_iter();
        let slots = nodes.map(|node| (node, NodeSlot::stopped())).collect();
        let (views, published) = watch::channel(Vec::new());
        let mut supervisor = Self {
            layout,
            broker_settings,
            http,
            slots,
            run_count: 0,
            events: events.clone(),
            views,
        };
        supervisor.publish();
        tokio::spawn(async move {
            while let Some(event) = received.recv().await {
                supervisor.handle(event);
                supervisor.publish();
            }
        });
        SupervisorHandle {
            events,
            views: published,
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::ActionRequested(node, action, reply) => self.handle_action(node, action, reply),
            Event::AddBrokerRequested(reply) => {
                let added = self.add_broker();
                send_reply(reply, added);
            }
            Event::Exited(run, status) => self.on_exit(run, &status),
            Event::Readiness(run, readiness) => self.reported(run, readiness),
        }
    }

    fn handle_action(
        &mut self,
        node: DevNodeName,
        action: Action,
        reply: oneshot::Sender<ActionResult>,
    ) {
        let Some(slot) = self.slots.get_mut(&node) else {
            let node_names: Vec<String> = self.slots.keys().map(ToString::to_string).collect();
            return send_reply(
                reply,
                Err(format!(
                    "unknown node {node}; the cluster has {}",
                    node_names.join(", ")
                )),
            );
        };
        match (action, &slot.running) {
            (Action::Start, None) => {
                let result = self.start(node);
                send_reply(reply, result.map(|()| self.view(node)));
            }
            (Action::Start, Some(running)) => {
                send_reply(
                    reply,
                    Err(format!(
                        "{node} is already running (pid {})",
                        running.child.pid
                    )),
                );
            }
            (Action::Stop | Action::Kill, None) => {
                send_reply(reply, Err(format!("{node} is not running")));
            }
            (Action::Stop, Some(running)) => {
                running.child.stop(StopMode::Stop);
                slot.state = NodeState::Stopping;
                slot.detail = None;
                slot.waiters.push(reply);
            }
            (Action::Kill, Some(running)) => {
                running.child.stop(StopMode::Kill);
                slot.state = NodeState::Killed;
                slot.detail = None;
                slot.waiters.push(reply);
            }
        }
    }

    fn add_broker(&mut self) -> ActionResult {
        let added = self.layout.add_broker();
        let node = added.map_err(|failure| failure.message().to_owned())?;
        self.slots.insert(node, NodeSlot::stopped());
        self.start(node)?;
        Ok(self.view(node))
    }

    fn start(&mut self, node: DevNodeName) -> Result<(), String> {
        self.layout
            .check_ports(node)
            .map_err(|failure| failure.message().to_owned())?;
        self.run_count += 1;
        let run = NodeRun {
            node,
            number: self.run_count,
        };
        let child = Child::start(
            &self.layout,
            &self.broker_settings,
            run,
            self.events.clone(),
        )
        .map_err(|error| format!("cannot start {node}: {error}"))?;
        let watching = readiness::watch(
            self.http.clone(),
            readiness::probe_url(&self.layout, node),
            run,
            self.events.clone(),
        );
        let readiness_task = tokio::spawn(watching).abort_handle();
        if let Some(slot) = self.slots.get_mut(&node) {
            slot.state = NodeState::Starting;
            slot.detail = None;
            slot.running = Some(RunningProcess {
                run,
                child,
                readiness_task,
            });
        }
        Ok(())
    }

    fn on_exit(&mut self, run: NodeRun, status: &str) {
        let log = self.layout.log_path(run.node);
        let Some(slot) = self.slots.get_mut(&run.node) else {
            return;
        };
        let Some(running) = slot.running.take_if(|running| running.run == run) else {
            return;
        };
        running.readiness_task.abort();
        match slot.state {
            NodeState::Stopping => slot.state = NodeState::Stopped,
            NodeState::Killed => {}
            NodeState::Starting | NodeState::Ready | NodeState::Stopped | NodeState::Died => {
                slot.state = NodeState::Died;
            }
        }
        slot.detail = Some(status.to_owned());
        if slot.state == NodeState::Died {
            let log_tail = last_lines(&log, LOG_TAIL_LINES).join(" | ");
            slot.detail = Some(format!("{status}; last log lines: {log_tail}"));
        }
        let waiters = std::mem::take(&mut slot.waiters);
        let view = self.view(run.node);
        for waiter in waiters {
            send_reply(waiter, Ok(view.clone()));
        }
    }

    fn reported(&mut self, run: NodeRun, reported: Readiness) {
        let Some(slot) = self.slots.get_mut(&run.node) else {
            return;
        };
        let is_current = slot
            .running
            .as_ref()
            .is_some_and(|running| running.run == run);
        if !is_current || !matches!(slot.state, NodeState::Starting | NodeState::Ready) {
            return;
        }
        (slot.state, slot.detail) = match reported {
            Readiness::Ready => (NodeState::Ready, None),
            Readiness::NotReady(reason) => (NodeState::Starting, Some(reason)),
        };
    }

    fn view(&self, node: DevNodeName) -> NodeView {
        let slot = self.slots.get(&node);
        NodeView {
            node,
            state: slot.map_or(NodeState::Stopped, |slot| slot.state),
            detail: slot.and_then(|slot| slot.detail.clone()),
            pid: slot
                .and_then(|slot| slot.running.as_ref())
                .map(|running| running.child.pid),
            address: self.layout.address(node),
            tls: self.layout.is_secure(),
            log: self.layout.log_path(node),
        }
    }

    fn publish(&mut self) {
        let views: Vec<NodeView> = self.slots.keys().map(|node| self.view(*node)).collect();
        self.views.send_if_modified(|published| {
            let is_new = *published != views;
            if is_new {
                *published = views;
            }
            is_new
        });
    }
}

/// Sends the result, ignoring a requester that has disconnected. The action has taken effect either
/// way.
fn send_reply(reply: oneshot::Sender<ActionResult>, result: ActionResult) {
    let _ = reply.send(result);
}
