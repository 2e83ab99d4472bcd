//! Sustained queries, events and tag changes among three members on loopback, beside a UDP echo.
//!
//! Prints rows of a Markdown table. The only argument is the seconds per row, of which the second
//! half is measured. `load.py` measures the same in Python.

use std::error::Error;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use foca_runtime_tokio::metadata::MetaSettings;
use foca_runtime_tokio::{Addresses, Handle, join};
use tokio::net::UdpSocket;
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until, timeout};

type Result<T = ()> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

const CALLERS: usize = 16;
const TIMEOUT: Duration = Duration::from_secs(10);

/// Response sizes, and about the highest rate limits for them that the response cache sustains.
const RAISED_LIMITS: [(&str, usize, u32); 2] = [
    ("queries, 16-byte responses, 600 kB/s", 16, 600_000),
    ("queries, 1,000-byte responses, 4 MB/s", 1_000, 4_000_000),
];

/// The pause between tag changes, and after a rejected event.
const PAUSE: Duration = Duration::from_millis(1);

/// One row of the table.
#[derive(Clone)]
struct Row {
    start: Instant,
    duration: Duration,
    latencies: Arc<Mutex<Vec<Duration>>>,
}

impl Row {
    fn new(duration: Duration) -> Self {
        Self {
            start: Instant::now(),
            duration,
            latencies: Arc::default(),
        }
    }

    fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// Records that something has arrived that was sent at `sent`.
    fn record(&self, sent: Duration) {
        let now = self.now();
        if now >= self.duration / 2 {
            let mut latencies = self
                .latencies
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            latencies.push(now - sent);
        }
    }

    /// Runs the tasks, which end only with an error, and prints the row.
    async fn finish(self, name: &str, mut tasks: JoinSet<Result>) -> Result {
        tokio::select! {
            Some(ended) = tasks.join_next() => return Err(format!("{name}: {ended:?}").into()),
            () = sleep_until((self.start + self.duration).into()) => tasks.shutdown().await,
        }
        let mut latencies = self
            .latencies
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        latencies.sort_unstable();
        let rate = latencies.len() as f64 / (self.duration / 2).as_secs_f64();
        let millis = |percent| {
            let latency = latencies.get(latencies.len().saturating_sub(1) * percent / 100);
            latency
                .map(|latency: &Duration| latency.as_secs_f64() * 1e3)
                .ok_or("nothing arrived")
        };
        println!(
            "| {name} | Rust | {rate:.0} | {:.2} | {:.2} | {:.2} |",
            millis(50)?,
            millis(99)?,
            millis(100)?
        );
        Ok(())
    }
}

async fn echo(duration: Duration) -> Result {
    let server = UdpSocket::bind("127.0.0.1:0").await?;
    let addr = server.local_addr()?;
    let row = Row::new(duration);
    let mut tasks = JoinSet::<Result>::new();
    tasks.spawn(async move {
        let mut buffer = [0; 16];
        loop {
            let (_, from) = server.recv_from(&mut buffer).await?;
            server.send_to(&buffer, from).await?;
        }
    });
    for _ in 0..CALLERS {
        let (socket, row) = (UdpSocket::bind("127.0.0.1:0").await?, row.clone());
        tasks.spawn(async move {
            loop {
                let sent = row.now();
                socket.send_to(&[0; 16], addr).await?;
                timeout(TIMEOUT, socket.recv(&mut [0; 16])).await??;
                row.record(sent);
            }
        });
    }
    row.finish("UDP echo, 16 bytes", tasks).await
}

/// Returns three members that know each other.
async fn cluster(settings: &MetaSettings) -> Result<Vec<Handle>> {
    let mut nodes = Vec::<Handle>::new();
    for _ in 0..3 {
        let seed = nodes
            .first()
            .map(|seed| seed.identity().socket_addr().to_string());
        let addrs = Addresses::new()
            .bind("127.0.0.1:0")?
            .seeds(seed.as_deref())?;
        let (node, _) = join(addrs, |config| config.meta_settings(settings.clone())).await?;
        nodes.push(node);
    }
    let converged = async {
        while nodes.iter().any(|node| node.members().len() < 2) {
            sleep(PAUSE).await;
        }
    };
    timeout(TIMEOUT, converged).await?;
    Ok(nodes)
}

async fn queries(name: &str, bytes: usize, settings: &MetaSettings, duration: Duration) -> Result {
    let nodes = cluster(settings).await?;
    let row = Row::new(duration);
    let mut tasks = JoinSet::<Result>::new();
    let mut queries = nodes[0].queries();
    tasks.spawn(async move {
        while let Some(query) = queries.next().await {
            query.respond(vec![0; bytes])?;
        }
        Ok(())
    });
    for _ in 0..CALLERS {
        let (node, responder, row) = (nodes[1].clone(), nodes[0].identity(), row.clone());
        tasks.spawn(async move {
            loop {
                let sent = row.now();
                node.query(&responder, "get", b"key", TIMEOUT).await?;
                row.record(sent);
            }
        });
    }
    row.finish(name, tasks).await?;
    nodes.iter().for_each(Handle::stop);
    Ok(())
}

async fn events(duration: Duration) -> Result {
    let nodes = cluster(&MetaSettings::default()).await?;
    let row = Row::new(duration);
    let mut tasks = JoinSet::<Result>::new();
    let (mut events, reader) = (nodes[1].user_events::<Duration>(), row.clone());
    tasks.spawn(async move {
        while let Some(event) = events.next().await {
            reader.record(event.value);
        }
        Ok(())
    });
    let (node, sender) = (nodes[0].clone(), row.clone());
    tasks.spawn(async move {
        loop {
            while node.send_event(&sender.now()).is_ok() {}
            sleep(PAUSE).await;
        }
    });
    row.finish("events", tasks).await?;
    nodes.iter().for_each(Handle::stop);
    Ok(())
}

async fn tags(duration: Duration) -> Result {
    let nodes = cluster(&MetaSettings::default()).await?;
    let row = Row::new(duration);
    let mut tasks = JoinSet::<Result>::new();
    let (mut updates, reader) = (nodes[1].watch(), row.clone());
    tasks.spawn(async move {
        while let Some(update) = updates.next().await {
            let members = update.view.iter();
            let sent = members.filter_map(|member| member.tags().get("sent")?.parse().ok());
            sent.for_each(|micros| reader.record(Duration::from_micros(micros)));
        }
        Ok(())
    });
    let (node, sender) = (nodes[0].clone(), row.clone());
    tasks.spawn(async move {
        loop {
            node.set_tag("sent", sender.now().as_micros().to_string())?;
            sleep(PAUSE).await;
        }
    });
    row.finish("tag changes that a peer sees", tasks).await?;
    nodes.iter().for_each(Handle::stop);
    Ok(())
}

#[tokio::main]
async fn main() -> Result {
    let seconds = std::env::args()
        .nth(1)
        .map_or(Ok(30.0), |seconds| seconds.parse())?;
    let duration = Duration::try_from_secs_f64(seconds)?;
    let mut settings = MetaSettings::default();
    echo(duration).await?;
    queries("queries, 16-byte responses", 16, &settings, duration).await?;
    queries("queries, 1,000-byte responses", 1_000, &settings, duration).await?;
    for (name, bytes, limit) in RAISED_LIMITS {
        settings.answers_bytes_per_second = limit.try_into()?;
        queries(name, bytes, &settings, duration).await?;
    }
    events(duration).await?;
    tags(duration).await
}
