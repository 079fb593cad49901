//! Sends entries from the on-disk log to followers that lag behind the in-memory cache.
//!
//! raft-rs asks `LogCache` for these entries on every append response and heartbeat response, even
//! while a disk read for them is in flight. To avoid duplicate reads, `LogCache` returns no
//! entries, and this module decides when to read and send them. When raft-rs gets no entries, it
//! sends an empty append, which checks whether the follower received the earlier entries.
//!
//! A `Fetch` is one read of the on-disk log, and a block is the range of entries that it returns.
//! Each follower has at most one `Fetch` in flight and at most two unacknowledged blocks.

use std::collections::BTreeMap;

use raft::eraftpb::{Entry, MessageType};
use raft::{Progress, ProgressState, Raft, StateRole, INVALID_INDEX};

use crate::ffi::Fetch;
use crate::log_cache::LogCache;

#[derive(Default)]
struct Follower {
    /// ID of the read in flight.
    fetch: Option<u64>,
    /// First index of the last block sent.
    sent_first: u64,
    /// The follower's match index.
    matched: u64,
    /// Number of times the block that starts at `matched + 1` was sent.
    sent_count: u32,
    /// Number of times raft-rs has asked for that block since it was last sent.
    request_count: u32,
}

impl Follower {
    /// Returns true if the entries starting at `first` should be read now.
    fn should_fetch(&mut self, first: u64, progress: &Progress) -> bool {
        if self.matched != progress.matched {
            self.matched = progress.matched;
            self.sent_count = 0;
        }
        if self.fetch.is_some() {
            return false;
        }
        if first > self.matched + 1 {
            // An earlier block is unacknowledged. Send a second one, unless the leader is still
            // probing for the end of the follower's log or the earlier block had to be resent.
            return progress.state == ProgressState::Replicate
                && self.sent_first <= self.matched + 1
                && self.sent_count <= 1;
        }
        // If the block was lost once, resend it immediately. Repeated losses may mean that the
        // follower is overloaded and drops entries, so back off exponentially, up to about 32
        // heartbeat intervals.
        self.request_count += 1;
        self.request_count >= (1 << self.sent_count.min(6)) >> 1
    }

    fn record_sent(&mut self, first: u64) {
        self.sent_first = first;
        if first == self.matched + 1 {
            self.sent_count += 1;
            self.request_count = 0;
        }
    }
}

#[derive(Default)]
pub struct CatchUp {
    /// The term for which `followers` is valid.
    term: u64,
    followers: BTreeMap<u64, Follower>,
    next_fetch: u64,
}

/// Drops the unsent empty appends for follower `to`. raft-rs would otherwise add the next entries
/// to such a message, even if its `index` (prevLogIndex) no longer precedes those entries.
pub fn drop_empty_appends(raft: &mut Raft<LogCache>, to: u64) {
    raft.msgs.retain(|m| {
        m.to != to || m.get_msg_type() != MessageType::MsgAppend || !m.entries.is_empty()
    });
}

impl CatchUp {
    /// Returns the log reads to start now.
    pub fn take_fetches(&mut self, raft: &mut Raft<LogCache>) -> Vec<Fetch> {
        if !raft.mut_store().take_entries_request() || raft.state != StateRole::Leader {
            return Vec::new();
        }
        if self.term != raft.term {
            self.term = raft.term;
            self.followers.clear();
        }
        self.followers.retain(|id, _| raft.prs().get(*id).is_some());
        let mut fetches = Vec::new();
        for (id, progress) in raft.prs().iter() {
            let first = progress.next_idx;
            if *id == raft.id
                || progress.is_paused()
                || progress.pending_request_snapshot != INVALID_INDEX
                || !raft.store().is_uncached(first)
            {
                continue;
            }
            let follower = self.followers.entry(*id).or_default();
            if !follower.should_fetch(first, progress) {
                continue;
            }
            self.next_fetch += 1;
            follower.fetch = Some(self.next_fetch);
            fetches.push(Fetch {
                id: self.next_fetch,
                first_index: first,
                last_index: raft.store().last_uncached_index(),
                bytes_max: raft.max_msg_size,
            });
        }
        fetches
    }

