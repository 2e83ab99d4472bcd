//! Compiles the protocol for the identities of the scenarios into this package.

use std::net::SocketAddr;

use foca_core::{Config, Instant};

use crate::wire::{Packet, exchange};
use crate::{Cluster, Id, Named, Node, Wide, formed, node};

type Form<I> = fn(u16, &Config, u64, fn(u16) -> I) -> Cluster<I>;

/// Nothing calls them from here.
#[used]
static CLUSTERS: (Form<Id>, Form<Wide>, Form<SocketAddr>) = (formed, formed, formed);

type Create<I> = fn(I, Config, u64) -> Node<I>;
type Exchange<I> = fn(&mut Node<I>, Instant, &Packet<I>) -> Vec<(String, Packet<I>)>;

/// Its address is none of a simulated network.
#[used]
static NODE: (Create<Named>, Exchange<Named>) = (node, exchange);
