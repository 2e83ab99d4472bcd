//! The default member identity, as a macro for `no_std` applications.

/// Defines `NodeId`, the identity that `foca-agent` and the runtimes use: a socket address and a
/// generation.
///
/// `foca-runtime` already exports this type. Use the macro in `no_std` applications; it requires
/// `foca-core`, and `serde` with the `derive` feature. It is a macro so that `foca-runtime` can add
/// a constructor that reads the clock.
///
/// ```
/// foca_codec::node_id!();
///
/// let id = NodeId::new(([10, 0, 0, 1], 7000).into(), 1);
/// assert_eq!(id.generation(), 1);
/// ```
#[macro_export]
macro_rules! node_id {
    () => {
        /// A member's identity: a socket address, and a generation that distinguishes successive
        /// processes at that address.
        ///
        /// The flow label and scope of an IPv6 address are dropped, because datagrams do not carry
        /// them. Link-local addresses are therefore not supported.
        #[derive(
            Clone,
            Copy,
            Debug,
            Eq,
            Hash,
            Ord,
            PartialEq,
            PartialOrd,
            ::serde::Deserialize,
            ::serde::Serialize,
        )]
        #[serde(from = "UncheckedNodeId")]
        pub struct NodeId {
            addr: ::core::net::SocketAddr,
            generation: u64,
        }

        #[allow(dead_code, reason = "callers may not use every method")]
        impl NodeId {
            /// Creates an identity. Each later process at the same address needs a higher
            /// generation.
            #[must_use]
            pub const fn new(addr: ::core::net::SocketAddr, generation: u64) -> Self {
                Self {
                    addr: Self::normalised(addr),
                    generation,
                }
            }

            /// Clears the flow label and scope of an IPv6 address.
            const fn normalised(addr: ::core::net::SocketAddr) -> ::core::net::SocketAddr {
                match addr {
                    ::core::net::SocketAddr::V4(_) => addr,
                    ::core::net::SocketAddr::V6(v6) => ::core::net::SocketAddr::V6(
                        ::core::net::SocketAddrV6::new(*v6.ip(), v6.port(), 0, 0),
                    ),
                }
            }

            /// Returns the address on which the member receives datagrams.
            #[must_use]
            pub const fn socket_addr(&self) -> ::core::net::SocketAddr {
                self.addr
            }

            /// Returns the generation, which is higher for each later process at the address.
            #[must_use]
            pub const fn generation(&self) -> u64 {
                self.generation
            }
        }

        impl ::foca_core::Identity for NodeId {
            type Addr = ::core::net::SocketAddr;

            fn addr(&self) -> &::core::net::SocketAddr {
                &self.addr
            }

            fn generation(&self) -> u64 {
                self.generation
            }

            fn renew(&self) -> ::core::option::Option<Self> {
                self.outrank(self.generation)
            }

            fn outrank(&self, generation: u64) -> ::core::option::Option<Self> {
                let generation = self.generation.max(generation).checked_add(1)?;
                Some(Self {
                    generation,
                    ..*self
                })
            }

            fn placeholder(addr: &::core::net::SocketAddr) -> Self {
                Self::new(*addr, 0)
            }
        }

        /// A deserialized identity whose IPv6 address has not been normalised yet.
        #[derive(::serde::Deserialize)]
        #[serde(rename = "NodeId")]
        struct UncheckedNodeId {
            addr: ::core::net::SocketAddr,
            generation: u64,
        }

        impl From<UncheckedNodeId> for NodeId {
            fn from(unchecked: UncheckedNodeId) -> Self {
                Self::new(unchecked.addr, unchecked.generation)
            }
        }
    };
}
