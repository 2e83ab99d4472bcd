//! The interface between the driver and an executor, and socket helpers.
//!
//! To replace UDP, implement [`Transport`] and pass it to `spawn_transport` of your executor's
//! crate. To support another executor, implement [`Io`] and pass it to
//! [`start`](crate::start).

pub(crate) mod adapter;
pub(crate) mod advertised_addr;
pub(crate) mod bind;
pub(crate) mod clock;
pub(crate) mod icmp;
pub(crate) mod selection;
pub(crate) mod send_grace;
pub(crate) mod socket_error;
pub(crate) mod sockets;
pub(crate) mod system_suspend;
pub(crate) mod transport;

pub use foca_core::Instant;

pub use crate::io::adapter::{Io, WriteMetrics, poll_nonblocking};
pub use crate::io::advertised_addr::advertised;
pub use crate::io::bind::bind_udp;
pub use crate::io::clock::{Clock, TimeSource};
pub use crate::io::icmp::{enable_icmp_errors, recv_icmp_error, retry_on_icmp_error};
pub use crate::io::selection::BoundSockets;
pub use crate::io::socket_error::{SocketError, SocketErrors};
pub use crate::io::sockets::Sockets;
pub use crate::io::system_suspend::suspended;
pub use crate::io::transport::{Transport, TransportIo};
