"""A mock of crates.io and PyPI."""

import hashlib
import io
import json
import re
import tarfile
import time
from collections.abc import Callable
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

# As on crates.io, each crate after the first five has to wait, but only for seconds.
BURST, PERIOD = 5, 3

Json = dict[str, Any]


class Registry(HTTPServer):
    """A sparse Cargo registry and a Python index."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.index: list[Json] = []
        self.crates: list[str] = []
        # The commits that the uploaded crates were packaged from.
        self.commits: set[str] = set()
        self.burst = BURST
        self.on_rate_limit: Callable[[], object] = lambda: None
        # The index lists each of these crates only this many seconds after its upload.
        self.lag: dict[str, float] = {}
        self.hidden_until: dict[str, float] = {}
        self.python_files: dict[str, str] = {}
        # Each upload of one of these crates or files fails once.
        self.outages: set[str] = set()
        self.next_upload = 0.0
        self.rate_limited: list[str] = []

    def is_down_for(self, name: str) -> bool:
        is_down = name in self.outages
        self.outages.discard(name)
        return is_down

    def upload_crate(self, crate: Json, archive: bytes) -> tuple[int, str]:
        """Returns the status code, and the error if it is not 200."""
        name = crate["name"]
        if self.is_down_for(name):
            return 503, "outage"
        if name in self.crates:
            # The index catches up.
            self.hidden_until[name] = 0
            return 400, f"crate version `{crate['vers']}` is already uploaded"
        known = {entry["name"] for entry in self.index}
        if unknown := [dep["name"] for dep in crate["deps"] if dep["name"] not in known]:
            return 400, f"no known crate named `{unknown[0]}`"
        if len(self.crates) >= self.burst and name not in self.rate_limited:
            self.on_rate_limit()
            self.next_upload = time.time() + PERIOD
        if time.time() < self.next_upload:
            self.rate_limited.append(name)
            date = formatdate(self.next_upload, usegmt=True)
            return 429, f"Too many new crates. Please try again after {date} or ask for more."
        self.crates.append(name)
        self.hidden_until[name] = time.time() + self.lag.get(name, 0)
        with tarfile.open(fileobj=io.BytesIO(archive)) as files:
            info = files.extractfile(f"{name}-{crate['vers']}/.cargo_vcs_info.json")
            self.commits.add(json.load(info)["git"]["sha1"])
        deps = [
            dep | {"req": dep["version_req"], "rename": dep.get("explicit_name_in_toml")}
            for dep in crate["deps"]
        ]
        checksum = hashlib.sha256(archive).hexdigest()
        self.index.append(index_entry(name, crate["vers"], deps, crate["features"], checksum))
        return 200, ""


class Handler(BaseHTTPRequestHandler):
    server: Registry

    def respond(self, status: int, text: str, content_type: str = "application/json") -> None:
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())

    def body(self) -> bytes:
        return self.rfile.read(int(self.headers["Content-Length"]))

    def do_GET(self) -> None:
        if self.path == "/index/config.json":
            url = self.server.url
            self.respond(200, json.dumps({"dl": f"{url}/crates", "api": url}))
        elif self.path.startswith("/index/"):
            name = self.path.rpartition("/")[2]
            if len(name) > 3 and self.path != f"/index/{name[:2]}/{name[2:4]}/{name}":
                return self.respond(400, "not the path of this crate")
            lines = [json.dumps(entry) for entry in self.server.index if entry["name"] == name]
            is_listed = lines and time.time() >= self.server.hidden_until.get(name, 0)
            self.respond(200 if is_listed else 404, "\n".join(lines))
        else:
            files = self.server.python_files.items()
            links = [f'<a href="/{name}#sha256={digest}">{name}</a>' for name, digest in files]
            self.respond(200 if links else 404, "\n".join(links), "text/html")

    def do_PUT(self) -> None:
        body = self.body()
        end = 4 + int.from_bytes(body[:4], "little")
        status, error = self.server.upload_crate(json.loads(body[4:end]), body[end + 4 :])
        self.respond(status, json.dumps({"errors": [{"detail": error}]} if error else {}))

    def do_POST(self) -> None:
        form = self.body().decode("latin-1")
        [name] = re.findall(r'filename="([^"]+)"', form)
        [digest] = re.findall(r'name="sha256_digest"\s+(\w+)', form)
        if self.server.is_down_for(name) or name in self.server.python_files:
            self.respond(400, "rejected", "text/plain")
        else:
            self.server.python_files[name] = digest
            self.respond(200, "", "text/plain")

    def log_message(self, *_: object) -> None:
        pass


def index_entry(name: str, version: str, deps: list[Json], features: Json, checksum: str) -> Json:
    entries = [
        {key: dep[key] for key in ["req", "features", "optional", "target", "kind"]}
        | {"name": dep["rename"] or dep["name"], "package": dep["name"]}
        | {"default_features": dep.get("default_features", dep.get("uses_default_features"))}
        for dep in deps
    ]
    return {"name": name, "vers": version, "deps": entries, "features": features, "cksum": checksum}
