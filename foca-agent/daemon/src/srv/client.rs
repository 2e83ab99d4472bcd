//! A blocking DNS client for SRV queries, which the system resolver does not offer portably.
//!
//! A complete resolver, such as hickory, would add 57 crates for this one kind of query.

use std::fs;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, ToSocketAddrs as _, UdpSocket};
use std::time::{Duration, Instant};

use foca_agent_api::address::wildcard;
use simple_dns::rdata::{OPT, RData};
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE, header_buffer};

const RESOLV_CONF: &str = "/etc/resolv.conf";
const DNS_PORT: u16 = 53;

/// Maximum values of the `timeout` and `attempts` options, as in resolv.conf(5).
const TIMEOUT_SECS_MAX: u32 = 30;
const ATTEMPTS_MAX: u32 = 5;

/// The response size that EDNS queries allow, which avoids fragmentation on most paths.
const EDNS_BYTES: u16 = 1_232;

/// Size of the receive buffer, which leaves room for servers that exceed the allowed size.
const DATAGRAM_BYTES_MAX: usize = 4_096;

/// An SRV record.
pub(super) struct Record {
    pub(super) priority: u16,
    pub(super) port: u16,
    /// A fully qualified host name, with its trailing dot.
    pub(super) target: String,
    /// The target's addresses from the additional section, which may lack some or all.
    pub(super) ips: Vec<IpAddr>,
}

/// A DNS client that uses the system's name servers, search domains and resolver options.
pub(super) struct Client(resolv_conf::Config);

impl Client {
    pub(super) fn from_system() -> io::Result<Self> {
        let text = fs::read(RESOLV_CONF).map_err(|error| {
            let problem = format!("SRV lookups need the name servers in {RESOLV_CONF}: {error}");
            io::Error::new(error.kind(), problem)
        })?;
        Ok(Self::from_config(&text))
    }

    /// Returns a client for this content of `resolv.conf`.
    pub(super) fn from_config(text: &[u8]) -> Self {
        // The system resolver also ignores lines that it does not understand.
        let (config, _) = resolv_conf::Config::parse_with_errors(text);
        Self(config)
    }

