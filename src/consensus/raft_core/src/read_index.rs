//! Lets a follower obtain a read index in one round trip (ADR 68).
//!
//! A read index is valid if a quorum was still in the leader's term after the read began (Raft
//! thesis section 6.4). raft-rs always checks this with a round of heartbeats. But if a follower's
//! request carries its current term, the request proves the same as a heartbeat response from that
//! follower. In a group of three, the follower and the leader are a quorum, so the leader can
//! respond without sending heartbeats.
//!
//! Other requests need a round of heartbeats. Only one round is in flight, and the requests that
//! arrive meanwhile share the next.

use raft::eraftpb::{Entry, Message, MessageType};
use raft::{Raft, StateRole, Storage};

/// Returns a read index request to pass to this replica's `step`. The replica's term is sent in
/// `log_term`, because raft-rs requires `term` to be 0 in this message type. A leader that runs an
/// older version ignores `log_term` and sends a round of heartbeats as usual.
pub fn request(raft: &Raft<impl Storage>, context: &[u8]) -> Message {
    let mut entry = Entry::default();
    entry.data = context.to_vec().into();
    let mut request = Message::default();
    request.set_msg_type(MessageType::MsgReadIndex);
    request.log_term = raft.term;
    request.mut_entries().push(entry);
    request
}

/// Returns the response to `request` if it is a read index request that needs no heartbeats.
pub fn confirm(raft: &Raft<impl Storage>, request: &Message) -> Option<Message> {
    let is_confirmed = request.get_msg_type() == MessageType::MsgReadIndex
        && raft.state == StateRole::Leader
        && request.log_term == raft.term
        // Until the leader commits in its term, its commit index may be behind an earlier leader's.
        && raft.commit_to_current_term()
        // Ignores learners, and requires both majorities of a joint configuration.
        && raft.prs().has_quorum(&[raft.id, request.from].into_iter().collect());
    if !is_confirmed {
        return None;
    }
    let mut response = Message::default();
    response.set_msg_type(MessageType::MsgReadIndexResp);
    response.from = raft.id;
    response.to = request.from;
    response.term = raft.term;
    response.index = raft.raft_log.committed;
    response.entries = request.entries.clone();
    Some(response)
}

/// The leader's state before it steps a message.
pub struct Before {
    message_count: usize,
    read_count: usize,
}

impl Before {
    pub fn of(raft: &Raft<impl Storage>) -> Self {
        Self {
            message_count: raft.msgs.len(),
            read_count: raft.pending_read_count(),
        }
    }
}

