#!/usr/bin/env -S python3 -B
"""Checks that a crate's files and modules have no import cycles, and that layers point down.

It also keeps the runtime's membership code from using elections, jobs and shards.

An import is any path to an item of the same crate, in a `use` or inline. It counts towards the
file that defines the item, and towards each file with code of its own that re-exports it.
Only code under a plain `#[cfg(test)]` is ignored.
"""

import re
import sys
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

ROOT = Path(__file__).resolve().parents[2]
CRATES = ["foca-core", "foca-meta", "foca-runtime", "foca-http", "foca-agent", "foca-sim"]
CRATES += sorted(f"foca-agent/{path.parent.name}" for path in ROOT.glob("foca-agent/*/Cargo.toml"))
# Top-level modules, highest first. Modules in one row do not import each other.
LAYERS = {
    "foca-core": ["foca", "engine", "detector sync", "membership", "gossip wire", "config"],
}
# Folders that only the listed files and folders may import from outside.
RESTRICTED = {
    "foca-runtime": {
        "coordination/": ("engine/coordination/", "handle/coordination/", "limits.rs"),
        "engine/coordination/": ("engine.rs",),
        "handle/coordination/": ("lib.rs",),
    },
}

IGNORED = r"""//[^\n]*|/\*.*?\*/|[bc]?r(\#*)".*?"\1|"(?:\\.|[^"\\])*"|'(?:\\.[^']*|[^'\\])'"""
TOKEN = re.compile(rf"{IGNORED}|(?P<code>\w+|::|\S)", re.DOTALL)
ITEMS = {"const", "enum", "fn", "static", "struct", "trait", "type", "union"}

Segments = list[str]
Edges = set[tuple[str, str]]


@dataclass
class Module:
    file: str
    parent: "Module | None"
    children: dict[str, "Module"] = field(default_factory=dict)
    items: set[str] = field(default_factory=set)
    # The paths that `use` binds to each name. Globs have the name `*`.
    uses: dict[str, list[Segments]] = field(default_factory=lambda: defaultdict(list))
    paths: list[Segments] = field(default_factory=list)


def group_end(tokens: list[str], at: int) -> int:
    """Returns the index after the token at `at`, or after the brackets that it opens."""
    depth = 0
    while at < len(tokens):
        depth += (tokens[at] in "([{") - (tokens[at] in ")]}")
        at += 1
        if depth <= 0:
            break
    return at


def item_end(tokens: list[str], at: int) -> int:
    """Returns the index after the item, field or statement that starts at `at`."""
    is_item = False
    while at < len(tokens) and tokens[at] not in ")]}":
        token, at = tokens[at], group_end(tokens, at)
        is_item |= token in ITEMS or token == "impl"
        if token in ";{" or (token == "," and not is_item):
            break
    return at


def use_tree(tokens: list[str], prefix: Segments) -> Iterator[tuple[str, Segments]]:
    """Yields each name that the inside of a `use` binds, with its path."""
    path, name, at = list(prefix), None, 0
    while at < len(tokens):
        token, end = tokens[at], group_end(tokens, at)
        if token == "{":
            yield from use_tree([*tokens[at + 1 : end - 1], ","], path)
            name = None
        elif token == ",":
            if name:
                yield name, path
            path, name = list(prefix), None
        elif token == "as":
            name, end = tokens[end], end + 1
        elif token != "::":
            path += [token] if token != "self" or not path else []
            name = path[-1]
        at = end


def parse(
    tokens: list[str], module: Module, directory: PurePosixPath, sources: dict[str, str]
) -> Module:
    """Fills in `module` from its tokens. The files of its children are in `directory`."""
    at = 0
    while at < len(tokens) - 1:
        token, name, end = tokens[at], tokens[at + 1], at + 1
        if token == "#" and "".join(tokens[at : group_end(tokens, end)]) == "#[cfg(test)]":
            end = item_end(tokens, at)
        elif token == "mod":
            end = group_end(tokens, at + 2)
            file, body = module.file, tokens[at + 3 : end - 1]
            if tokens[at + 2] == ";":
                files = (f"{directory / name}.rs", f"{directory / name}/mod.rs")
                file = next(file for file in files if file in sources)
                body = tokenize(sources[file])
            child = module.children.setdefault(name, Module(file, module))
            parse(body, child, directory / name, sources)
        elif token == "use" and name != "<":
            end = tokens.index(";", at)
            for bound, path in use_tree([*tokens[at + 1 : end], ","], []):
                module.uses[bound].append(path)
                module.paths.append(path)
        elif token in ITEMS:
            module.items.add(name)
        elif name == "!" and token.isidentifier():
            # A macro may define any name in its input, and `macro_rules` the one that follows.
            module.items.update(tokens[at + 2 : group_end(tokens, at + 2)])
        elif name == "::":
            while tokens[end] == "::" and tokens[end + 1].isidentifier():
                end += 2
            module.paths.append(tokens[at:end:2])
        at = end
    return module


def tokenize(text: str) -> list[str]:
    return [match["code"] for match in TOKEN.finditer(text) if match["code"]]


def resolve(module: Module, path: Segments, seen: frozenset[object] = frozenset()) -> set[str]:
    """Returns the files that define what `path` names in `module`. A bare module has none."""
    if not path:
        return set()
    name, rest = path[0], path[1:]
    if name in ("crate", "super") and module.parent:
        return resolve(module.parent, path if name == "crate" else rest, seen)
    if name in ("crate", "self"):
        return resolve(module, rest, seen)
    if rest and name in module.children:
        return resolve(module.children[name], rest, seen)
    if name == "*" or (name in module.items and name not in module.uses):
        return {module.file}
    if (id(module), name) in seen:
        return set()
    targets = [[*target, *rest] for target in module.uses.get(name, [])]
    exporter = {module.file} if targets and module.parent and module.items else set()
    targets = targets or [[*glob[:-1], *path] for glob in module.uses.get("*", [])]
    seen |= {(id(module), name)}
    return exporter | {file for target in targets for file in resolve(module, target, seen)}


