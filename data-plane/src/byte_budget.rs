//! [`ByteBudget`]: how much of one kind of thing may be in memory at once (P-BOUND).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// How long those wait who hold a part, before one of them goes on beyond the budget.
const STANDSTILL: Duration = Duration::from_secs(1);

/// A bound on bytes, shared by all who take of it.
#[derive(Debug)]
pub struct ByteBudget {
    used_bytes: AtomicUsize,
    bytes_max: usize,
    /// Told when something came back.
    freed: Notify,
    /// One share may go beyond the budget.
    beyond: Arc<Semaphore>,
    /// One large item at a time may be held in addition to the budget.
    large_slot: Arc<Semaphore>,
}

/// A growing share of a budget; given back when dropped.
#[derive(Debug)]
pub struct ByteShare {
    budget: Arc<ByteBudget>,
    bytes: usize,
    /// It is the one that may go beyond the budget.
    beyond: Option<OwnedSemaphorePermit>,
    /// Held for a large item, which `bytes` does not include.
    large_slot: Option<OwnedSemaphorePermit>,
}

impl ByteBudget {
    /// A budget of `bytes_max`.
    pub fn new(bytes_max: usize) -> Arc<Self> {
        Arc::new(Self {
            used_bytes: AtomicUsize::new(0),
            bytes_max,
            freed: Notify::new(),
            beyond: Arc::new(Semaphore::new(1)),
            large_slot: Arc::new(Semaphore::new(1)),
        })
    }

    /// The size of the budget.
    pub const fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// Bytes in use.
    pub fn used_bytes(&self) -> usize {
        self.used_bytes.load(Ordering::Relaxed)
    }

    /// Bytes that nobody uses.
    pub fn free_bytes(&self) -> usize {
        self.bytes_max.saturating_sub(self.used_bytes())
    }

    /// An empty share.
    pub fn share(self: &Arc<Self>) -> ByteShare {
        ByteShare {
            budget: Arc::clone(self),
            bytes: 0,
            beyond: None,
            large_slot: None,
        }
    }
}

impl ByteShare {
    /// Takes `more` bytes; whether they were there.
    pub fn grow(&mut self, more: usize) -> bool {
        let bytes_max = self.budget.bytes_max;
        self.take(more, |_, after| after <= bytes_max)
    }

    /// Admits a large item without starving small ones. The item is charged to the budget if half of the budget
    /// stays free. Otherwise it takes the single slot outside the budget. Returns `false` if that slot is taken.
    pub fn try_grow_large(&mut self, more: usize) -> bool {
        let half = self.budget.bytes_max / 2;
        if self.take(more, |_, after| after <= half) {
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
            // From here on no word is missed.
            freed.as_mut().enable();
            if self.grow(more) {
                return;
            }
            freed.await;
        }
    }

    /// The same for the next part of something that is of use only when it is whole. Others may hold parts, too: lest
    /// they all wait for each other, one at a time gets the rest beyond the budget.
    pub async fn grow_further(&mut self, more: usize) {
        if self.bytes == 0 {
            return self.grow_when_free(more).await;
        }
        if self.beyond.is_none() {
            let beyond = Arc::clone(&self.budget.beyond);
            let its_turn = async {
                tokio::time::sleep(STANDSTILL).await;
                beyond.acquire_owned().await
            };
            tokio::select! {
                biased;
                () = self.grow_when_free(more) => return,
                turn = its_turn => self.beyond = turn.ok(),
            }
        }
        self.take(more, |_, _| true);
    }

    /// The same as [`ByteShare::grow`], but while nothing is in use, it takes more than there is: what is larger than the
    /// whole budget can pass at all, alone.
    pub fn grow_within_or_alone(&mut self, more: usize) -> bool {
        let bytes_max = self.budget.bytes_max;
        self.take(more, |used, after| used == 0 || after <= bytes_max)
    }

    fn take(&mut self, more: usize, may: impl Fn(usize, usize) -> bool) -> bool {
        let fits = |used: usize| {
            let after = used.checked_add(more)?;
            may(used, after).then_some(after)
        };
        let used_bytes = &self.budget.used_bytes;
        let taken = used_bytes.fetch_update(Ordering::Relaxed, Ordering::Relaxed, fits);
        if taken.is_ok() {
            self.bytes = self.bytes.saturating_add(more);
        }
        taken.is_ok()
    }

    /// Takes or gives back what makes it so many bytes; whether they were there.
    pub fn resize(&mut self, bytes: usize) -> bool {
        self.shrink_to(bytes);
        self.grow(bytes - self.bytes)
    }

    /// Releases all but `left` bytes. A large item's slot is released when nothing is left.
    pub fn shrink_to(&mut self, left: usize) {
        if left == 0 {
            self.large_slot = None;
        }
        let given_back = self.bytes.saturating_sub(left);
        self.budget
            .used_bytes
            .fetch_sub(given_back, Ordering::Relaxed);
        self.bytes -= given_back;
        if given_back > 0 {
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
    fn a_share_grows_within_the_budget_and_comes_back() {
        let budget = ByteBudget::new(10);
        let mut one = budget.share();
        let mut other = budget.share();
        assert!(one.grow(6));
        assert!(!other.grow(5));
        assert!(other.grow(4));
        drop(one);
        assert_eq!(budget.used_bytes(), 4);
        assert!(!other.grow(usize::MAX));
        other.shrink_to(9);
        assert_eq!(budget.used_bytes(), 4);
        other.shrink_to(1);
        assert_eq!(budget.used_bytes(), 1);
        drop(other);
        assert_eq!(budget.used_bytes(), 0);
    }

    #[tokio::test]
    async fn who_can_wait_gets_its_bytes_when_others_give_theirs_back() {
        let budget = ByteBudget::new(10);
        let (mut one, mut other) = (budget.share(), budget.share());
        assert!(one.grow(9));
        let giving = async {
            tokio::task::yield_now().await;
            assert_eq!(budget.used_bytes(), 9);
            drop(one);
        };
        tokio::join!(other.grow_when_free(2), giving);
        assert_eq!(budget.used_bytes(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn who_hold_parts_do_not_wait_for_each_other() {
        let budget = ByteBudget::new(9);
        let whole = [0; 3].map(|_| async {
            let mut share = budget.share();
            for _ in 0..3 {
                share.grow_further(3).await;
                assert!(budget.used_bytes() <= 9 + 6);
                tokio::task::yield_now().await;
            }
        });
        futures_util::future::join_all(whole).await;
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
    fn what_is_too_large_passes_alone_where_that_is_asked_for() {
        let budget = ByteBudget::new(10);
        let mut large = budget.share();
        assert!(!large.grow(11));
        assert!(large.grow_within_or_alone(11));
        let mut other = budget.share();
        assert!(!other.grow_within_or_alone(1));
        drop(large);
        assert!(other.grow_within_or_alone(10));
        assert!(!other.grow_within_or_alone(1));
    }
}
