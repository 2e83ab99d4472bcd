#!/usr/bin/env python3
"""Measure the whole stack, with a name and three tags per member, and print a Markdown table.

    cargo build --release -p foca-agent
    cargo build --release -p benches --bin stack-node
    benches/stack.py
    benches/stack.py --only join,memory --members 1000 --runs 3
    benches/stack.py --only crash,failover,silent,idle --programs ours \\
        --agent-flags='--profile fast'
    benches/stack.py --only loss --loss 40 --runs 3
    benches/stack.py --only detection-under-loss --loss 40 --runs 9

It needs Linux and nft, and moves itself into a new network namespace. Samples go to stderr.
"""

import argparse
import contextlib
import json
import math
import pathlib
import random
import resource
import select
import shlex
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Collection, Iterator

from harness import (
    FIRST_PORT,
    ROOT,
    SEEDS,
    TIMEOUT_SECONDS,
    Agent,
    Args,
    Cluster,
    FocaAgent,
    Samples,
    argument_parser,
    cluster,
    cpu_seconds,
    crash_trial,
    dropping,
    enter_namespace,
    first_event,
    format_value,
    has_reported,
    log_offsets,
    loopback_traffic,
    poll,
    proc_field,
    require,
    run_trials,
    wait_until,
)

# The load generator's first member, and the address of the one real member beside it.
LOAD_SEED = "127.1.0.1:7000"
REAL_ADDR = f"127.0.0.1:{FIRST_PORT}"
SIMULATED_MEMBERS_MAX = 1000
PAUSED_AGENTS_MAX = 10
PROGRAMS = ["ours", "serf"]

Process = subprocess.Popen[bytes]


def cold_start(args: Args) -> Samples:
    members = min(args.members, SIMULATED_MEMBERS_MAX)
    for seed in range(1, args.runs + 1):
        output = subprocess.check_output([args.node, "cold-start", str(members), str(seed)])
        yield f"{members:,} simulated members start together: all have all tags, s", float(output)


# One real member beside the load generator.


@contextlib.contextmanager
def stack_node(args: Args, *arguments: object) -> Iterator[tuple[Process, str]]:
    """Run `stack-node`, and yield it with its first line of output."""
    command = [args.node, *map(str, arguments)]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, bufsize=0) as process:
        try:
            is_readable = select.select([process.stdout], [], [], TIMEOUT_SECONDS)[0]
            if not (line := is_readable and process.stdout.readline().decode()):
                raise SystemExit(f"{shlex.join(command)} did not become ready")
            yield process, line
            if process.poll() is not None:
                raise SystemExit(f"{shlex.join(command)} exited early")
        finally:
            process.kill()


@contextlib.contextmanager
def load_generator(args: Args) -> Iterator[Process]:
    downtime_ms = round(args.downtime * 1000)
    with stack_node(args, "load", args.members, REAL_ADDR, downtime_ms) as (process, _):
        yield process


@contextlib.contextmanager
def single_agent(args: Args, has_files: bool = False) -> Iterator[FocaAgent]:
    """Run an agent whose seed is the load generator."""
    with tempfile.TemporaryDirectory() as path:
        files = [f"--{flag}={path}/{flag}" for flag in ["filename", "members-json", "state"]]
        events = "member-join,member-leave,member-failed,member-update"
        files += [f"--handler={what}=wc -c >/dev/null" for what in [events, "members"]]
        flags = args.agent_flags + (files if has_files else [])
        agent = FocaAgent(args.agent, pathlib.Path(path), 0, flags)
        agent.seeds = [LOAD_SEED]
        agent.start()
        try:
            yield agent
        finally:
            agent.kill()


def wait_for_tags(args: Args, agent: FocaAgent) -> bool:
    """Wait until the agent lists all members with their tags, and return whether it did in time."""

    # Listing 10,000 members slows the agent down, so it starts only when the counters allow for a
    # complete list. They prove nothing, because a value that is fetched twice counts twice.
    def may_have_all() -> bool:
        if agent.process.poll() is not None:
            raise SystemExit(f"the agent exited:\n{agent.read_log()}")
        metrics = agent.metrics()
        active = sum(metrics.get(f'foca_members{{state="{s}"}}', 0) for s in ["alive", "suspect"])
        return active > args.members and metrics["foca_meta_values_learnt_total"] >= args.members

    return poll(lambda: may_have_all() and lists_all(args, agent), 0.05)


