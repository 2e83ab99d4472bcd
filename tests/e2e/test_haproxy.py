"""Tests of the HAProxy handler in docs/HANDLERS.md, with real agents and a real HAProxy."""

import json
import os
import re
import shutil
import ssl
import subprocess
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from support.agents import control, start_host
from support.environment import ROOT, code_block, require
from support.waiting import call, wait

pytestmark = pytest.mark.needs("haproxy", "jq", "socat", "nft", "openssl", "setpriv")


def request():
    with urllib.request.urlopen("http://127.0.0.1:8080/", timeout=30) as response:
        return response.status


class Site:
    """Web servers behind HAProxy, and a client that sends requests continuously."""

    def __init__(self, hosts):
        self.served = dict.fromkeys(hosts, 0)
        # The hosts whose address now belongs to a service without the route `/web-health`.
        self.reused = set()
        self.failures = []
        self.closed = threading.Event()
        self.servers = [
            ThreadingHTTPServer((f"127.0.0.{host}", 8080), self.handler(host)) for host in hosts
        ]
        for server in self.servers:
            threading.Thread(target=server.serve_forever, daemon=True).start()

    def close(self):
        self.closed.set()
        for server in self.servers:
            server.shutdown()
            server.server_close()

    def handler(self, host):
        site = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                is_check = self.path == "/web-health"
                site.served[host] += not is_check
                self.send_response(404 if is_check and host in site.reused else 200)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_):
                pass

        return Handler

    def send_requests(self):
        while not self.closed.wait(0.002):
            try:
                request()
            except OSError as error:
                self.failures.append(error)

    def in_use(self):
        """Returns the servers that receive some of the next 50 requests."""
        before = dict(self.served)
        wait("50 requests", lambda: sum(self.served.values()) >= sum(before.values()) + 50)
        return {host for host, count in self.served.items() if count > before[host]}


@pytest.fixture
def site(network):
    site = Site(range(3, 11))
    yield site
    site.close()


def documented(kind, prefix):
    """Returns an example from HANDLERS.md, with its paths moved to the working directory."""
    text = code_block((ROOT / "docs/HANDLERS.md").read_text(), kind, prefix)
    for directory in ("/var/lib/foca", "/etc/haproxy", "/etc/foca", "/run"):
        text = text.replace(directory, os.getcwd())
    return text


def run_script(members, exit_code=0):
    """Runs the handler's script without an agent, and returns its stderr."""
    text = json.dumps({"members": members})
    run = subprocess.run(["./haproxy.sh"], input=text, text=True, capture_output=True)
    assert run.returncode == exit_code, run
    return run.stderr


def check_bad_tags():
    """The example skips invalid tags, because one bad line would block every later update."""
    valid = ["10.0.0.1:1", "10.0.0.2:8080", "192.168.249.255:65535"]
    invalid = [
        "10.0.0.1:80800",
        "10.0.0.1:65536",
        "10.0.0.1:0",
        "10.0.0.256:80",
        "10.0.0.08:80",
        "10.0.0.1.1:80",
        "...:80",
        "10.0.0.1",
        "web1:80",
        "10.0.0.1:80 backup",
        "",
    ]
    # A tag can occur twice, and an IPv6 address is not a valid server name.
    members = [
        {"addr": f"[fd00::{number}]:7946", "state": "alive", "tags": {"http": tag}}
        for number, tag in enumerate(valid + invalid + valid)
    ]
    members.append({"addr": "10.0.0.9:7946", "state": "alive", "tags": {}})
    run_script(members)
    servers = re.findall(
        r"^  server \S+ (.*) check$", Path("haproxy.cfg").read_text(), re.MULTILINE
    )
    assert servers == valid, servers

    before = Path("haproxy.cfg").read_text()
    assert "no server matches" in run_script([], exit_code=1)
    assert Path("haproxy.cfg").read_text() == before


def install_balancer():
    """Sets up the documented files. Returns the shell variables of `/etc/default/haproxy`.

    The handler runs as `nobody`, who cannot read HAProxy's TLS key.
    """
    require("root", subprocess.run(["setpriv", "--reuid=nobody", "true"]).returncode == 0)
    Path("haproxy.sh").write_text(documented("sh", "#!/bin/sh\nset -e\ncd /var/lib/foca"))
    os.chmod("haproxy.sh", 0o755)
    handler = documented("toml", '[[handler]]\non = "members"')
    unprivileged = "setpriv --reuid=nobody --regid=nogroup --clear-groups"
    Path("handler.toml").write_text(handler.replace('run = "', f'run = "{unprivileged} '))
    shutil.chown(".", "nobody")

    request = "req -x509 -newkey ed25519 -nodes -subj /CN=site -keyout site.pem -out site.pem"
    subprocess.run(["openssl", *request.split()], check=True, capture_output=True)
    os.chmod("site.pem", 0o600)
    Path("base.cfg").write_text(f"""global
  stats socket {os.getcwd()}/admin.sock level admin expose-fd listeners
defaults
  mode http
  timeout connect 5s
  timeout client 30s
  timeout server 30s
frontend all
  bind 127.0.0.1:8080
  bind 127.0.0.1:8443 ssl crt {os.getcwd()}/site.pem
  default_backend web
backend web
  option httpchk GET /web-health
""")

    # HAProxy must be able to start before the handler has run.
    setup = documented("sh", "install -o foca").replace("-o foca", "-o nobody")
    subprocess.run(["sh", "-ec", setup.replace("systemctl restart haproxy", "")], check=True)
    defaults = documented("sh", "CONFIG=").replace("user,foca", "user,nobody")
    subprocess.run(["sh", "-c", defaults + 'exec haproxy -c -f "$CONFIG"'], check=True)
    return defaults


