//! Instantiations of the protocol for the test identities, shared by all test binaries.

use std::net::SocketAddr;

use foca_core::{Config, Instant};

use crate::wire::{Packet, exchange};
use crate::{Cluster, Id, NamedId, Node, VarLenId, form_cluster, node};

type Form<I> = fn(u16, &Config, u64, fn(u16) -> I) -> Cluster<I>;

/// Forces code generation for simulated clusters. Never called.
#[used]
static CLUSTERS: (Form<Id>, Form<VarLenId>, Form<SocketAddr>) =
    (form_cluster, form_cluster, form_cluster);

type Create<I> = fn(I, Config, u64) -> Node<I>;
type Exchange<I> = fn(&mut Node<I>, Instant, &Packet<I>) -> Vec<(String, Packet<I>)>;

/// Forces code generation for a standalone node with `NamedId` identities. It cannot be part of a
/// cluster, because the simulated network does not support string addresses.
#[used]
static NODE: (Create<NamedId>, Exchange<NamedId>) = (node, exchange);