def lists_all(args: Args, agent: FocaAgent) -> bool:
    members = json.loads(agent.get("/v1/members"))["members"]
    tagged = [m for m in members if m["state"] == "alive" and "zone" in m["tags"]]
    return len(tagged) == args.members + 1


@contextlib.contextmanager
def joined_agent(args: Args, has_files: bool = False) -> Iterator[tuple[FocaAgent, Process]]:
    """Yield an agent that has all tags, and the load generator."""
    with load_generator(args) as load, single_agent(args, has_files) as agent:
        if not wait_for_tags(args, agent):
            raise SystemExit(f"the agent did not get all tags in {TIMEOUT_SECONDS} s")
        time.sleep(args.settle)
        yield agent, load
        # An agent that has lost members or tags would seem cheaper than it is.
        if not poll(lambda: lists_all(args, agent), 0.5):
            raise SystemExit("the agent does not list all members with their tags")


@contextlib.contextmanager
def rolling_restart(args: Args, load: Process) -> Iterator[None]:
    load.stdin.write(f"{args.restarts}\n".encode())
    time.sleep(args.settle)
    yield
    load.stdin.write(b"0\n")


def usage(process: Process, seconds: float) -> tuple[float, float]:
    """Return the percentage of a core that a process uses, and the MB/s that it writes."""

    def counters() -> tuple[float, float, int]:
        return time.monotonic(), cpu_seconds(process), proc_field(process, "io", "wchar")

    before = counters()
    time.sleep(seconds)
    elapsed, cpu, written = (new - old for old, new in zip(before, counters(), strict=True))
    return cpu / elapsed * 100, written / elapsed / 1e6


def join(args: Args) -> Samples:
    for _ in range(args.runs):
        with load_generator(args), single_agent(args) as agent:
            start = time.monotonic()
            seconds = time.monotonic() - start if wait_for_tags(args, agent) else math.inf
        yield f"an agent joins {args.members:,}: it has all tags, s", seconds


def memory(args: Args) -> Samples:
    with single_agent(args) as agent:
        time.sleep(args.settle)
        alone = proc_field(agent.process, "status", "RssAnon")
    for _ in range(args.runs):
        with joined_agent(args) as (agent, _load):
            added = (proc_field(agent.process, "status", "RssAnon") - alone) * 1024
        yield f"agent memory per member at {args.members:,}, kB", added / args.members / 1000


def cpu(args: Args) -> Samples:
    with joined_agent(args) as (agent, load):
        for _ in range(args.runs):
            percent, _written = usage(agent.process, args.seconds)
            yield f"agent among {args.members:,}, quiet, % of a core", percent
        with rolling_restart(args, load):
            for _ in range(args.runs):
                percent, _written = usage(agent.process, args.seconds)
                yield f"agent during {args.restarts} restarts/s, % of a core", percent


def files(args: Args) -> Samples:
    label = f"agent with member files and handlers during {args.restarts} restarts/s"
    with joined_agent(args, has_files=True) as (agent, load), rolling_restart(args, load):
        for _ in range(args.runs):
            percent, written = usage(agent.process, args.seconds)
            yield f"{label}, % of a core", percent
            yield f"{label}, MB/s written", written


def ring(args: Args) -> Samples:
    with (
        load_generator(args) as load,
        stack_node(args, "ring", args.members, REAL_ADDR) as (node, request_times),
        rolling_restart(args, load),
    ):
        for method, times in zip(["ring", "cached_ring"], request_times.split(";"), strict=True):
            for seconds in map(float, times.split()):
                yield f"`view.{method}(…)` per request at {args.members:,}, ms", seconds * 1000
        for _ in range(args.runs):
            percent, _written = usage(node, args.seconds)
            yield f"keeping a ring current during {args.restarts} restarts/s, % of a core", percent


def query(args: Args) -> Samples:
    def children_cpu() -> float:
        times = resource.getrusage(resource.RUSAGE_CHILDREN)
        return times.ru_utime + times.ru_stime

    with joined_agent(args) as (agent, _load):
        for _ in range(args.runs):
            before = children_cpu()
            # The exit code is ignored, because the agent itself has no handler for the query.
            client = subprocess.run(agent.command("query", "uptime"), capture_output=True)
            if (responses := client.stdout.count(b": ok\n")) != args.members:
                raise SystemExit(f"only {responses} members responded: {client.stderr.decode()}")
            spent = children_cpu() - before
            yield f"`foca-agent query` among {args.members:,}: client CPU, s", spent


