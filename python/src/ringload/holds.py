"""Holds on the snapshots that this process reads: newer ones do not push a held one out.

A process has one hold for each snapshot, which a thread renews. The hold ends when nothing that
reads the snapshot is left: no data set, no open file, and no read for a minute. A forked or
unpickled copy renews the hold of its origin, so that the workers of a loader add no holders.
"""

import atexit
import logging
import os
import socket
import threading
import time
import uuid
import weakref
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Any

from ringload.errors import RingloadError
from ringload.paths import full_path, live_path, snapshot_of
from ringload.peers import Peers

LEASE = "5m"
RENEW_S = 60.0
RETRY_S = 5.0
#: A lease outlasts its last read by so many seconds, since each change is an entry of the log.
LINGER_S = 60.0
#: Reads need no leader, so they wait no longer than this for a hold, and an exit for its release.
WAIT_MAX_S = 5.0

_log = logging.getLogger("ringload")
_lock = threading.Lock()
_leases: list[_Lease] = []


class _Lease:
    def __init__(self, peers: Peers, root: str, id: str, holder: str | None = None) -> None:
        """:param holder: the name under which another process has taken it"""
        self.peers, self.root, self.id = peers, root, id
        self.holder = (
            holder or f"{socket.gethostname()[:64]}:{os.getpid()} ({uuid.uuid4().hex[:8]})"
        )
        self.is_own = holder is None
        self.users: weakref.WeakSet[Hold] = weakref.WeakSet()
        self.used_at = time.monotonic()
        self.thread: threading.Thread | None = None
        self.asked, self.ended = threading.Event(), threading.Event()

    def take(self) -> Any:
        return self._call("hold", lease=LEASE)

    def _call(self, route: str, **more: str) -> Any:
        body = {"path": self.root, "id": self.id, "holder": self.holder, **more}
        return self.peers.call("POST", f"/v1/snapshots/{route}", body=body)

    def start(self, is_taken: bool) -> None:
        if is_taken:
            self.asked.set()
        self.thread = threading.Thread(target=self._keep, name="ringload-hold", daemon=True)
        self.thread.start()

    def _keep(self) -> None:
        pause_s = RENEW_S if self.asked.is_set() else 0.0
        while not self.ended.wait(pause_s):
            with _lock:
                is_idle = not self.users and time.monotonic() - self.used_at >= LINGER_S
                if is_idle and self in _leases:
                    _leases.remove(self)
                    break
            pause_s = RENEW_S
            try:
                self.take()
            except RingloadError as error:
                # Of a snapshot that is gone, the reads tell.
                if error.code != "not_found":
                    _log.warning("snapshot %s of %s is not held: %s", self.id, self.root, error)
                    pause_s = RETRY_S
            self.asked.set()
        if self.is_own:
            with suppress(RingloadError):
                self._call("release")


def _use(peers: Peers, root: str, id: str, user: Hold | None, holder: str | None = None) -> _Lease:
    lease = _begin(peers, root, id, user, holder)
    lease.asked.wait(WAIT_MAX_S)
    lease.asked.set()
    return lease


def _begin(
    peers: Peers, root: str, id: str, user: Hold | None, holder: str | None = None
) -> _Lease:
    with _lock:
        same = (each for each in _leases if (each.root, each.id) == (root, id))
        lease = next((each for each in same if each.peers.is_same(peers)), None)
        if lease is None:
            _leases.append(lease := _Lease(peers, root, id, holder))
        lease.used_at = time.monotonic()
        if user is not None:
            lease.users.add(user)
        if lease.thread is None:
            lease.start(is_taken=not lease.is_own)
    return lease


def _end(leases: Iterable[_Lease], even_used: bool = False) -> None:
    with _lock:
        ending = [each for each in leases if each in _leases and (even_used or not each.users)]
        for each in ending:
            _leases.remove(each)
            each.ended.set()
    until = time.monotonic() + WAIT_MAX_S
    for each in ending:
        if each.thread is not None:
            each.thread.join(max(0.0, until - time.monotonic()))


class Hold:
    """Keeps a snapshot until :meth:`release`, or until nothing refers to this object."""

    def __init__(self, path: str) -> None:
        #: The read-only path that shows the held files.
        self.path = path
        self._lease: _Lease | None = None

    def release(self) -> None:
        """The snapshot stays held while a data set or an open file of this process reads it."""
        lease, self._lease = self._lease, None
        if lease is not None:
            lease.users.discard(self)
            _end([lease])

    def __enter__(self) -> Hold:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()

    def __reduce__(self) -> tuple[Any, ...]:
        if (lease := self._lease) is None:
            return Hold, (self.path,)
        return _held, (self.path, lease.peers, lease.root, lease.id, lease.holder)


def _held(path: str, peers: Peers, root: str, id: str, holder: str | None = None) -> Hold:
    held = Hold(path)
    held._lease = _use(peers, root, id, held, holder)
    return held


def hold(
    path: str,
    id: str | int = "current",
    *,
    peer: str | Sequence[str] | Peers | None = None,
    token: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
) -> Hold:
    """Holds a snapshot. The ``path`` of the result shows the files below ``path`` in that snapshot.

    :param path: a snapshot directory, a path below it, or a path in a snapshot
    :param id: an id, the number that it begins with, or a tag
    """
    path = full_path(path).rstrip("/")
    if found := snapshot_of(path):
        path, id = live_path(path), found[1]
    lease = _Lease(Peers.of(peer, token, ca_file), path, str(id))
    status = lease.take()
    lease.root, lease.id = status["root"], status["id"]
    held = Hold(status["path"] + path.removeprefix(lease.root))
    held._lease = lease
    with _lock:
        lease.users.add(held)
        _leases.append(lease)
        lease.start(is_taken=True)
    return held


def holds_on(peers: Peers, paths: Iterable[str]) -> list[Hold]:
    """For a reader to keep. A hold that cannot be taken now is tried again, and raises nothing."""
    return [_held(f"{root}/.snapshot/{id}", peers, root, id) for root, id in _snapshots_of(paths)]


def hold_soon(peers: Peers, root: str, id: str) -> Hold:
    """For a current snapshot, which outlasts the next publication. So the reader does not wait."""
    held = Hold(f"{root}/.snapshot/{id}")
    held._lease = _begin(peers, root, id, held)
    return held


def note_read(peers: Peers, paths: Iterable[str]) -> None:
    """Holds the snapshots of these paths for a while."""
    for root, id in _snapshots_of(paths):
        _use(peers, root, id, None)


def release_unused() -> None:
    """Ends the holds that only earlier reads have taken."""
    _end(_leases)


def _snapshots_of(paths: Iterable[str]) -> set[tuple[str, str]]:
    found = (snapshot_of(full_path(path)) for path in paths if "/.snapshot/" in path)
    return {each for each in found if each}


def _after_fork() -> None:
    global _lock
    _lock = threading.Lock()
    for each in _leases:
        each.is_own, each.thread = False, None
        each.asked, each.ended = threading.Event(), threading.Event()


atexit.register(_end, _leases, even_used=True)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
