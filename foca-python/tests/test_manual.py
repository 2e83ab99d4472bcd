"""The code in docs/ELECTIONS.md and docs/DEPLOYING.md. Doctests compile their Rust."""

import asyncio
import re
from pathlib import Path
from typing import Any

import foca_cluster
from foca_cluster import Leadership

ROOT = Path(__file__).parents[2]


def only_block(page: str, language: str) -> str:
    text = (ROOT / "docs" / page).read_text()
    (code,) = (block.split("```")[0] for block in text.split(f"```{language}\n")[1:])
    return code


def join(*seeds: str) -> foca_cluster.Node:
    return foca_cluster.join("127.0.0.1:0", seeds=seeds, profile="local", tags={"role": "worker"})


def test_steps_move_to_the_next_candidate_when_the_leader_leaves() -> None:
    page: dict[str, Any] = {}
    exec(only_block("ELECTIONS.md", "python"), page)

    async def main() -> None:
        terms: asyncio.Queue[Leadership] = asyncio.Queue()

        async def step(term: Leadership) -> None:
            await terms.put(term)
            await asyncio.sleep(0.05)

        async def step_of(node: foca_cluster.Node) -> Leadership:
            while not (term := await terms.get()).holder.startswith(f"{node.addr}#"):
                pass
            return term

        async with join() as first, join(first.addr) as second:
            tasks = [asyncio.create_task(page["work"](first, step))]
            old = await step_of(first)
            tasks.append(asyncio.create_task(page["work"](second, step)))

            tasks[0].cancel()
            await first.leave()
            assert (await step_of(second)).holder != old.holder

            tasks[1].cancel()
            await asyncio.wait(tasks)

    asyncio.run(asyncio.wait_for(main(), 60))


def test_rust_replica_has_the_cluster_name_and_role_of_the_example() -> None:
    """With another cluster name, each of the two would be a leader."""
    python = (ROOT / "foca-python/examples/service.py").read_text()
    (cluster,) = set(re.findall(r'cluster="(\w+)"', python))
    (role,) = set(re.findall(r'role="(\w+)"', python))

    rust = only_block("DEPLOYING.md", "rust")
    assert f'.cluster("{cluster}")' in rust
    assert f'.tags([("role", "{role}")])' in rust
    assert f'member.tag("role") == "{role}"' in rust