def imports(sources: dict[str, str]) -> Edges:
    """Returns each pair of files of a crate of which the first imports from the second."""
    root = parse(tokenize(sources["lib.rs"]), Module("lib.rs", None), PurePosixPath(), sources)
    edges, modules = set(), [root]
    for module in modules:
        modules += module.children.values()
        for path in module.paths:
            files = resolve(module, path) - {module.file}
            edges |= {(module.file, file) for file in files}
    return edges


def top_level(file: str) -> str:
    return file.split("/")[0].removesuffix(".rs")


def cycles(edges: Edges, unit: Callable[[str], str] = str) -> Edges:
    """Returns the imports that are part of a cycle among the `unit`s of their files."""
    targets = defaultdict(set)
    for source, target in edges:
        targets[unit(source)].add(unit(target))

    def reaches(start: str, goal: str) -> bool:
        reached = [start]
        for node in reached:
            reached += targets[node] - set(reached)
        return goal in reached[1:]

    return {(source, target) for source, target in edges if reaches(unit(target), unit(source))}


def upwards(edges: Edges, layers: list[str]) -> Edges:
    """Returns the imports that do not respect `layers`."""
    rows = {name: row for row, names in enumerate(layers) for name in names.split()}
    return {
        edge
        for edge in edges
        for source, target in [map(top_level, edge)]
        if source != target and source in rows and target in rows and rows[target] <= rows[source]
    }


def forbidden(edges: Edges, folder: str, users: tuple[str, ...]) -> Edges:
    """Returns the imports from `folder` by files outside it that are not among `users`."""
    return {
        (source, target)
        for source, target in edges
        if target.startswith(folder) and not source.startswith((folder, *users))
    }


def self_test() -> None:
    """Checks that each form of import is seen, because a missed one would pass silently."""
    sources = {
        "lib.rs": "mod a; mod z; pub use a::b::Item as Renamed; pub use z::*;",
        "a/b.rs": "pub struct Item;",
        "z.rs": "pub use crate::a::b::Item as Globbed;",
    }
    for file, text, is_import in [
        ("a/c.rs", "use crate::a::b::Item;", True),
        ("a/c.rs", "use super::b::*;", True),
        ("a/c.rs", "pub(crate) use crate::{a::{b::{self, Item as _}}};", True),
        ("a/c.rs", "use crate::a::b::{self as d}; fn f(_: d::Item) {}", True),
        ("a/c.rs", "use crate::Renamed;", True),
        ("a/c.rs", "use crate::Globbed;", True),
        ("a/c.rs", "fn f() { g('\"', crate::a::b::Item::<u8>::new()); }", True),
        ("a/c.rs", "mod inline { use super::super::b::Item; }", True),
        ("a/c.rs", "#[cfg(test)] fn f<A, B>() {} use super::b::Item;", True),
        ("a/c.rs", "#[cfg(test)] mod tests { use crate::Renamed; }", False),
        ("a/c.rs", "#[cfg(all(test, unix))] mod tests { use crate::Renamed; }", True),
        ("a/c.rs", '/// [`crate::Renamed`]\nconst A: &str = "crate::Renamed";', False),
        ("a/mod.rs", "use b::Item;", True),
        ("a/mod.rs", "use self::b::Item;", True),
        ("a/mod.rs", "fn f(_: b::Item) {}", True),
    ]:
        files = {"a/c.rs": "", "a/mod.rs": "", **sources, file: text}
        files["a/mod.rs"] += "pub mod b; mod c;"
        assert ((file, "a/b.rs") in imports(files)) == is_import, text
    sources |= {"a/b.rs": "errors! { Item }", "z.rs": "use crate::a::Item;"}
    sources["a/mod.rs"] = "mod b; pub use b::Item; fn f() {}"
    assert {("z.rs", "a/mod.rs"), ("z.rs", "a/b.rs")} <= imports(sources)
    edges = {("a/x.rs", "b.rs"), ("b.rs", "c.rs"), ("c.rs", "a/y.rs")}
    assert not cycles(edges)
    assert cycles(edges | {("d.rs", "b.rs")}, top_level) == edges
    assert upwards(edges, ["a", "b c"]) == {("b.rs", "c.rs"), ("c.rs", "a/y.rs")}
    edges |= {("a/x.rs", "a/y.rs"), ("b.rs", "a/x.rs")}
    assert forbidden(edges, "a/", ("b.rs",)) == {("c.rs", "a/y.rs")}


def main() -> int:
    self_test()
    problems = {}
    for crate in CRATES:
        directory = ROOT / crate / "src"
        files = directory.rglob("*.rs")
        edges = imports({f.relative_to(directory).as_posix(): f.read_text("utf-8") for f in files})
        problems[f"import cycles in {crate}"] = cycles(edges)
        # The core's `Codec` names the message type, and `wire/` calls the codec.
        if crate != "foca-core":
            problems[f"cycles of top-level modules in {crate}"] = cycles(edges, top_level)
        problems[f"imports that point upwards in {crate}"] = upwards(edges, LAYERS.get(crate, []))
        for folder, users in RESTRICTED.get(crate, {}).items():
            problem = f"only {', '.join(users)} may use {folder} in {crate}"
            problems[problem] = forbidden(edges, folder, users)
    for problem, edges in problems.items():
        if edges:
            print(*(f"{source} uses {target}" for source, target in sorted(edges)), sep="\n")
            print(f"^ {problem}")
    return int(any(problems.values()))


if __name__ == "__main__":
    sys.exit(main())