/// Call after stepping a message. raft-rs sends heartbeats to all replicas for each read index
/// request. This holds them back while a round is in flight, and starts the next when that ends. If
/// a round is lost, the periodic heartbeats take its place.
pub fn share_heartbeats(raft: &mut Raft<impl Storage>, before: Before) {
    let read_count = raft.pending_read_count();
    if read_count == before.read_count || read_count == 0 {
        return;
    }
    let is_heartbeat = |m: &Message| m.get_msg_type() == MessageType::MsgHeartbeat;
    let has_round_ended = read_count < before.read_count;
    if has_round_ended {
        raft.bcast_heartbeat();
    }
    let mut added = raft.msgs.split_off(before.message_count);
    let is_in_flight =
        before.read_count > 0 && !has_round_ended && !raft.msgs.iter().any(is_heartbeat);
    // The responses of learners do not count.
    let voters = raft.prs().conf().voters();
    added.retain(|m| !is_heartbeat(m) || (!is_in_flight && voters.contains(m.to)));
    let is_superseded = |old: &Message| added.iter().any(|m| is_heartbeat(m) && m.to == old.to);
    raft.msgs.retain(|m| !is_heartbeat(m) || !is_superseded(m));
    raft.msgs.append(&mut added);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::tests::{entry, leader, message, step};
    use crate::ffi::{Membership, Outcome, Ready};
    use crate::membership::changes_to;
    use crate::node::Node;
    use protobuf::Message as _;
    use raft::eraftpb::ConfChangeV2;
    use MessageType::*;

    /// Returns the messages that `node` sends immediately, before its Raft state is persisted.
    fn sent(node: &mut Node) -> Vec<Message> {
        let mut ready = Ready::default();
        node.take_ready_to(&mut ready, &mut Vec::new(), &mut Vec::new());
        node.on_persisted(ready.number);
        ready
            .messages
            .iter()
            .map(|m| Message::parse_from_bytes(&m.bytes).unwrap())
            .collect()
    }

    /// Returns the leader of {1, 2, 3} in term 2, with entry 11 of that term committed.
    fn established_leader() -> Box<Node> {
        let mut node = leader();
        let mut ack = message(MsgAppendResponse, 2);
        ack.index = 11;
        assert_eq!(step(&mut node, ack), Outcome::Ok);
        sent(&mut node);
        node
    }

    fn change_members(node: &mut Node, voters: &[u64], learners: &[u64]) {
        let target = Membership {
            voters: voters.to_vec(),
            learners: learners.to_vec(),
            ..Default::default()
        };
        let mut change = ConfChangeV2::default();
        change.set_changes(changes_to(&node.membership(), &target).into());
        let data = change.write_to_bytes().unwrap();
        let outcome = node.apply_conf_change(&data, &mut Membership::default(), &mut Vec::new());
        assert_eq!(outcome, Outcome::Ok);
        sent(node);
    }

    /// Returns the types of the messages sent after a read index request from `from` in `term`.
    fn send_request(node: &mut Node, from: u64, term: u64) -> Vec<MessageType> {
        let mut request = message(MsgReadIndex, 0);
        request.from = from;
        request.log_term = term;
        request.mut_entries().push(entry(0, 0));
        assert_eq!(step(node, request), Outcome::Ok);
        sent(node).iter().map(|m| m.get_msg_type()).collect()
    }

    #[test]
    fn voter_in_the_same_term_gets_an_immediate_response() {
        assert_eq!(
            send_request(&mut established_leader(), 2, 2),
            [MsgReadIndexResp]
        );
    }

    #[test]
    fn request_with_a_different_or_missing_term_needs_heartbeats() {
        for term in [0, 1, 3] {
            assert_eq!(
                send_request(&mut established_leader(), 2, term),
                [MsgHeartbeat; 2]
            );
        }
    }

    #[test]
    fn leader_must_have_committed_in_its_term() {
        assert_eq!(send_request(&mut leader(), 2, 2), []);
    }

    #[test]
    fn learner_needs_heartbeats_to_the_voters() {
        let mut node = established_leader();
        change_members(&mut node, &[1, 2, 3], &[4]);
        assert_eq!(send_request(&mut node, 4, 2), [MsgHeartbeat; 2]);
    }

    #[test]
    fn requests_that_arrive_during_a_round_share_the_next() {
        let mut node = established_leader();
        change_members(&mut node, &[1, 2, 3], &[4, 5, 6]);
        let mut exchange = |m: Message| {
            assert_eq!(step(&mut node, m), Outcome::Ok);
            sent(&mut node)
        };
        let request = |from: u64| {
            let mut request = message(MsgReadIndex, 0);
            request.from = from;
            request.mut_entries().push(entry(0, 0));
            request.mut_entries()[0].data = vec![from as u8].into();
            request
        };
        let response = |heartbeat: &Message| {
            let mut response = message(MsgHeartbeatResponse, 2);
            response.from = heartbeat.to;
            response.context = heartbeat.context.clone();
            response
        };
        let of_type = |messages: &[Message], kind| -> Vec<Message> {
            let is_wanted = |m: &&Message| m.get_msg_type() == kind;
            messages.iter().filter(is_wanted).cloned().collect()
        };
        let confirmed = |messages: &[Message]| -> Vec<u64> {
            let responses = of_type(messages, MsgReadIndexResp);
            responses.iter().map(|m| m.to).collect()
        };

        let first = exchange(request(4));
        assert_eq!(first.len(), 2);
        assert_eq!(exchange(request(5)), []);
        assert_eq!(exchange(request(6)), []);
        // A round confirms only the requests that arrived before it began.
        let messages = exchange(response(&first[0]));
        assert_eq!(confirmed(&messages), [4]);
        assert!(confirmed(&exchange(response(&first[1]))).is_empty());
        let second = of_type(&messages, MsgHeartbeat);
        assert_eq!(second.len(), 2);
        let messages = exchange(response(&second[1]));
        assert_eq!(confirmed(&messages), [5, 6]);
        assert_eq!(of_type(&messages, MsgHeartbeat), []);
    }

    #[test]
    fn joint_configuration_needs_both_majorities() {
        let mut node = established_leader();
        change_members(&mut node, &[1, 2, 4], &[]);
        assert!(node.status().is_joint);
        assert_eq!(send_request(&mut node, 2, 2), [MsgReadIndexResp]);
        assert_eq!(send_request(&mut node, 3, 2), [MsgHeartbeat; 3]);
        assert_eq!(send_request(&mut node, 4, 2), [MsgHeartbeat; 3]);
    }

    #[test]
    fn follower_sends_its_term_before_the_term_is_persisted() {
        let mut node = established_leader();
        // An append from term 3 turns the node into a follower.
        let mut append = message(MsgAppend, 3);
        (append.index, append.log_term, append.commit) = (11, 2, 12);
        append.mut_entries().push(entry(12, 3));
        assert_eq!(step(&mut node, append), Outcome::Ok);
        assert_eq!(node.read_index(b"context"), Outcome::Ok);
        let requests = sent(&mut node);
        assert_eq!(requests.len(), 1);
        let request = &requests[0];
        assert_eq!(
            (request.get_msg_type(), request.to, request.log_term),
            (MsgReadIndex, 2, 3)
        );
    }
}