# Clusters of real agents. A trial takes a running cluster, and leaves it complete.


def programs(args: Args) -> list[tuple[str, list[str]]]:
    """Return the programs to compare, each with its flags."""
    flags = {"ours": args.agent_flags, "serf": []}
    return [(program, flags[program]) for program in args.programs]


def compare(args: Args, label: str, trial: Callable[[Cluster], float]) -> Samples:
    for program, flags in programs(args):
        for seconds in run_trials(args, program, flags, trial):
            yield f"{program}: {label} is known to all of {args.agents} agents, s", seconds


def declared_down(offsets: dict[Agent, int]) -> set[int]:
    """Return the ports of the members that any peer has declared down since these log offsets."""
    events = (event for agent, offset in offsets.items() for event in agent.events(offset))
    return {event.port for event in events if event.state == "down"}


def lists_none_down(agent: Agent) -> bool:
    return "down" not in {event.port: event.state for event in agent.events(0)}.values()


def time_until_all(args: Args, peers: Cluster, start: float, seen_at: Callable) -> float:
    """Return the seconds from `start` until the last of the times that `seen_at` gives."""
    # Polling sooner would take the CPU from the agents.
    time.sleep(args.settle / 2)
    if not all(poll(lambda peer=peer: seen_at(peer), 0.1) for peer in peers):
        return math.inf
    return max(map(seen_at, peers)) - start


def restart(args: Args) -> Samples:
    def trial(agents: Cluster) -> float:
        victim, *peers = random.sample(agents, len(agents))
        victim.kill()
        start = time.time()
        victim.start()
        return time_until_all(args, peers, start, lambda peer: peer.saw_restart(victim, start))

    return compare(args, "a restart", trial)


def tags(args: Args) -> Samples:
    def trial(agents: Cluster) -> float:
        owner, *peers = random.sample(agents, len(agents))
        start = time.time()
        owner.set_tag(f"version={start}")
        return time_until_all(args, peers, start, lambda peer: peer.saw_tags(owner, start))

    return compare(args, "a tag change", trial)


def crash(args: Args) -> Samples:
    return compare(args, "`kill -9`", crash_trial)


def pause(args: Args) -> Samples:
    def is_declared_down(agents: Cluster, victim: Agent) -> bool:
        time.sleep(args.settle * random.uniform(0, 0.3))
        offsets = log_offsets(agents)
        for number, delay in [(signal.SIGSTOP, args.pause), (signal.SIGCONT, args.settle)]:
            victim.process.send_signal(number)
            time.sleep(delay)
        wait_until(lambda: all(map(lists_none_down, agents)))
        return victim.port in declared_down(offsets)

    # Each victim pauses once and alone, because ours gives more time to members that were recently
    # late or fall silent together.
    count = min(PAUSED_AGENTS_MAX, args.agents)
    for program, flags in programs(args):
        with cluster(args, program, flags) as agents:
            down = sum(is_declared_down(agents, victim) for victim in random.sample(agents, count))
        yield f"{program}: declared down, of {count} that pause for {args.pause:g} s", down


def packet_loss(args: Args) -> contextlib.AbstractContextManager[None]:
    # ICMP errors are lost too, as on a real link.
    return dropping(f"numgen random mod 100 < {args.loss}")


def loss(args: Args) -> Samples:
    for program, flags in programs(args):
        for _ in range(args.runs):
            # A new cluster, so that no run starts with timeouts that an earlier one has raised.
            with cluster(args, program, flags) as agents, packet_loss(args):
                offsets, before = log_offsets(agents), loopback_traffic().bytes
                time.sleep(args.loss_seconds)
                sent = loopback_traffic().bytes - before
                down = declared_down(offsets)
            label = f"{program}: {args.loss} % loss for {args.loss_seconds:g} s"
            yield f"{label}, members declared down", len(down)
            yield f"{label}, bytes/s sent per member", sent / args.loss_seconds / args.agents


