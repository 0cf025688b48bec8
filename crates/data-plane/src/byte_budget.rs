//! [`ByteBudget`]: limits the memory that one kind of data may occupy (P-BOUND).
//!
//! Each principal reserves through its own account, which may hold three times the bytes that remain
//! free. One account can therefore fill three quarters of a budget, and no number of them all of it
//! (P-SHARE).

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering, fence};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use thread_local::ThreadLocal;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// How long a partial reservation waits before it may exceed the budget.
const OVERDRAFT_DELAY: Duration = Duration::from_secs(1);

/// How many bytes an account may hold for each byte of the budget that is free.
const HELD_PER_FREE_BYTE: usize = 3;

/// The most accounts that a thread remembers.
const KNOWN_ACCOUNTS_MAX: usize = 1_024;

/// A byte limit from which callers reserve shares, or one principal's account in such a limit.
#[derive(Debug)]
pub struct ByteBudget {
    pool: Arc<Pool>,
    /// For an account, the bytes that it holds.
    account_bytes: Option<AtomicUsize>,
    accounts: Mutex<HashMap<String, Weak<Self>>>,
    /// The accounts that each thread has used, so that a request does not lock `accounts`.
    known_accounts: ThreadLocal<RefCell<HashMap<String, Arc<Self>>>>,
}

/// What a budget and its accounts have in common.
#[derive(Debug)]
struct Pool {
    used_bytes: AtomicUsize,
    bytes_max: usize,
    /// Notified when bytes are released. That takes a lock, so it is skipped without `waiters`.
    freed: Notify,
    waiters: AtomicUsize,
    /// Allows one share at a time to exceed the budget.
    overdraft: Arc<Semaphore>,
    /// One large item at a time may be held in addition to the budget.
    large_slot: Arc<Semaphore>,
}

impl Pool {
    /// Wakes the waiters after a release.
    fn notify_freed(&self) {
        // Pairs with the fence in `Waiter::new`: either this sees the waiter, or the waiter sees the free bytes.
        fence(Ordering::SeqCst);
        if self.waiters.load(Ordering::Relaxed) > 0 {
            self.freed.notify_waiters();
        }
    }
}

/// Counts as one of a pool's waiters until it is dropped.
struct Waiter<'a>(&'a Pool);