    /// Looks up `name` with each search domain in turn, and returns the SRV records of the first
    /// lookup that finds any.
    pub(super) fn lookup(&self, name: &str) -> io::Result<Vec<Record>> {
        let mut failure = io::Error::new(ErrorKind::NotFound, "no SRV records");
        for candidate in self.search_list(name) {
            // Like the system resolver, try no further search domain after a timeout.
            if failure.kind() == ErrorKind::TimedOut && candidate != name {
                continue;
            }
            match self.query(&candidate) {
                Ok(records) if records.is_empty() => {}
                Ok(records) => return Ok(records),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// Returns the fully qualified names to try, in the order that resolv.conf(5) specifies.
    fn search_list(&self, name: &str) -> Vec<String> {
        if let Some(absolute) = name.strip_suffix('.') {
            return vec![absolute.to_owned()];
        }
        let mut names: Vec<String> = self
            .0
            .get_last_search_or_domain()
            .map(|domain| domain.trim_matches('.'))
            .filter(|domain| !domain.is_empty())
            .map(|domain| format!("{name}.{domain}"))
            .collect();
        let is_qualified = name.matches('.').count() >= self.0.ndots as usize;
        let index = if is_qualified { 0 } else { names.len() };
        names.insert(index, name.to_owned());
        names
    }

    /// Asks the name servers in turn for the SRV records of `name`, until one returns them or
    /// confirms that there are none.
    fn query(&self, name: &str) -> io::Result<Vec<Record>> {
        let timeout = Duration::from_secs(self.0.timeout.clamp(1, TIMEOUT_SECS_MAX).into());
        let mut failure = io::Error::from(ErrorKind::NotFound);
        // Some servers reject EDNS and some firewalls drop it. Unless the configuration asks for
        // it, it is used only in the first attempt, and a second one always follows.
        let attempts_min = if self.0.edns0 { 1 } else { 2 };
        for attempt in 0..self.0.attempts.clamp(attempts_min, ATTEMPTS_MAX) {
            for server in self.0.get_nameservers_or_local() {
                let query = Query::new(name, attempt == 0 || self.0.edns0)?;
                match query.send(&server.to_string(), self.0.use_vc, timeout) {
                    Ok(records) => return Ok(records),
                    Err(error) => {
                        let problem = format!("name server {server}: {error}");
                        failure = io::Error::new(error.kind(), problem);
                    }
                }
            }
        }
        Err(failure)
    }
}

/// One SRV query with a random ID.
struct Query<'a> {
    id: u16,
    name: Name<'a>,
    bytes: Vec<u8>,
}

impl<'a> Query<'a> {
    fn new(name: &'a str, has_edns: bool) -> io::Result<Self> {
        let mut id = [0; 2];
        getrandom::fill(&mut id)?;
        let id = u16::from_be_bytes(id);
        let name = Name::new(name).map_err(io::Error::other)?;
        let question = Question::new(name.clone(), TYPE::SRV.into(), CLASS::IN.into(), false);
        let mut packet = Packet::new_query(id);
        packet.set_flags(PacketFlag::RECURSION_DESIRED);
        packet.questions.push(question);
        *packet.opt_mut() = has_edns.then_some(OPT {
            opt_codes: Vec::new(),
            udp_packet_size: EDNS_BYTES,
            version: 0,
        });
        let bytes = packet.build_bytes_vec().map_err(io::Error::other)?;
        Ok(Self { id, name, bytes })
    }

    /// Sends the query over UDP, and again over TCP if the response is truncated. If TCP fails, the
    /// records of the truncated response are used, because any seed will do.
    fn send(&self, server: &str, is_tcp_only: bool, timeout: Duration) -> io::Result<Vec<Record>> {
        // Unlike `parse`, this understands the interface name in `fe80::1%eth0`.
        let server = (server, DNS_PORT).to_socket_addrs()?.next();
        let server = server.ok_or(ErrorKind::AddrNotAvailable)?;
        let over_tcp = || self.records(&self.over_tcp(server, Instant::now() + timeout)?);
        if is_tcp_only {
            return over_tcp();
        }
        let response = self.over_udp(server, Instant::now() + timeout)?;
        let records = self.records(&response);
        if !has_flag(&response, PacketFlag::TRUNCATION) {
            return records;
        }
        let partial = records.ok().filter(|records| !records.is_empty());
        over_tcp().or_else(|error| partial.ok_or(error))
    }

    fn over_udp(&self, server: SocketAddr, deadline: Instant) -> io::Result<Vec<u8>> {
        let socket = UdpSocket::bind((wildcard(server), 0))?;
        // A connected socket drops datagrams from other senders.
        socket.connect(server)?;
        socket.send(&self.bytes)?;
        let mut buffer = [0; DATAGRAM_BYTES_MAX];
        loop {
            socket.set_read_timeout(Some(remaining(deadline)?))?;
            match socket.recv(&mut buffer) {
                Ok(len) if self.matches(&buffer[..len]) => return Ok(buffer[..len].to_vec()),
                Err(error) if !is_transient(&error) => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
    }

    fn over_tcp(&self, server: SocketAddr, deadline: Instant) -> io::Result<Vec<u8>> {
        let mut stream = TcpStream::connect_timeout(&server, remaining(deadline)?)?;
        let len = u16::try_from(self.bytes.len()).map_err(io::Error::other)?;
        stream.write_all(&[&len.to_be_bytes(), &self.bytes[..]].concat())?;
        let mut len = [0; 2];
        read_exact(&mut stream, &mut len, deadline)?;
        let mut response = vec![0; u16::from_be_bytes(len).into()];
        read_exact(&mut stream, &mut response, deadline)?;
        if self.matches(&response) {
            Ok(response)
        } else {
            Err(io::Error::other("the response is for another query"))
        }
    }

    /// Returns whether `message` is a response to this query. A matching header is enough if the
    /// question is missing, because truncated responses and error responses may omit it.
    fn matches(&self, message: &[u8]) -> bool {
        let is_ours = |question: &Question<'_>| {
            question.qname == self.name && question.qtype == TYPE::SRV.into()
        };
        header_buffer::id(message).is_ok_and(|id| id == self.id)
            && has_flag(message, PacketFlag::RESPONSE)
            && Packet::parse(message).map_or(true, |packet| packet.questions.iter().all(is_ours))
    }

    fn records(&self, response: &[u8]) -> io::Result<Vec<Record>> {
        let packet = Packet::parse(response)
            .map_err(|error| io::Error::other(format!("malformed response: {error}")))?;
        let code = packet.rcode();
        if code != RCODE::NoError && code != RCODE::NameError {
            return Err(io::Error::other(format!("{code:?} for {}", self.name)));
        }
        let is_final = packet.has_flags(PacketFlag::AUTHORITATIVE_ANSWER)
            || packet.has_flags(PacketFlag::RECURSION_AVAILABLE);
        if code == RCODE::NoError && packet.answers.is_empty() && !is_final {
            return Err(io::Error::other("it does not offer recursion"));
        }
        // The owner of a record is not compared, because it differs after a CNAME.
        let records = packet.answers.iter().filter_map(|answer| {
            let RData::SRV(srv) = &answer.rdata else {
                return None;
            };
            Some(Record {
                priority: srv.priority,
                port: srv.port,
                target: format!("{}.", srv.target),
                ips: additional_ips(&packet, &srv.target),
            })
        });
        Ok(records.collect())
    }
}

/// Returns the addresses of `host` in the additional section of `packet`.
fn additional_ips(packet: &Packet<'_>, host: &Name<'_>) -> Vec<IpAddr> {
    let mut ips = Vec::new();
    let records = packet.additional_records.iter();
    for record in records.filter(|record| record.name == *host) {
        if let RData::A(data) = &record.rdata {
            ips.push(Ipv4Addr::from(data.address).into());
        } else if let RData::AAAA(data) = &record.rdata {
            ips.push(Ipv6Addr::from(data.address).into());
        }
    }
    ips
}

fn has_flag(message: &[u8], flag: PacketFlag) -> bool {
    header_buffer::has_flags(message, flag).unwrap_or(false)
}

/// Fills `buffer` from `stream`, or fails once `deadline` has passed. A plain socket timeout would
/// not do, because it restarts with every byte received.
fn read_exact(stream: &mut TcpStream, mut buffer: &mut [u8], deadline: Instant) -> io::Result<()> {
    while !buffer.is_empty() {
        stream.set_read_timeout(Some(remaining(deadline)?))?;
        match stream.read(buffer) {
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Ok(len) => buffer = &mut buffer[len..],
            Err(error) if is_transient(&error) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Returns the time until `deadline`, or a timeout error once it has passed.
fn remaining(deadline: Instant) -> io::Result<Duration> {
    match deadline.saturating_duration_since(Instant::now()) {
        Duration::ZERO => Err(ErrorKind::TimedOut.into()),
        remaining => Ok(remaining),
    }
}

/// Returns whether a read ended because of a signal or the socket's timeout.
fn is_transient(error: &io::Error) -> bool {
    use ErrorKind::{Interrupted, TimedOut, WouldBlock};
    matches!(error.kind(), Interrupted | TimedOut | WouldBlock)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_domains_follow_resolv_conf() {
        let list = |config: &str, name: &str| {
            let config = resolv_conf::Config::parse(config).expect(config);
            Client(config).search_list(name).join(" ")
        };
        assert_eq!(list("search a b.", "_s.x"), "_s.x _s.x.a _s.x.b");
        assert_eq!(list("search a\noptions ndots:5", "_s.x"), "_s.x.a _s.x");
        assert_eq!(list("search a\noptions ndots:5", "_s.x."), "_s.x");
        assert_eq!(list("search .", "_s"), "_s");
    }
}