def detection_under_loss(args: Args) -> Samples:
    def trial(running: Cluster, is_silent: bool) -> float:
        time.sleep(args.settle * random.uniform(0.7, 1))
        # Victims stay away, because a join under loss would disturb the next trial.
        victim = running.pop(random.randrange(len(SEEDS), len(running)))
        port = f"meta l4proto {{ udp, tcp }} th dport {victim.port}"
        with dropping(port) if is_silent else contextlib.nullcontext():
            start = time.time()
            victim.kill()
            return time_until_all(
                args, running, start, lambda peer: down_since(peer, victim, start)
            )

    for program, flags in programs(args):
        for label, is_silent in [("a silent host", True), ("`kill -9`", False)]:
            with cluster(args, program, flags) as agents, packet_loss(args):
                # Members need about a minute to adapt their timeouts to the loss.
                time.sleep(args.loss_warm_up)
                running = list(agents)
                for _ in range(args.runs):
                    seconds = trial(running, is_silent)
                    yield f"{program}: at {args.loss} % loss, {label} is known to all, s", seconds


def down_since(agent: Agent, peer: Agent, start: float) -> float | None:
    """Return since when the agent lists the peer as down, but no earlier than `start`."""
    # Under loss, a false Down can precede the fault, and is then not logged again.
    events = [it for it in agent.events(0) if it.port == peer.port]
    return max(start, events[-1].time) if events[-1].state == "down" else None


def silent(args: Args) -> Samples:
    def trial(agents: Cluster) -> float:
        victim, *peers = random.sample(agents, len(agents))
        with dropping(f"meta l4proto {{ udp, tcp }} th dport {victim.port}"):
            start = time.time()
            victim.process.send_signal(signal.SIGSTOP)
            seconds = time_until_all(
                args, peers, start, lambda peer: first_event(peer, victim, start, {"down"})
            )
            victim.kill()
        offsets = log_offsets(peers)
        victim.start()
        wait_until(
            lambda: all(has_reported(*peer, "up", {victim.port}) for peer in offsets.items())
        )
        return seconds

    return compare(args, "a silent host", trial)


def idle(args: Args) -> Samples:
    def counters(agents: Cluster) -> tuple[float, float, int]:
        spent = sum(cpu_seconds(agent.process) for agent in agents)
        return time.monotonic(), spent, loopback_traffic().bytes

    for program, flags in programs(args):
        with cluster(args, program, flags) as agents:
            for _ in range(args.runs):
                before = counters(agents)
                time.sleep(args.seconds)
                after = counters(agents)
                elapsed, cpu, sent = (new - old for old, new in zip(before, after, strict=True))
                label = f"{program}: an idle agent among {args.agents}"
                yield f"{label}, bytes/s sent", sent / elapsed / len(agents)
                yield f"{label}, % of a core", cpu / elapsed / len(agents) * 100


def failover(args: Args) -> Samples:
    def start(port: int) -> None:
        command = [args.node, "candidate", f"127.0.0.1:{port}", str(args.agents), store.name]
        command += [f"--seed={seed}" for seed in SEEDS] + args.agent_flags
        pipe = subprocess.PIPE
        nodes[port] = stack.enter_context(subprocess.Popen(command, stdin=pipe, stdout=pipe))
        stack.callback(nodes[port].kill)

    def wait_for_join(port: int) -> None:
        output = nodes[port].stdout
        if not select.select([output], [], [], TIMEOUT_SECONDS)[0] or not output.readline():
            raise SystemExit("a candidate did not join")

    def writes() -> list[tuple[float, int]]:
        """Return the time and the writer's port of each accepted write."""
        lines = (line.split() for line in pathlib.Path(store.name).read_text().splitlines())
        return [(float(at), int(port)) for _token, at, port in lines]

    def trial(stop_leader: Callable[[Process], object]) -> float:
        time.sleep(args.settle * random.uniform(0.7, 1))
        wait_until(writes)
        _, leader = writes()[-1]
        stopped_at = time.time()
        stop_leader(nodes[leader])
        time.sleep(args.settle / 2)
        wait_until(lambda: writes()[-1][1] != leader)
        taken_at = min(at for at, port in writes() if at > stopped_at and port != leader)
        nodes[leader].wait()
        start(leader)
        wait_for_join(leader)
        return taken_at - stopped_at

    nodes: dict[int, Process] = {}
    stops = {"`kill -9`": subprocess.Popen.kill, "graceful leave": lambda node: node.stdin.close()}
    with tempfile.NamedTemporaryFile() as store, contextlib.ExitStack() as stack:
        for number in range(args.agents):
            start(FIRST_PORT + number)
        for port in nodes:
            wait_for_join(port)
        for name, stop_leader in stops.items():
            for _ in range(args.runs):
                yield f"a new leader writes after the leader's {name}, s", trial(stop_leader)