impl<'a> Waiter<'a> {
    fn new(pool: &'a Pool) -> Self {
        pool.waiters.fetch_add(1, Ordering::Relaxed);
        fence(Ordering::SeqCst);
        Self(pool)
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.waiters.fetch_sub(1, Ordering::Relaxed);
    }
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
        let pool = Pool {
            used_bytes: AtomicUsize::new(0),
            bytes_max,
            freed: Notify::new(),
            waiters: AtomicUsize::new(0),
            overdraft: Arc::new(Semaphore::new(1)),
            large_slot: Arc::new(Semaphore::new(1)),
        };
        Arc::new(Self {
            pool: Arc::new(pool),
            account_bytes: None,
            accounts: Mutex::default(),
            known_accounts: ThreadLocal::new(),
        })
    }

    /// Returns the account of `owner` in this budget.
    pub fn account(&self, owner: &str) -> Arc<Self> {
        let mut known = self.known_accounts.get_or_default().borrow_mut();
        if let Some(account) = known.get(owner) {
            return Arc::clone(account);
        }
        if known.len() >= KNOWN_ACCOUNTS_MAX {
            known.clear();
        }
        let account = self.find_or_open_account(owner);
        known.insert(owner.to_owned(), Arc::clone(&account));
        account
    }

    fn find_or_open_account(&self, owner: &str) -> Arc<Self> {
        let mut accounts = self.accounts.lock();
        if let Some(account) = accounts.get(owner).and_then(Weak::upgrade) {
            return account;
        }
        if accounts.len() == accounts.capacity() {
            accounts.retain(|_, account| account.strong_count() > 0);
        }
        let account = Arc::new(Self {
            pool: Arc::clone(&self.pool),
            account_bytes: Some(AtomicUsize::new(0)),
            accounts: Mutex::default(),
            known_accounts: ThreadLocal::new(),
        });
        accounts.insert(owner.to_owned(), Arc::downgrade(&account));
        account
    }

    /// Returns the most bytes that [`ByteShare::grow`] can ever reserve.
    pub fn capacity(&self) -> usize {
        self.allowance(0, 0)
    }

    /// Returns how many more bytes may be reserved while the budget holds `used`, and this account `own`.
    fn allowance(&self, used: usize, own: usize) -> usize {
        let free = self.pool.bytes_max.saturating_sub(used);
        match self.account_bytes {
            Some(_) => {
                free.saturating_mul(HELD_PER_FREE_BYTE).saturating_sub(own)
                    / (HELD_PER_FREE_BYTE + 1)
            }
            None => free,
        }
    }

    fn own_bytes(&self) -> usize {
        self.account_bytes
            .as_ref()
            .map_or(0, |it| it.load(Ordering::Relaxed))
    }

    /// The size of the budget.
    pub fn bytes_max(&self) -> usize {
        self.pool.bytes_max
    }

    /// Returns the number of reserved bytes.
    pub fn used_bytes(&self) -> usize {
        self.pool.used_bytes.load(Ordering::Relaxed)
    }

    /// Returns the number of available bytes.
    pub fn free_bytes(&self) -> usize {
        self.allowance(self.used_bytes(), self.own_bytes())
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
        self.reserve_if(more, |budget, used| {
            more <= budget.allowance(used, budget.own_bytes())
        })
    }

    /// Like [`ByteShare::grow`], for the next part of an item whose size the caller limits. An item that
    /// only its account is too small for takes the slot for large items.
    pub fn grow_part(&mut self, more: usize) -> bool {
        let (total, budget) = (self.bytes.saturating_add(more), &self.budget);
        let is_large = total > budget.capacity() && total <= budget.bytes_max();
        self.large_slot.is_some() || self.grow(more) || (is_large && self.try_grow_large(more))
    }

    /// Counts bytes that are allocated already and cannot be given up, even beyond the budget.
    pub fn charge(&mut self, more: usize) {
        self.reserve_if(more, |_, _| true);
    }

    /// Admits a large item without starving small ones. The item is charged to the budget if half of the budget
    /// stays free. Otherwise it takes the single slot outside the budget. Returns `false` if that slot is taken.
    pub fn try_grow_large(&mut self, more: usize) -> bool {
        let half = self.budget.pool.bytes_max / 2;
        if self.reserve_if(more, |_, used| used.saturating_add(more) <= half) {
            return true;
        }
        let slot = Arc::clone(&self.budget.pool.large_slot).try_acquire_owned();
        slot.map(|slot| self.large_slot = Some(slot)).is_ok()
    }

    /// Like [`ByteShare::try_grow_large`], but waits for the slot. The share must not hold a large item yet.
    pub async fn grow_large(&mut self, more: usize) {
        if !self.try_grow_large(more) {
            let slot = Arc::clone(&self.budget.pool.large_slot)
                .acquire_owned()
                .await;
            self.large_slot = slot.ok();
        }
    }

    /// Waits until `more` bytes are free and takes them. An item larger than the whole budget waits for the slot for
    /// large items instead.
    pub async fn grow_when_free(&mut self, more: usize) {
        if more > self.budget.capacity() {
            return self.grow_large(more).await;
        }
        if self.grow(more) {
            return;
        }
        let budget = Arc::clone(&self.budget);
        let _waiter = Waiter::new(&budget.pool);
        loop {
            let freed = budget.pool.freed.notified();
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
    /// after a delay. Those bytes are not counted, so that a sender that then stalls blocks no other.
    pub async fn grow_with_overdraft(&mut self, more: usize) {
        if self.bytes == 0 {
            return self.grow_when_free(more).await;
        }
        if self.overdraft.is_none() {
            let overdraft = Arc::clone(&self.budget.pool.overdraft);
            let acquire_overdraft = async {
                tokio::time::sleep(OVERDRAFT_DELAY).await;
                overdraft.acquire_owned().await
            };
            tokio::select! {
            biased;
            () = self.grow_when_free(more) => {}
            permit = acquire_overdraft => self.overdraft = permit.ok(), }
        }
    }

    /// Like [`ByteShare::grow`], but always succeeds while the budget is unused, so that an item
    /// larger than the whole budget can still proceed.
    pub fn grow_within_or_alone(&mut self, more: usize) -> bool {
        self.grow(more) || self.reserve_if(more, |_, used| used == 0)
    }

    fn reserve_if(&mut self, more: usize, is_allowed: impl Fn(&ByteBudget, usize) -> bool) -> bool {
        let fits = |used: usize| {
            let after = used.checked_add(more)?;
            is_allowed(&self.budget, used).then_some(after)
        };
        let used_bytes = &self.budget.pool.used_bytes;
        let result = used_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, fits);
        if result.is_ok() {
            self.bytes = self.bytes.saturating_add(more);
            if let Some(account) = &self.budget.account_bytes {
                account.fetch_add(more, Ordering::Relaxed);
            }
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
            .pool
            .used_bytes
            .fetch_sub(released, Ordering::Relaxed);
        self.bytes -= released;
        if let Some(account) = &self.budget.account_bytes {
            account.fetch_sub(released, Ordering::Relaxed);
        }
        if released > 0 {
            self.budget.pool.notify_freed();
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

    #[test]
    fn each_account_leaves_a_quarter_of_the_free_bytes_to_the_others() {
        let budget = ByteBudget::new(6_400);
        let mut shares = Vec::new();
        for (owner, expected) in [("a", 4_800), ("b", 1_200), ("c", 300)] {
            let mut share = budget.account(owner).share();
            assert!(share.grow(expected));
            assert!(!budget.account(owner).share().grow(1));
            shares.push(share);
        }
        shares.clear();
        let mut large = budget.account("c").share();
        assert!((0..64).all(|_| large.grow_part(100)));
        assert_eq!(budget.account("a").free_bytes(), 1_200);
    }

    #[test]
    fn account_is_the_same_on_every_thread_and_unused_ones_are_forgotten() {
        let budget = ByteBudget::new(400);
        let mut share = budget.account("a").share();
        assert!(share.grow(300));
        for number in 0..20 * KNOWN_ACCOUNTS_MAX {
            budget.account(&number.to_string());
        }
        assert!(budget.accounts.lock().len() < 8 * KNOWN_ACCOUNTS_MAX);
        assert_eq!(budget.account("a").free_bytes(), 0);
        std::thread::scope(|scope| {
            scope.spawn(|| assert_eq!(budget.account("a").free_bytes(), 0));
            scope.spawn(|| assert_eq!(budget.account("b").free_bytes(), 75));
        });
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 8)]
    async fn concurrent_waiters_are_all_woken_and_stay_within_the_budget() {
        let budget = ByteBudget::new(100);
        let mut tasks = tokio::task::JoinSet::new();
        for task in 0..8 {
            let budget = Arc::clone(&budget);
            tasks.spawn(async move {
                for round in 0..1_000 {
                    let mut share = budget.account(["a", "b", "c"][task % 3]).share();
                    share.grow_when_free(1 + round % 90).await;
                    assert!(budget.used_bytes() <= 100);
                    tokio::task::yield_now().await;
                }
            });
        }
        let finished = tokio::time::timeout(Duration::from_secs(120), tasks.join_all());
        finished.await.expect("a task was never woken");
        assert_eq!(budget.used_bytes(), 0);
        assert_eq!(budget.account("a").free_bytes(), 75);
    }
}
