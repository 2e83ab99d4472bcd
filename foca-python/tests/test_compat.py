"""Deprecated names."""

import foca_cluster
import pytest
from foca_cluster import blocking


def test_deprecated_names_are_aliases() -> None:
    assert foca_cluster.Question is foca_cluster.Query
    for node in (foca_cluster.Node, blocking.Node):
        assert node.ask is node.query
        assert node.questions is node.queries


@pytest.mark.parametrize(
    ("old", "new"), [("patience", "join_timeout"), ("keep_gone", "retain_departed")]
)
def test_argument_conflicts_with_its_alias(old: str, new: str) -> None:
    with pytest.raises(TypeError, match=f"pass only {new}"):
        blocking.join("127.0.0.1:0", **{old: 1, new: 1})
