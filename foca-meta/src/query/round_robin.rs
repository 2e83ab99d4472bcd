//! Fair queueing: one queue per key, served in turn.

use alloc::collections::{BTreeMap, VecDeque};

pub(super) struct RoundRobin<K, T> {
    queues: BTreeMap<K, VecDeque<T>>,
    /// The keys of `queues`, in the order in which they are served.
    turns: VecDeque<K>,
}

impl<K: Clone + Ord, T> RoundRobin<K, T> {
    pub(super) const fn new() -> Self {
        Self {
            queues: BTreeMap::new(),
            turns: VecDeque::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.turns.is_empty()
    }

    /// Returns the number of keys that have items.
    pub(super) fn len(&self) -> usize {
        self.turns.len()
    }

    pub(super) fn iter(&self, key: &K) -> impl Iterator<Item = &T> {
        self.queues.get(key).into_iter().flatten()
    }

    /// Appends an item to a key's queue. A queue that was empty gets the last turn.
    pub(super) fn push(&mut self, key: &K, item: T) {
        match self.queues.get_mut(key) {
            Some(queue) => queue.push_back(item),
            None => self.requeue(key, VecDeque::from([item])),
        }
    }

    /// Removes the queue whose turn it is.
    pub(super) fn pop(&mut self) -> Option<(K, VecDeque<T>)> {
        self.queues.remove_entry(&self.turns.pop_front()?)
    }

    /// Gives the last turn to what is left of the queue that `pop` has just returned.
    pub(super) fn requeue(&mut self, key: &K, queue: VecDeque<T>) {
        if !queue.is_empty() {
            self.queues.insert(key.clone(), queue);
            self.turns.push_back(key.clone());
        }
    }

    pub(super) fn retain(&mut self, mut keep: impl FnMut(&K, &T) -> bool) {
        self.queues.retain(|key, queue| {
            queue.retain(|item| keep(key, item));
            !queue.is_empty()
        });
        self.turns.retain(|key| self.queues.contains_key(key));
        self.turns.shrink_to_fit();
    }
}
