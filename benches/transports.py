#!/usr/bin/env python3
"""Compare real agents over TCP and UDP, all with a secret, and print a Markdown table.

    cargo build --release -p foca-agent
    benches/transports.py
    benches/transports.py --agents 5 --seconds 5 --runs 1

It needs Linux and nft, and moves itself into a new network namespace. There, all UDP is dropped
while TCP is measured, except during the rolling switch. Samples are printed to stderr.
"""

import contextlib
import os
import resource
import secrets
import socket
import statistics
import sys
import time
from collections.abc import Iterator

from harness import (
    Args,
    FocaAgent,
    argument_parser,
    cluster,
    crash_trial,
    dropping,
    enter_namespace,
    has_reported,
    log_offsets,
    loopback_traffic,
    poll,
    require,
    run_trials,
    wait_until,
)

LOSS_PERCENT = 10
SWITCH_STEPS = ["udp,tcp", "tcp,udp", "tcp", "tcp,udp", "udp,tcp", "udp"]
# Nothing, a frame that is rejected, and the start of a frame that never ends.
GARBAGE = [b"", b"\x00\x03abc", b"GET / HTTP/1.1\r\n"]

# The label of a row with its unit, and its value.
Rows = Iterator[tuple[str, object]]


def declared_down(offsets: dict[FocaAgent, int]) -> int:
    """Return how many members any agent has declared down since its offset."""
    events = (event for agent, offset in offsets.items() for event in agent.events(offset))
    return len({event.port for event in events if event.state == "down"})


def crash(args: Args, flags: list[str]) -> Rows:
    seconds = statistics.median(run_trials(args, "foca", flags, crash_trial))
    yield "`kill -9` known to all, median, s", round(seconds, 2)


def start(args: Args, flags: list[str]) -> Rows:
    down = 0
    for _ in range(args.runs):
        with cluster(args, "foca", flags) as agents:
            time.sleep(min(args.seconds, 10))
            down += declared_down(dict.fromkeys(agents, 0))
    yield f"false Downs in {args.runs} simultaneous starts", down


def loss(args: Args, flags: list[str]) -> Rows:
    with cluster(args, "foca", flags) as agents:
        offsets = log_offsets(agents)
        with dropping(f"numgen random mod 100 < {LOSS_PERCENT}"):
            time.sleep(args.seconds)
        time.sleep(args.settle)
        label = f"false Downs in {args.seconds:g} s at {LOSS_PERCENT} % packet loss"
        yield label, declared_down(offsets)


def idle(args: Args, flags: list[str]) -> Rows:
    # The first half lets gossip end, and its connections expire.
    seconds = args.seconds / 2
    with cluster(args, "foca", flags):
        time.sleep(seconds)
        before = loopback_traffic()
        time.sleep(seconds)
        # Loopback counts IP packets without a link header.
        sent = loopback_traffic().bytes - before.bytes
    yield "idle traffic per member, IP bytes/s", round(sent / seconds / args.agents)


def flood(args: Args, flags: list[str]) -> Rows:
    """Open connections to a seed, and start a newcomer halfway through."""
    if "--transport=tcp" not in flags:
        return
    with cluster(args, "foca", flags) as agents, contextlib.ExitStack() as stack:
        seed = agents[0]
        newcomer = FocaAgent(args.agent, seed.control.parent, args.agents, flags)
        newcomer.seeds = [f"127.0.0.1:{seed.port}"]
        stack.callback(newcomer.kill)
        offsets = log_offsets([*agents, newcomer])
        for number in range(args.connections):
            if number == args.connections // 2:
                newcomer.start()
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", seed.port)))
            # The agent may have closed it already.
            with contextlib.suppress(OSError):
                connection.sendall(GARBAGE[number % len(GARBAGE)])
        ports = {agent.port for agent in agents}
        has_joined = poll(lambda: has_reported(newcomer, 0, "up", ports), 0.1)
        time.sleep(min(args.seconds, 10))
        label = f"{args.connections:,} idle or garbage connections to a seed"
        yield f"{label}: members declared down", declared_down(offsets)
        yield f"{label}: a newcomer joins through it", "yes" if has_joined else "no"


def switch(args: Args) -> int:
    """Restart all agents for each step of the switch, and return how many were declared down."""
    with cluster(args, "foca", ["--transport=udp"]) as agents:
        offsets = log_offsets(agents)
        for step in SWITCH_STEPS:
            for agent in agents:
                agent.process.terminate()
                agent.process.wait()
                agent.flags[-1] = f"--transport={step}"
                offset = agent.log_offset()
                agent.start()
                peers = {peer.port for peer in agents} - {agent.port}
                wait_until(lambda a=agent, o=offset, p=peers: has_reported(a, o, "up", p))
            time.sleep(args.settle)
        return declared_down(offsets)


SCENARIOS = {scenario.__name__: scenario for scenario in [crash, start, loss, idle, flood]}


def parse_args() -> Args:
    parser = argument_parser(__doc__)
    names = [*SCENARIOS, "switch"]
    parser.add_argument("--only", nargs="+", choices=names, default=names, help="scenarios")
    for flag, kind, default, text in [
        ("--agents", int, 50, "cluster size"),
        ("--seconds", float, 300, "duration of the packet loss and of the idle scenario"),
        ("--runs", int, 9, "number of crashes, and of simultaneous starts"),
        ("--connections", int, 3000, "number of idle or garbage connections"),
        ("--settle", float, 3, "seconds before a measurement"),
    ]:
        parser.add_argument(flag, type=kind, default=default, help=f"{text} [%(default)s]")
    args = parser.parse_args()
    if args.agents < 3 or args.runs < 1 or args.seconds <= 0:
        parser.error("--agents must be at least 3, and --runs and --seconds positive")
    require(parser, args.agent, "ip", "nft", "unshare")
    return args


def main() -> None:
    args = parse_args()
    enter_namespace()
    _soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    os.environ["FOCA_SECRET"] = secrets.token_hex(32)

    rows: dict[str, dict[str, object]] = {}

    def record(label: str, transport: str, value: object) -> None:
        rows.setdefault(label, {})[transport] = value
        print(f"{transport}: {label}: {value}", file=sys.stderr)

    try:
        for name in (name for name in args.only if name in SCENARIOS):
            for transport in ["udp", "tcp"]:
                is_tcp = transport == "tcp"
                with dropping("meta l4proto udp") if is_tcp else contextlib.nullcontext():
                    for label, value in SCENARIOS[name](args, [f"--transport={transport}"]):
                        record(label, transport, value)
        if "switch" in args.only:
            record("rolling switch to TCP and back: members declared down", "tcp", switch(args))
    finally:
        print(f"| {args.agents} agents | UDP | TCP |\n|---|---:|---:|")
        for label, values in rows.items():
            print(f"| {label} | {values.get('udp', '')} | {values.get('tcp', '')} |")


if __name__ == "__main__":
    main()
