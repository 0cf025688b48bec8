//! Faults of the object store.

use std::time::Duration;

use super::{FaultKind, Injector, Mode, Outcome};
use crate::runtime::random;
use crate::store::{ActiveFault, Effect, Fault};

/// Between the rounds, a fault of single requests affects one in this many.
const BACKGROUND_ONE_IN: u64 = 100;

/// Returns the effect of a fault that affects single requests.
const fn request_effect(kind: FaultKind) -> Option<Effect> {
    match kind {
        FaultKind::StoreErrors => Some(Effect::Error),
        FaultKind::LateStoreWrites => Some(Effect::LateWrite),
        FaultKind::CorruptUploads => Some(Effect::Corruption),
        _ => None,
    }
}

impl Injector {
    /// Starts the enabled faults of single requests at a low rate, so that they meet all other faults.
    pub(super) fn start_background_store_faults(&self) -> Vec<ActiveFault> {
        let effects = self.enabled.iter().filter_map(|it| request_effect(*it));
        let faults = effects.map(|effect| Fault {
            effect,
            broker: None,
            one_in: BACKGROUND_ONE_IN,
        });
        faults.map(Fault::start).collect()
    }

    /// Impairs the store for one broker or for all. Writes must succeed in either case.
    pub(super) async fn impair_store(&self, kind: FaultKind, mode: Mode) -> Outcome {
        let draw_ms = |choices: &[u64]| Duration::from_millis(random::pick(choices));
        let (effect, one_in) = match (request_effect(kind), kind) {
            (Some(effect), _) => (effect, random::pick(&[1, 2, 5])),
            (None, FaultKind::StoreOutage) => (Effect::Outage(draw_ms(&[0, 10_000])), 1),
            (None, FaultKind::StoreThrottling) => (Effect::Throttle(random::pick(&[1, 5, 20])), 1),
            (None, _) => {
                let delay = Effect::Delay(draw_ms(&[500, 3_000, 20_000]));
                (delay, random::pick(&[1, 4]))
            }
        };
        let broker = random::one_in(2).then(|| random::pick(&self.cluster.brokers));
        let victim = broker.as_ref().map_or("all brokers", |it| it.name());
        let fault = Fault {
            effect,
            broker: broker.map(|it| it.id),
            one_in,
        };
        let _active = fault.start();
        let subject = format!("{effect:?} for one in {one_in} requests of {victim}");
        self.hold(kind, &subject, mode).await?;
        if kind == FaultKind::StoreOutage && mode == Mode::Lasting && fault.broker.is_none() {
            self.probe.expect_unhealthy("the store").await?;
        }
        Ok(())
    }
}
