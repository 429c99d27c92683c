"""Keeps a reader of many files on one snapshot of each published directory.

The reader asks once which snapshots its paths show, and names these in a header of its further
requests. All paths stay the ordinary ones. In a job, the token has chosen already.
"""

import os
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import urllib3

from ringload.errors import RingloadError
from ringload.holds import Hold, hold_soon
from ringload.paths import full_path, snapshot_of
from ringload.peers import Peers

HEADER = "X-Ringload-Snapshots"
#: So many snapshots fit into the header.
CHOICE_MAX_COUNT = 256
#: The read says why a path is refused. A peer of 0.9.0 lacks the route.
_NO_SNAPSHOTS = frozenset({"invalid_argument", "forbidden", "not_found"})


class Snapshots:
    """Those of one reader. Each is the one that was current when the reader first came near it.

    :param holds: they stay for as long as this object. A short call does without, because a
        snapshot outlasts the next publication anyway.
    """

    def __init__(self, peers: Peers, holds: bool) -> None:
        self._peers = peers
        self._takes_holds = holds
        #: The directories at and below which all snapshots are known.
        self._known: set[str] = set()
        #: By snapshot directory, as a peer has described them.
        self._shown: dict[str, Mapping[str, str]] = {}
        self._holds: dict[str, Hold] = {}

    @staticmethod
    def of(peers: Peers, holds: bool) -> Snapshots:
        """Those that the peers were chosen for, or else new ones."""
        return peers.snapshots if isinstance(peers, ChosenPeers) else Snapshots(peers, holds)

    def for_files(self, paths: Iterable[str]) -> ChosenPeers:
        return self.for_levels({path.rpartition("/")[0] for path in paths})

    def for_levels(self, directories: Iterable[str]) -> ChosenPeers:
        """To read what lies directly in these directories."""
        return self._chosen(self._roots_above(self._learned(directories)))

    def for_trees(self, tops: Iterable[str]) -> ChosenPeers:
        """To read all at and below these paths."""
        directories = self._learned(tops)
        below = {root for root in self._shown if not directories.isdisjoint(_upwards(root))}
        return self._chosen(self._roots_above(directories) | below)

    def _learned(self, given: Iterable[str]) -> set[str]:
        """Asks each store's common directory, unless it is known. Returns the full paths."""
        directories = {full_path(each) for each in given if each and not snapshot_of(each)}
        by_store: dict[str, list[str]] = {}
        for each in directories:
            upwards = _upwards(each)
            if upwards and self._known.isdisjoint(upwards):
                by_store.setdefault(upwards[-1], []).append(f"{each}/")
        for group in by_store.values():
            # `commonpath` would join the slashes behind the scheme.
            self._learn(os.path.commonprefix(group).rpartition("/")[0])  # noqa: RUF071
        return directories

    def _learn(self, directory: str) -> None:
        try:
            found = self._peers.call("GET", "/v1/snapshots/shown", {"path": directory})["snapshots"]
        except RingloadError as error:
            if error.code not in _NO_SNAPSHOTS:
                raise
            found = []
        for each in found:
            self._shown.setdefault(each["root"], each)
            self._known.add(each["root"])
        self._known.add(directory)

    def _roots_above(self, directories: Iterable[str]) -> set[str]:
        if not self._shown:
            return set()
        return {above for each in directories for above in _upwards(each) if above in self._shown}

    def _chosen(self, roots: set[str]) -> ChosenPeers:
        if self._takes_holds:
            for root in roots - self._holds.keys():
                self._holds[root] = hold_soon(self._peers, root, self._shown[root]["id"])
        choices = (self._shown[root]["choice"] for root in sorted(roots)[:CHOICE_MAX_COUNT])
        return ChosenPeers(self._peers, self, "".join(choices))


class ChosenPeers(Peers):
    """The same peers, with their connections and their ring, for requests that name snapshots."""

    __slots__ = ("_choices", "snapshots")

    def __init__(self, peers: Peers, snapshots: Snapshots, choices: str) -> None:
        self.__dict__ = peers.__dict__
        self.snapshots, self._choices = snapshots, choices

    def __reduce__(self) -> tuple[Any, ...]:
        return ChosenPeers, (self.snapshots._peers, self.snapshots, self._choices)

    def open(
        self,
        method: str,
        target: str,
        query: Mapping[str, object] | None = None,
        body: object = None,
        peers: Sequence[str] = (),
        headers: Mapping[str, str] | None = None,
    ) -> tuple[str, urllib3.BaseHTTPResponse]:
        if self._choices:
            headers = {**(headers or {}), HEADER: self._choices}
        return super().open(method, target, query, body, peers, headers)


def _upwards(path: str) -> list[str]:
    """A full path and the directories above it, up to the bucket or the first directory."""
    found = []
    while "://" in path and not path.endswith("://"):
        found.append(path)
        path = path.rpartition("/")[0]
    return found
