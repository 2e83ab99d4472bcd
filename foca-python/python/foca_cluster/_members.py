"""Members and their changes."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Literal

State = Literal["alive", "suspect", "down", "left"]
Kind = Literal["up", "suspect", "alive", "down", "left", "restarted", "changed", "forgotten"]


@dataclass(frozen=True)
class Member:
    """A member. It is active, unless it is from ``node.gone``."""

    addr: str
    """Its address: ``"10.0.0.5:7000"`` or ``"[2001:db8::5]:7000"``."""

    generation: int = 0
    """Tells successive processes at the address apart. A later one has a higher number."""

    state: State = "alive"
    """``"suspect"`` while it does not answer. It is still active.

    In ``node.gone`` it is ``"down"`` or ``"left"``.
    """

    is_me: bool = False
    """Whether it is this node itself."""

    meta: dict[str, str] = field(default_factory=dict, hash=False)
    """What it tells about itself: its ``meta``, or the tags of an agent.

    Empty until that has arrived, a fraction of a second after the member has become active.
    """

    @property
    def name(self) -> str:
        """Its name, which is in ``meta`` as well. Empty if it has none."""
        return self.meta.get("name", "")

    @property
    def host(self) -> str:
        """The address without the port, and without the brackets of IPv6."""
        return self.addr.rpartition(":")[0].strip("[]")

    @property
    def port(self) -> int:
        """The port of the address."""
        return int(self.addr.rpartition(":")[2])


@dataclass(frozen=True)
class Change:
    """A change of a member."""

    kind: Kind
    """What happened:

    - ``"up"``: it has become active
    - ``"suspect"``: it does not answer, and has some seconds to refute the suspicion
    - ``"alive"``: it has refuted a suspicion
    - ``"down"``: it did not answer in time; it crashed or is cut off
    - ``"left"``: it left gracefully
    - ``"restarted"``: another process has its address; ``"up"`` follows for that one
    - ``"changed"``: its ``meta`` has arrived, or is another one
    - ``"forgotten"``: it is not in ``node.gone`` any more, and did not return
    """

    member: Member
    """The member that changed, with its state after the change."""

    def __str__(self) -> str:
        """Address and kind, for log lines."""
        return f"{self.member.addr} {self.kind}"
