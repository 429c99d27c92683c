"""Snapshots of a directory: what ``load(path, snapshot=True)`` has made.

See docs/publish.md.
"""

import os
import warnings
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from ringload.holds import release_unused
from ringload.paths import full_path
from ringload.peers import Peers


class Snapshot:
    """One version of a directory, as it was when it was returned."""

    def __init__(self, status: dict[str, Any]) -> None:
        #: Snapshot in docs/reference/rest.md.
        self.status = status
        self.id: str = status["id"]
        #: The path that was loaded.
        self.root: str = status["root"]
        #: The read-only path that shows exactly the files of this snapshot.
        self.path: str = status["path"]
        self.current: bool = status["current"]
        #: True until it is promoted: see :func:`promote`.
        self.staged: bool = status.get("staged", False)
        self.created = datetime.fromtimestamp(status["createdAtMs"] / 1000, UTC)
        self.file_count: int = status["fileCount"]
        self.bytes: int = status["bytes"]
        self.holders: list[str] = [each["name"] for each in status["holders"]]
        self.tags: list[str] = [each["name"] for each in status.get("tags", [])]

    def __repr__(self) -> str:
        return f"Snapshot({self.path!r}, current={self.current})"


def snapshots(
    path: str | None = None,
    *,
    peer: str | Sequence[str] | Peers | None = None,
    token: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
) -> list[Snapshot]:
    """The snapshots that the caller may see, oldest first.

    :param path: a snapshot directory, or a path below it; default: all of them
    """
    query = None if path is None else {"path": full_path(path)}
    found = Peers.of(peer, token, ca_file).call("GET", "/v1/snapshots", query)
    return [Snapshot(each) for each in found["snapshots"]]


def tag(
    path: str,
    name: str,
    id: str | int | None = None,
    *,
    move: bool = False,
    on: str | Sequence[str] | None = None,
    peer: str | Sequence[str] | Peers | None = None,
    token: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
) -> Snapshot:
    """Gives a snapshot a name, and keeps it until :func:`untag`. Returns that snapshot.

    :param name: begins with a letter. It is refused if it names other files already
    :param id: an id, the number that it begins with, or a tag; default: the current snapshot, or
        that of a tag which only gets other places
    :param move: moves the tag in one step. It also keeps the snapshot that it leaves, until it
        moves again
    :param on: such as ``role=serve``: peers with this label keep the tag's snapshot, also after a
        move. It replaces the tag's places, and ``[]`` removes them
    """
    request = {**_naming(path, id), "tag": name}
    if move:
        request["move"] = True
    if on is not None:
        request["on"] = [on] if isinstance(on, str) else list(on)
    peers = Peers.of(peer, token, ca_file)
    return Snapshot(peers.call("POST", "/v1/snapshots/tag", body=request))


def untag(
    path: str,
    name: str,
    *,
    peer: str | Sequence[str] | Peers | None = None,
    token: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
) -> bool:
    """Removes a tag. Returns true if nothing else has kept its snapshot, so that it is gone."""
    request = {"path": full_path(path), "tag": name}
    peers = Peers.of(peer, token, ca_file)
    release_unused()
    removed: bool = peers.call("POST", "/v1/snapshots/untag", body=request)["removed"]
    return removed


def promote(
    path: str,
    id: str | int,
    *,
    republish: str | int | None = None,
    peer: str | Sequence[str] | Peers | None = None,
    token: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
) -> Snapshot:
    """Publishes a staged snapshot, and returns it. :func:`rollback` undoes that.

    :param id: an id, its number, or a tag
    :param republish: the id of a snapshot whose files it has, if a rollback has rejected these
    """
    request = _naming(path, id)
    if republish is not None:
        request["republish"] = str(republish)
    peers = Peers.of(peer, token, ca_file)
    return Snapshot(peers.call("POST", "/v1/snapshots/promote", body=request))


def rollback(
    path: str,
    id: str | int | None = None,
    *,
    peer: str | Sequence[str] | Peers | None = None,
    token: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
) -> Snapshot:
    """Makes another snapshot the current one, and returns it. The schedule of the path pauses.

    It warns if files stay as a release before 0.10.0 has written or deleted them.

    :param id: an id, its number, or a tag; default: the snapshot that readers had before
    """
    peers = Peers.of(peer, token, ca_file)
    status = peers.call("POST", "/v1/snapshots/rollback", body=_naming(path, id))
    if "warning" in status:
        warnings.warn(status["warning"], RuntimeWarning, stacklevel=2)
    return Snapshot(status)


def remove_snapshots(
    path: str,
    id: str | int | None = None,
    *,
    all: bool = False,
    force: bool = False,
    peer: str | Sequence[str] | Peers | None = None,
    token: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
) -> list[str]:
    """Removes the snapshot with this id, or all of the path. Returns their ids.

    :param all: also the current one, and the load and the schedule that would make more
    :param force: also those that are held, tagged or pinned. It warns of each tag that ends
    """
    request = {**_naming(path, id), "force": force, **({"all": True} if all else {})}
    peers = Peers.of(peer, token, ca_file)
    release_unused()
    response = peers.call("POST", "/v1/snapshots/remove", body=request)
    for each in response.get("endedTags", []):
        text = f"ended the tag {each['name']} of {each['root']}, which {each['by']} has made"
        warnings.warn(text, RuntimeWarning, stacklevel=2)
    removed: list[str] = response["removed"]
    return removed


def _naming(path: str, id: str | int | None) -> dict[str, object]:
    return {"path": full_path(path), **({} if id is None else {"id": str(id)})}
