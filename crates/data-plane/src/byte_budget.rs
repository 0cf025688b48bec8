//! [`ByteBudget`]: limits the memory that one kind of data may occupy (P-BOUND).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// How long a partial reservation waits before it may exceed the budget.
const OVERDRAFT_DELAY: Duration = Duration::from_secs(1);

/// A byte limit from which callers reserve shares.
#[derive(Debug)]
pub struct ByteBudget {
    used_bytes: AtomicUsize,
    bytes_max: usize,
    /// Notified when bytes are released.
    freed: Notify,
    /// Allows one share at a time to exceed the budget.
    overdraft: Arc<Semaphore>,
    /// One large item at a time may be held in addition to the budget.
    large_slot: Arc<Semaphore>,
}

/// A resizable reservation from a budget, released on drop.
#[derive(Debug)]
pub struct ByteShare {
    budget: Arc<ByteBudget>,
    bytes: usize,
    /// Held if this share may exceed the budget.
    overdraft: Option<OwnedSemaphorePermit>,
    /// Held for a large item, which `bytes` does not include.
    large_slot: Option<OwnedSemaphorePermit>,
}

impl ByteBudget {
    /// Creates a budget of `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> Arc<Self> {
        Arc::new(Self {
            used_bytes: AtomicUsize::new(0),
            bytes_max,
            freed: Notify::new(),
            overdraft: Arc::new(Semaphore::new(1)),
            large_slot: Arc::new(Semaphore::new(1)),
        })
    }

    /// The size of the budget.
    pub const fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// Returns the number of reserved bytes.
    pub fn used_bytes(&self) -> usize {
        self.used_bytes.load(Ordering::Relaxed)
    }

    /// Returns the number of available bytes.
    pub fn free_bytes(&self) -> usize {
        self.bytes_max.saturating_sub(self.used_bytes())
    }

    /// Creates an empty share.
    pub fn share(self: &Arc<Self>) -> ByteShare {
        ByteShare {
            budget: Arc::clone(self),
            bytes: 0,
            overdraft: None,
            large_slot: None,
        }
    }
}

impl ByteShare {
    /// Reserves `more` bytes if they are available, and returns whether it did.
    pub fn grow(&mut self, more: usize) -> bool {
        let bytes_max = self.budget.bytes_max;
        self.reserve_if(more, |_, after| after <= bytes_max)
    }

    /// Admits a large item without starving small ones. The item is charged to the budget if half of the budget
    /// stays free. Otherwise it takes the single slot outside the budget. Returns `false` if that slot is taken.
    pub fn try_grow_large(&mut self, more: usize) -> bool {
        let half = self.budget.bytes_max / 2;
        if self.reserve_if(more, |_, after| after <= half) {
            return true;
        }
        let slot = Arc::clone(&self.budget.large_slot).try_acquire_owned();
        slot.map(|slot| self.large_slot = Some(slot)).is_ok()
    }

    /// Like [`ByteShare::try_grow_large`], but waits for the slot. The share must not hold a large item yet.
    pub async fn grow_large(&mut self, more: usize) {
        if !self.try_grow_large(more) {
            let slot = Arc::clone(&self.budget.large_slot).acquire_owned().await;
            self.large_slot = slot.ok();
        }
    }

    /// Waits until `more` bytes are free and takes them. An item larger than the whole budget waits for the slot for
    /// large items instead.
    pub async fn grow_when_free(&mut self, more: usize) {
        if more > self.budget.bytes_max {
            return self.grow_large(more).await;
        }
        let budget = Arc::clone(&self.budget);
        loop {
            let freed = budget.freed.notified();
            tokio::pin!(freed);
            // Register before checking, so that no notification is missed.
            freed.as_mut().enable();
            if self.grow(more) {
                return;
            }
            freed.await;
        }
    }

    /// Reserves `more` bytes for the next part of a message that is useful only when complete. To
    /// prevent a deadlock between partial reservations, one share at a time may exceed the budget
    /// after a delay.
    pub async fn grow_with_overdraft(&mut self, more: usize) {
        if self.bytes == 0 {
            return self.grow_when_free(more).await;
        }
        if self.overdraft.is_none() {
            let overdraft = Arc::clone(&self.budget.overdraft);
            let acquire_overdraft = async {
                tokio::time::sleep(OVERDRAFT_DELAY).await;
                overdraft.acquire_owned().await
            };
            tokio::select! {
                biased;
                () = self.grow_when_free(more) => return,
                permit = acquire_overdraft => self.overdraft = permit.ok(),
            }
        }
        self.reserve_if(more, |_, _| true);
    }

