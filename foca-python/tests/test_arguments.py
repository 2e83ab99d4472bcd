"""Errors for invalid arguments, and the version."""

import errno
from importlib.metadata import version

import foca_cluster
import pytest
from foca_cluster import blocking

ANY = "127.0.0.1:0"


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ({"addr": "localhost:7000"}, "expected IP:PORT"),
        ({"addr": ANY, "advertise": "0.0.0.0"}, "advertise="),
        ({"addr": ANY, "advertise": "[::1]:0"}, "both must be IPv4"),
        ({"addr": ANY, "seeds": ["7000"]}, 'seed "7000": expected HOST:PORT'),
        ({"addr": ANY, "seeds": ["a b:7000"]}, "no host can have the name"),
        ({"addr": ANY, "cluster": ""}, "cluster must have a name"),
        ({"addr": ANY, "secret": "letmein"}, "line 1 is not a key"),
        ({"addr": ANY, "secret": "correct horse battery staple"}, "secret --convert"),
        ({"addr": ANY, "secret": ""}, "there is no secret in it"),
        (
            {"addr": ANY, "secret": "5a" * 32, "plaintext": "yes"},
            'must be "send" or "accept"',
        ),
        ({"addr": ANY, "plaintext": "accept"}, "with a secret"),
        ({"addr": ANY, "profile": "moon"}, 'must be "lan", "fast", "wan" or "local"'),
        ({"addr": ANY, "pause_tolerance": -1}, "pause_tolerance must be from 0 to 3600 seconds"),
        ({"addr": ANY, "probe_interval": float("nan")}, "probe_interval must be from 0.1 to 60"),
        ({"addr": ANY, "datagram_size": 512}, "datagram_size must be from 1172 to 9000 bytes"),
        ({"addr": ANY, "join_timeout": -1}, "join_timeout must be a number of seconds"),
        (
            {"addr": ANY, "retain_departed": float("nan")},
            "retain_departed must be a number of seconds",
        ),
        ({"addr": ANY, "retain_failed": -1}, "retain_failed must be a number of seconds"),
    ],
)
def test_invalid_arguments_are_named(arguments: dict[str, object], words: str) -> None:
    with pytest.raises(ValueError, match=words):
        blocking.join(**arguments)


def test_seeds_must_be_a_list() -> None:
    with pytest.raises(TypeError, match="seeds must be a list"):
        blocking.join(ANY, seeds="10.0.0.5:7000")


def test_port_in_use_is_an_os_error() -> None:
    with blocking.join(ANY) as node:
        with pytest.raises(OSError) as error:
            blocking.join(node.addr)
        assert error.value.errno == errno.EADDRINUSE
        assert error.value.filename == node.addr


@pytest.mark.parametrize("timeout", [-1, float("nan"), float("inf")])
def test_invalid_timeouts_are_rejected(timeout: float) -> None:
    with blocking.join(ANY) as node, pytest.raises(ValueError, match="number of seconds"):
        node.leave(timeout)
    with blocking.join(ANY) as node, pytest.raises(ValueError, match="number of seconds"):
        next(node.watch(timeout))


def test_version_matches_the_package() -> None:
    assert foca_cluster.__version__ == version("foca-cluster")