    /// Sends the fetched entries to their follower. `entries` is empty if the read failed.
    pub fn on_fetched(&mut self, raft: &mut Raft<LogCache>, fetch: u64, entries: Vec<Entry>) {
        let Some((id, follower)) = self.followers.iter_mut().find(|f| f.1.fetch == Some(fetch))
        else {
            return;
        };
        follower.fetch = None;
        if raft.state != StateRole::Leader || raft.term != self.term || entries.is_empty() {
            return;
        }
        let range = entries[0].index..entries[0].index + entries.len() as u64;
        raft.mut_store().set_fetched(entries);
        while let Some(progress) = raft.mut_prs().get_mut(*id) {
            let next = progress.next_idx;
            // The end of the follower's log is known, so leave the Probe state, in which raft-rs
            // would resend the entries after every heartbeat. If the entries are lost, the follower
            // rejects the next empty append.
            if progress.state == ProgressState::Probe && next == progress.matched + 1 {
                progress.become_replicate();
            }
            let may_send = progress.state == ProgressState::Replicate && !progress.is_paused();
            if !may_send || !range.contains(&next) {
                break;
            }
            drop_empty_appends(raft, *id);
            raft.send_append(*id);
            if raft.prs().get(*id).map_or(true, |p| p.next_idx == next) {
                break;
            }
            if next == range.start {
                follower.record_sent(next);
            }
        }
        raft.mut_store().clear_fetched();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::tests::{entry, leader, message, step};
    use crate::codec;
    use crate::ffi::{Outcome, Ready};
    use crate::node::Node;
    use protobuf::Message as _;
    use raft::eraftpb::Message;

    /// Follower 2 acknowledges the log up to `index`.
    fn acknowledge(node: &mut Node, index: u64) {
        let mut m = message(MessageType::MsgAppendResponse, 2);
        m.index = index;
        assert_eq!(step(node, m), Outcome::Ok);
    }

    /// Follower 2 rejects the append after `index`, because its log ends at `last`.
    fn reject(node: &mut Node, index: u64, last: u64) {
        let mut m = message(MessageType::MsgAppendResponse, 2);
        (m.reject, m.index, m.reject_hint, m.log_term) = (true, index, last, 1);
        assert_eq!(step(node, m), Outcome::Ok);
    }

    /// Returns the indexes of the entries sent to follower 2.
    fn sent(node: &mut Node) -> Vec<u64> {
        let mut ready = Ready::default();
        node.take_ready_to(&mut ready, &mut Vec::new(), &mut Vec::new());
        node.on_persisted(ready.number);
        let all = ready.messages.iter().chain(&ready.messages_after_persist);
        all.filter(|m| m.to == 2)
            .flat_map(|m| Message::parse_from_bytes(&m.bytes).unwrap().take_entries())
            .map(|e| e.index)
            .collect()
    }

    fn fetched(node: &mut Node, fetch: &Fetch, last: u64) {
        let entries: Vec<_> = (fetch.first_index..=last).map(|i| entry(i, 1)).collect();
        let mut bytes = Vec::new();
        codec::encode(&entries, &mut bytes);
        assert_eq!(
            node.on_fetched(fetch.id, fetch.first_index, &bytes),
            Outcome::Ok
        );
    }

    fn first_indexes(fetches: &[Fetch]) -> Vec<u64> {
        fetches.iter().map(|f| f.first_index).collect()
    }

    #[test]
    fn each_block_is_read_once_despite_repeated_requests() {
        let mut node = leader();
        sent(&mut node);
        reject(&mut node, 10, 3);
        assert!(
            node.take_fetches().is_empty(),
            "the end of the follower's log is not known yet"
        );
        acknowledge(&mut node, 3);
        let fetch = node.take_fetches();
        assert_eq!((first_indexes(&fetch), fetch[0].last_index), (vec![4], 10));
        for _ in 0..100 {
            step(&mut node, message(MessageType::MsgHeartbeatResponse, 2));
            assert!(node.take_fetches().is_empty());
        }
        fetched(&mut node, &fetch[0], 5);
        assert_eq!(sent(&mut node), [4, 5]);
        let fetch = node.take_fetches();
        assert_eq!(first_indexes(&fetch), [6]);
        fetched(&mut node, &fetch[0], 7);
        assert_eq!(sent(&mut node), [6, 7]);
        assert!(node.take_fetches().is_empty(), "two blocks are in flight");
        acknowledge(&mut node, 5);
        assert_eq!(first_indexes(&node.take_fetches()), [8]);
    }

    #[test]
    fn repeatedly_dropped_block_is_resent_with_backoff() {
        let mut node = leader();
        sent(&mut node);
        reject(&mut node, 10, 3);
        acknowledge(&mut node, 3);
        let mut count = 0;
        for _ in 0..200 {
            for fetch in node.take_fetches() {
                fetched(&mut node, &fetch, fetch.first_index);
                count += 1;
            }
            let next = node.progress()[1].next;
            if next > 4 {
                reject(&mut node, next - 1, 3);
            }
            step(&mut node, message(MessageType::MsgHeartbeatResponse, 2));
            sent(&mut node);
        }
        assert!((5..20).contains(&count), "{count}");
        acknowledge(&mut node, 4);
        assert_eq!(first_indexes(&node.take_fetches()), [5]);
    }
}