    /// Like [`ByteShare::grow`], but always succeeds while the budget is unused, so that an item
    /// larger than the whole budget can still proceed.
    pub fn grow_within_or_alone(&mut self, more: usize) -> bool {
        let bytes_max = self.budget.bytes_max;
        self.reserve_if(more, |used, after| used == 0 || after <= bytes_max)
    }

    fn reserve_if(&mut self, more: usize, is_allowed: impl Fn(usize, usize) -> bool) -> bool {
        let fits = |used: usize| {
            let after = used.checked_add(more)?;
            is_allowed(used, after).then_some(after)
        };
        let used_bytes = &self.budget.used_bytes;
        let result = used_bytes.fetch_update(Ordering::Relaxed, Ordering::Relaxed, fits);
        if result.is_ok() {
            self.bytes = self.bytes.saturating_add(more);
        }
        result.is_ok()
    }

    /// Grows or shrinks the share to `bytes`, and returns whether it succeeded.
    pub fn resize(&mut self, bytes: usize) -> bool {
        self.shrink_to(bytes);
        self.grow(bytes - self.bytes)
    }

    /// Releases all but `remaining` bytes. A large item's slot is released when nothing is left.
    pub fn shrink_to(&mut self, remaining: usize) {
        if remaining == 0 {
            self.large_slot = None;
        }
        let released = self.bytes.saturating_sub(remaining);
        self.budget
            .used_bytes
            .fetch_sub(released, Ordering::Relaxed);
        self.bytes -= released;
        if released > 0 {
            self.budget.freed.notify_waiters();
        }
    }
}

impl Drop for ByteShare {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_grows_within_the_budget_and_is_released_on_drop() {
        let budget = ByteBudget::new(10);
        let mut first = budget.share();
        let mut second = budget.share();
        assert!(first.grow(6));
        assert!(!second.grow(5));
        assert!(second.grow(4));
        drop(first);
        assert_eq!(budget.used_bytes(), 4);
        assert!(!second.grow(usize::MAX));
        second.shrink_to(9);
        assert_eq!(budget.used_bytes(), 4);
        second.shrink_to(1);
        assert_eq!(budget.used_bytes(), 1);
        drop(second);
        assert_eq!(budget.used_bytes(), 0);
    }

    #[tokio::test]
    async fn grow_when_free_completes_after_a_release() {
        let budget = ByteBudget::new(10);
        let (mut first, mut second) = (budget.share(), budget.share());
        assert!(first.grow(9));
        let release = async {
            tokio::task::yield_now().await;
            assert_eq!(budget.used_bytes(), 9);
            drop(first);
        };
        tokio::join!(second.grow_when_free(2), release);
        assert_eq!(budget.used_bytes(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn partial_reservations_do_not_deadlock() {
        let budget = ByteBudget::new(9);
        let tasks = [0; 3].map(|_| async {
            let mut share = budget.share();
            for _ in 0..3 {
                share.grow_with_overdraft(3).await;
                assert!(budget.used_bytes() <= 9 + 6);
                tokio::task::yield_now().await;
            }
        });
        futures_util::future::join_all(tasks).await;
        assert_eq!(budget.used_bytes(), 0);
    }

    #[tokio::test]
    async fn large_items_take_turns_and_leave_room_for_small_ones() {
        let budget = ByteBudget::new(10);
        let [mut first, mut second, mut third, mut small] = [(); 4].map(|()| budget.share());
        assert!(first.try_grow_large(5));
        assert!(second.try_grow_large(5));
        assert!(!third.try_grow_large(5));
        assert!(small.grow(5));
        let mut waiting = Box::pin(third.grow_when_free(50));
        second.shrink_to(1);
        assert!(futures_util::poll!(&mut waiting).is_pending());
        drop(second);
        waiting.await;
        assert_eq!(budget.used_bytes(), 10);
    }

    #[test]
    fn oversized_reservation_succeeds_only_on_an_unused_budget() {
        let budget = ByteBudget::new(10);
        let mut large = budget.share();
        assert!(!large.grow(11));
        assert!(large.grow_within_or_alone(11));
        let mut second = budget.share();
        assert!(!second.grow_within_or_alone(1));
        drop(large);
        assert!(second.grow_within_or_alone(10));
        assert!(!second.grow_within_or_alone(1));
    }
}