def balancer_handler():
    return call("http://127.0.0.2:7947/v1/info")["handlers"][0]


def balancer_lists(state):
    """Returns the hosts that the balancer's agent lists in this state."""
    members = call(f"http://127.0.0.2:7947/v1/members?state={state}&tag=role=web")["members"]
    return {int(re.split("[.:]", member["addr"])[3]) for member in members}


def run_handler(*command):
    """Runs a client command on host 3, and returns the exit code of the handler that it causes."""
    runs = balancer_handler()["runs"]
    control("127.0.0.3", *command)
    wait(f"the handler runs after {command}", lambda: balancer_handler()["runs"] > runs)
    return balancer_handler()["code"]


def listed_servers():
    """Returns the hosts in HAProxy's file."""
    text = Path("haproxy.cfg").read_text()
    return {int(host) for host in re.findall(r"127\.0\.0\.(\d+):8080 check", text)}


def is_reloaded():
    return Path("reloaded").exists()


def master(command):
    """Returns the response of HAProxy's master socket, which is empty while that is closed."""
    socat = ["socat", "-t", "60", "-", "unix:haproxy-master.sock"]
    return subprocess.run(socat, input=f"{command}\n", text=True, capture_output=True).stdout


def healthy_servers():
    """Returns the hosts that pass HAProxy's checks, whose state is 2."""
    state = master("@1 show servers state web")
    return {int(host) for host in re.findall(r":8080 127\.0\.0\.(\d+) 2 ", state)}


def drop(packets):
    """Drops the packets that match an nftables expression."""
    chain = f"chain input {{ type filter hook input priority 0; {packets} drop; }}"
    subprocess.run(["nft", f"table ip cut {{ {chain}; }}"], check=True)


def check_drain(site, hosts):
    for tag, expected in (("drain=kernel", hosts - {3}), ("drain=", hosts)):
        run_handler("tags", tag)
        wait(
            f"HAProxy is reloaded for {tag}",
            lambda expected=expected: (3 in listed_servers()) == (3 in expected) and is_reloaded(),
        )
        # A dead server must stay down, rather than get requests until its next check.
        assert healthy_servers() == expected
        wait(f"the requests follow {tag}", lambda expected=expected: site.in_use() == expected)


def check_identical_file():
    marker = Path("reloaded").stat().st_mtime_ns
    assert run_handler("tags", "load=1") == 0
    assert Path("reloaded").stat().st_mtime_ns == marker, "an identical file was reloaded"


def check_failed_reload():
    """The handler fails, and leaves a file with which HAProxy can start."""
    base, working = Path("base.cfg").read_text(), Path("haproxy.cfg").read_text()
    Path("base.cfg").write_text(f"{base}  typo\n")
    assert run_handler("tags", "load=2") == 1
    assert Path("haproxy.cfg").read_text() == working
    Path("base.cfg").write_text(base)
    wait("the handler recovers", lambda: balancer_handler()["code"] == 0)


def check_retired_hosts(site, agents, retired):
    """Hosts that are switched off get no requests after a reload, nor does their successor."""
    remaining = set(site.served) - retired
    for host in retired:
        agents[host].terminate()
    wait("their agents have left", lambda: balancer_lists("left") == retired)

    addresses = ", ".join(f"127.0.0.{host}" for host in retired)
    drop(f"ip daddr {{ {addresses} }} tcp dport 8080 tcp flags syn")
    wait("HAProxy notices", lambda: healthy_servers() == remaining)
    check_drain(site, remaining)

    site.reused = retired
    subprocess.run(["nft", "delete table ip cut"], check=True)
    # Long enough for two checks, which would bring a server back.
    time.sleep(6)
    assert site.in_use() == remaining
    run_handler("forget", "role=web", "--state", "left")
    wait("forgotten hosts are removed", lambda: listed_servers() == remaining and is_reloaded())


