//! The members and seeds of a node, as its elections read them.

use foca_core::{Broadcasts, Codec, State};

use crate::Addressable;
use crate::coordination::election::MemberTable;
use crate::node::Node;

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> MemberTable<I> for Node<I, C, B> {
    fn local(&self) -> &I {
        self.identity()
    }

    fn contains(&self, addr: &I::Addr) -> bool {
        self.member(addr).is_some()
    }

    fn has_left(&self, id: &I) -> bool {
        let known = self.member(id.addr());
        known.is_some_and(|member| member.id == *id && member.state == State::Left)
    }

    fn latest_generation(&self) -> u64 {
        let generations = self.all_members().map(|member| member.id.generation());
        generations.max().unwrap_or_default()
    }

    fn is_seed(&self, addr: &I::Addr) -> bool {
        self.announcer().schedule.lists(addr)
    }

    fn may_be_shut_out(&self) -> bool {
        let schedule = &self.announcer().schedule;
        !self.join_progress().has_met_peer() && schedule.may_list_several(self.identity().addr())
    }

    fn unresponsive_seeds(&self) -> Vec<String> {
        self.announcer().unresponsive(self.core())
    }
}