DEFAULT_SCENARIOS = [cold_start, join, memory, cpu, files, ring, query, restart, tags, crash, pause]
SCENARIOS = {
    scenario.__name__.replace("_", "-"): scenario
    for scenario in [*DEFAULT_SCENARIOS, failover, silent, idle, loss, detection_under_loss]
}
# The scenarios that run each of `--programs`. The others need `stack-node`.
COMPARISONS = {
    "restart",
    "tags",
    "crash",
    "pause",
    "silent",
    "idle",
    "loss",
    "detection-under-loss",
}


def some_of(choices: Collection[str]) -> Callable[[str], list[str]]:
    """Return a parser for a list of these choices, separated by commas."""

    def parse(text: str) -> list[str]:
        names = text.split(",")
        if unknown := [name for name in names if name not in choices]:
            raise argparse.ArgumentTypeError(f"{unknown[0]} is not one of {', '.join(choices)}")
        return names

    return parse


def parse_args() -> Args:
    parser = argument_parser(__doc__)

    def add(flag: str, kind: Callable, default: object, text: str) -> None:
        parser.add_argument(flag, type=kind, default=default, help=f"{text} [%(default)s]")

    default = ",".join(name for name in SCENARIOS if SCENARIOS[name] in DEFAULT_SCENARIOS)
    add("--only", some_of(SCENARIOS), default, f"some of {','.join(SCENARIOS)}")
    add("--programs", some_of(PROGRAMS), ",".join(PROGRAMS), "what the real agents run")
    add("--runs", int, 5, "samples per row")
    add("--members", int, 10000, f"generated members; at most {SIMULATED_MEMBERS_MAX} simulated")
    add("--agents", int, 50, "size of the clusters of real agents")
    add("--restarts", int, 17, "restarts per second in the rolling restart")
    add("--downtime", float, 1, "seconds from graceful leave to return; 0: no leave")
    add("--seconds", float, 15, "duration of one CPU sample")
    add("--settle", float, 3, "seconds before a measurement")
    add("--pause", float, 4, "seconds for which agents are paused")
    add("--loss", int, 25, "percentage of packets that the scenarios with loss drop")
    add("--loss-seconds", float, 120, "duration of one sample of `loss`")
    add("--loss-warm-up", float, 90, "seconds of loss before `detection-under-loss` starts")
    add("--agent-flags", shlex.split, "", "more flags, as in --agent-flags='--profile wan'")
    add("--node", str, str(ROOT / "target/release/stack-node"), "stack-node binary")
    add("--serf", str, "serf", "serf binary, or none")
    args = parser.parse_args()
    if min(args.members, args.agents) < 3 or args.runs < 1:
        parser.error("--members and --agents must be at least 3, and --runs at least 1")
    if not 0 < args.loss < 100 or args.loss_seconds <= 0:
        parser.error("--loss must be from 1 to 99, and --loss-seconds positive")
    if "detection-under-loss" in args.only and args.agents < args.runs + len(SEEDS):
        parser.error(f"each run stops an agent, so --agents must exceed --runs by {len(SEEDS)}")

    if args.serf == "none":
        args.programs = [program for program in args.programs if program != "serf"]
    require(parser, args.agent)
    if set(args.only) - COMPARISONS:
        require(parser, args.node)
    if "serf" in args.programs and set(args.only) & COMPARISONS:
        require(parser, args.serf)
    return args


def main() -> None:
    args = parse_args()
    enter_namespace()
    rows: dict[tuple[str, str], list[float]] = {}
    try:
        for name in args.only:
            for label, value in SCENARIOS[name](args):
                rows.setdefault((name, label), []).append(value)
                if len(rows[name, label]) <= args.runs:
                    print(f"{label}: {format_value(value)}", file=sys.stderr)
    finally:
        print("| scenario | | median | worst |\n|---|---|---:|---:|")
        for (name, label), values in rows.items():
            median = format_value(statistics.median(values))
            print(f"| {name} | {label} | {median} | {format_value(max(values))} |")


if __name__ == "__main__":
    main()