def check_blocked_gossip(site):
    """A balancer that declares all servers down still uses them all."""
    hosts = site.in_use()
    drop("ip daddr 127.0.0.2 udp dport 7946")
    wait("it is isolated", lambda: not balancer_lists("alive,suspect"), timeout=180)
    # The handler runs a second after the last change.
    time.sleep(3)
    assert site.in_use() == hosts
    assert balancer_handler()["code"] == 0


def test_no_request_is_lost(site, processes):
    """The documented handler keeps HAProxy's healthy servers in use, and loses no request."""
    defaults = install_balancer()
    seed = ["-a", "127.0.0.3:7946"]
    agents = {}
    for host in site.served:
        tags = ["--tag", "role=web", "--tag", f"http=127.0.0.{host}:8080"]
        agents[host] = start_host(processes, host, f"web{host}", *tags, *seed)
    start_host(processes, 11, "typo", "--tag", "role=web", "--tag", "http=127.0.0.11:80800", *seed)
    start_host(processes, 2, "lb", "--config", "handler.toml", *seed)

    wait("the handler fails, because HAProxy does not run", lambda: balancer_handler()["failed"])
    wait("all servers are in its file", lambda: listed_servers() == set(agents))
    start_haproxy(processes, defaults)
    wait("the handler runs again", lambda: balancer_handler()["code"] == 0)

    threading.Thread(target=site.send_requests, daemon=True).start()
    wait("all servers get requests", lambda: site.in_use() == set(agents))
    check_drain(site, set(agents))
    check_identical_file()
    check_failed_reload()
    check_retired_hosts(site, agents, {8, 9, 10})
    check_blocked_gossip(site)
    assert not site.failures, site.failures
    # The balancer is still isolated, so its agent does not run the script at the same time.
    check_bad_tags()


def test_rollout_behind_a_slow_handler(site, processes):
    """A handler that blocks the queue of membership changes does not delay the balancer."""
    defaults = install_balancer()
    start_haproxy(processes, defaults)
    with open("handler.toml", "a") as config:
        config.write('[[handler]]\non = "member-join"\nrun = "sleep 600"\ntimeout = "10m"\n')
    start_host(processes, 2, "lb", "--config", "handler.toml")

    def start_server(host):
        tags = ["--tag", "role=web", "--tag", f"http=127.0.0.{host}:8080"]
        return start_host(processes, host, f"web{host}", *tags, "-a", "127.0.0.2:7946")

    def wait_until_used(hosts):
        wait(f"HAProxy lists {hosts}", lambda: listed_servers() == hosts and is_reloaded())
        wait(f"the requests go to {hosts}", lambda: site.in_use() == hosts)

    agents = {host: start_server(host) for host in (3, 4, 5)}
    wait("HAProxy lists all servers", lambda: listed_servers() == set(agents) and is_reloaded())
    wait("a request succeeds", request)
    threading.Thread(target=site.send_requests, daemon=True).start()
    for host, agent in agents.items():
        control(f"127.0.0.{host}", "tags", "drain=rollout")
        wait_until_used(set(agents) - {host})
        agent.terminate()
        agent.wait()
        start_server(host)
        wait_until_used(set(agents))
    assert not site.failures, site.failures
    assert call("http://127.0.0.2:7947/v1/info")["handlers"][1]["runs"] == 0


def worker():
    """Returns the PID of HAProxy's current worker in a list, or an empty list."""
    return re.findall(r"^Pid: (\d+)", master("@1 show info"), re.MULTILINE)


def start_haproxy(processes, defaults):
    haproxy = processes.start("sh", "-c", defaults + 'exec haproxy -W -f "$CONFIG" $EXTRAOPTS')
    wait("HAProxy runs", worker)
    return haproxy


def set_servers(*hosts):
    run_script([{"tags": {"http": f"127.0.0.{host}:8080"}} for host in hosts])


def test_tls_to_the_servers_can_be_enabled(site, processes):
    """The saved state of the servers must not override `base.cfg`."""
    defaults = install_balancer()
    haproxy = start_haproxy(processes, defaults)
    set_servers(3, 4)
    wait("a request succeeds", request)

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("site.pem")
    for server in site.servers:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    with open("base.cfg", "a") as base:
        base.write("  default-server ssl verify none\n")
    set_servers(3, 4)
    wait("a request succeeds after the reload", request, timeout=30)

    haproxy.terminate()
    haproxy.wait()
    start_haproxy(processes, defaults)
    wait("a request succeeds after a restart", request, timeout=30)


def test_manual_reload_does_not_restore_old_failures(site, processes):
    start_haproxy(processes, install_balancer())
    site.reused = {3, 4, 5}
    set_servers(3, 4, 5)
    wait("all servers are down", lambda: not healthy_servers())
    set_servers(3, 4)
    site.reused = set()
    wait("they are up", lambda: healthy_servers() == {3, 4})

    old = worker()
    master("reload")
    wait("a new worker runs", lambda: worker() not in ([], old))
    assert healthy_servers() == {3, 4}
    assert request() == 200
