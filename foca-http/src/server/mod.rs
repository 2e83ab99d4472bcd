//! A small server with a bound for everything that others can make it do.

mod connection;
mod limits;
mod listener;
#[cfg(test)]
mod tests;
mod timeout_io;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;
use tower_service::Service;

use crate::{Body, Refused, Why};

use connection::{Connection, StreamSlots};
pub use limits::{Bounds, HEAD_BYTES_MAX};
pub use listener::Listener;

/// Pause after the system refused to accept a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Answers requests on a listener, for as long as the returned future is polled. It needs a tokio runtime with I/O and
/// time.
///
/// Each connection is for one request (HTTP/1). The service gets it with its whole body, which is empty if the
/// [`Bounds`] allow none. Any service that answers with a [`Body`] will do, such as a [`Board`](crate::Board), or one
/// that has more routes and passes the others on to it.
pub async fn serve<L, S>(listener: L, service: S, bounds: Bounds, refused: Refused)
where
    L: Listener,
    S: Service<Request<Bytes>, Response = Response<Body>, Error = Infallible>,
    S: Clone + Send + Sync + 'static,
    S::Future: Send,
{
    let streams = StreamSlots::new(bounds.streams_max);
    let mut tasks = JoinSet::new();
    let mut open = VecDeque::new();
    loop {
        let Ok(stream) = listener.accept().await else {
            refused.count(Why::Accept);
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        while tasks.try_join_next().is_some() {}
        make_room(&mut open, bounds.connections_max.max(1), &refused);
        let connection = Arc::new(Connection::new(&bounds, &refused, &streams));
        let state = Arc::downgrade(&connection);
        // Of one type, because the compiler writes the scheduler again for each.
        let task: Pin<Box<dyn Future<Output = ()> + Send>> =
            Box::pin(connection::attend(stream, service.clone(), connection));
        let task = tasks.spawn(task);
        open.push_back((task, state));
    }
}

/// Closes the oldest connections that are no streams, until another one fits.
fn make_room(
    open: &mut VecDeque<(AbortHandle, Weak<Connection>)>,
    connections_max: usize,
    refused: &Refused,
) {
    open.retain(|(_, state)| state.strong_count() > 0);
    while open.len() >= connections_max {
        let has_slot =
            |state: &Weak<Connection>| state.upgrade().is_some_and(|state| state.has_slot());
        let oldest = open.iter().position(|(_, state)| !has_slot(state));
        // If all are streams, it is one of them.
        if let Some((task, _)) = open.remove(oldest.unwrap_or_default()) {
            task.abort();
            refused.count(Why::Connections);
        }
    }
}
