"""Loads, waiting for them, and schedules that repeat them."""

import os
import time
import warnings
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

from ringload.errors import LoadError, RingloadError, printable
from ringload.lock_files import source_of
from ringload.paths import full_path
from ringload.peers import Peers
from ringload.progress import Progress

#: How long a peer may wait for the end of a job before it answers.
LOOK_MS = 500
PENDING_PAUSE_S = 1.0
ENDED = frozenset({"SUCCEEDED", "FAILED", "STOPPED"})
#: A route and its body.
_Submit = tuple[str, dict[str, object]]


class Job:
    """A load that the cluster has accepted. It goes on without this process."""

    #: With ``if_missing`` or ``lock_file``, after :meth:`wait`: the id of the snapshot, if any.
    snapshot: str | None = None

    def __init__(self, peers: Peers, job_id: str, rest: _Submit | None = None) -> None:
        self.id = job_id
        self._peers = peers
        # The submit, while the job is one that was joined and does less than that.
        self._rest = rest

    def status(self, wait_ms: int = 0) -> dict[str, Any]:
        """State and counters: JobStatus in docs/reference/rest.md."""
        query = {"wait": f"{wait_ms}ms"} if wait_ms > 0 else None
        status: dict[str, Any] = self._peers.call("GET", f"/v1/jobs/{self.id}", query)
        return status

    def wait(self, timeout: float | None = None, progress: bool | None = None) -> dict[str, Any]:
        """Waits for the end and returns the status.

        Before cluster format 9, a load that has joined a job that does less, such as one with a
        filter, is submitted again after that job, and ``id`` changes.

        :param timeout: seconds; the load goes on after it
        :param progress: whether to show a bar on stderr; default: in terminals and notebooks
        :raises LoadError: the load failed or was stopped
        :raises TimeoutError: it has not ended in time
        """
        deadline = None if timeout is None else time.monotonic() + timeout
        with Progress(progress) as bar:
            while True:
                status = self.status(LOOK_MS)
                bar.show(status)
                if status["state"] in ENDED:
                    if self._rest is None:
                        break
                    self.id, self._rest = _submit(self._peers, *self._rest)
                if deadline is not None and time.monotonic() > deadline:
                    raise TimeoutError(f"job {self.id} has not ended after {timeout} s")
        if status["state"] != "SUCCEEDED":
            raise _failure_of(status)
        if "stagedId" in status and not status["spec"].get("stage"):
            warnings.warn(status["warning"], RuntimeWarning, stacklevel=2)
        return status

    def stop(self) -> bool:
        """Stops the load; a new load of the same path goes on with it. False: it has ended."""
        return bool(self._peers.call("POST", f"/v1/jobs/{self.id}/stop", body={})["stopped"])

    def __repr__(self) -> str:
        return f"Job({self.id!r})"


class _Start(Job):
    """A load with ``if_missing``. It has no job while the path is present or on its way."""

    def __init__(self, peers: Peers, request: dict[str, object]) -> None:
        super().__init__(peers, "")
        self._request = request
        # What stands for the status while there is no job.
        self._standing: dict[str, Any] | None = None
        self._ask(stacklevel=3)

    def _ask(self, stacklevel: int = 2) -> None:
        try:
            accepted = _post(self._peers, "/v1/jobs", self._request, stacklevel + 2)
        except RingloadError as error:
            if error.code != "pending":
                raise
            self._standing = {"state": "WAITING", "warning": str(error)}
            return
        self.id = accepted.get("followUpJobId", accepted["jobId"])
        self.snapshot = accepted.get("snapshot")
        is_present = accepted["outcome"] == "present"
        self._standing = {"id": self.id, "state": "SUCCEEDED"} if is_present else None

    def status(self, wait_ms: int = 0) -> dict[str, Any]:
        if self._standing and self._standing["state"] == "WAITING":
            time.sleep(wait_ms / 1000)
            self._ask()
        if self._standing:
            return self._standing
        return super().status(wait_ms)

    def wait(self, timeout: float | None = None, progress: bool | None = None) -> dict[str, Any]:
        deadline = None if timeout is None else time.monotonic() + timeout
        while self._standing is None or self._standing["state"] == "WAITING":
            left = None if deadline is None else deadline - time.monotonic()
            if self._standing is None:
                status = Job(self._peers, self.id).wait(left, progress)
                if not status["spec"].get("snapshot"):
                    return status
            elif left is not None and left <= 0:
                raise TimeoutError(f"after {timeout} s: {self._standing['warning']}")
            else:
                time.sleep(min(PENDING_PAUSE_S, left or PENDING_PAUSE_S))
            self._ask()
        return self._standing

    def stop(self) -> bool:
        return self._standing is None and super().stop()


class _Import(_Start):
    """A load from a lock file. It has no job if the caller has imported these files already."""

    def wait(self, timeout: float | None = None, progress: bool | None = None) -> dict[str, Any]:
        if self._standing:
            return self._standing
        status = Job.wait(self, timeout, progress)
        self.snapshot = status.get("snapshotId")
        if self.snapshot is None:
            raise RingloadError(f"the snapshot of job {self.id} was removed already", "not_found")
        return status


def load(
    path: str | Sequence[str],
    *,
    replicas: int | str | None = None,
    on: str | Sequence[str] | None = None,
    every: str | timedelta | None = None,
    fit: bool | int | str = False,
    snapshot: bool = False,
    tag: str | None = None,
    stage: bool = False,
    move_tag: bool = False,
    keep_snapshots: int | None = None,
    when: str | None = None,
    if_missing: bool = False,
    ignore_new: bool = False,
    lock_file: str | os.PathLike[str] | None = None,
    peer: str | Sequence[str] | Peers | None = None,
    token: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
    **options: object,
) -> Job:
    """Loads a file, a directory or several of them into the caches.

    If they are being loaded already, the job that is returned may wait for that load. An option
    without effect causes a ``RuntimeWarning``. Other filters than those of a published directory
    need ``reset=True``.

    :param replicas: the number of copies, or ``all`` for one on every peer; default: as in the
        earlier loads of the files, or 1, or 2 for a first snapshot
    :param on: such as ``team=vision``: a copy also on every peer with this label
    :param every: such as ``10m``: the cluster repeats the load with this pause, until
        :meth:`Schedule.end`. The first run is returned
    :param fit: loads the part that fits beside other loaded data; a size, such as ``2TiB``, limits
        that part, counting all copies. ``status["fit"]`` of the job shows what was chosen
    :param snapshot: readers see the whole directory change in one step, when the load has succeeded
    :param tag: with ``snapshot``: its tag, which gets the places of ``on``
    :param stage: with ``tag``: readers do not get the snapshot until :func:`promote`. Meanwhile a
        load that finds exactly its files publishes nothing, and :meth:`Job.wait` warns of that
    :param move_tag: moves the tag if it names other files. Without it, such a load fails
    :param keep_snapshots: with ``snapshot``: how many are kept; default: 2, or the higher number
        of the caller's last snapshot
    :param when: with ``snapshot``: a file below the path to wait for, such as ``_SUCCESS``.
        Later snapshots keep it and the filters, until one has ``reset=True``
    :param if_missing: loads only if the cluster does not have the path, and makes only a first
        snapshot. A status without a job has no counters. See :attr:`Job.snapshot`
    :param ignore_new: with ``snapshot``: it may lack files that appear after the start, so a
        directory that keeps gaining files gets one
    :param lock_file: what :func:`export` has written, local or as a URL in a store: exactly its
        files become a snapshot that other readers do not get. See :attr:`Job.snapshot`
    :param options: more fields of JobRequest in docs/reference/rest.md, also as ``skip_if_exists``
    """
    peers = Peers.of(peer, token, ca_file)
    request = _request_of(path, options)
    if replicas is not None:
        request["replicas"] = replicas
    if on is not None:
        request["on"] = on if isinstance(on, str) else list(on)
    if fit is not False:
        request["fit"] = fit
    if snapshot:
        request["snapshot"] = True
    if tag is not None:
        request["tag"] = tag
    if stage:
        request["stage"] = True
    if move_tag:
        request["moveTag"] = True
    if keep_snapshots is not None:
        request["keepSnapshots"] = keep_snapshots
    if when is not None:
        request["when"] = when
    if ignore_new:
        request["ignoreNew"] = True
    if isinstance(every, timedelta):
        every = f"{every // timedelta(milliseconds=1)}ms"
    if every is not None:
        request["every"] = every
    if if_missing:
        request["ifMissing"] = True
    if lock_file is not None:
        request["from"] = source_of(peers, lock_file)
    if lock_file is not None and every is None:
        return _Import(peers, request)
    if if_missing and every is None:
        return _Start(peers, request)
    target = "/v1/jobs" if every is None else "/v1/schedules"
    return Job(peers, *_submit(peers, target, request))


def plan(
    path: str | Sequence[str],
    *,
    peer: str | Sequence[str] | Peers | None = None,
    token: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
    **options: object,
) -> dict[str, Any]:
    """What :func:`load` would do, as LoadPlan in docs/reference/rest.md. Nothing is loaded.

    ``fits`` says whether the load can succeed. With ``snapshot=True``, ``changes`` says what the
    readers of the current snapshot would see change. ``complete`` is false if the listing has
    taken more than 30 s.

    :param options: as for :func:`load`, but without ``every``, ``if_missing`` and ``lock_file``
    """
    request = _request_of(path, options)
    found: dict[str, Any] = Peers.of(peer, token, ca_file).call("POST", "/v1/plan", body=request)
    return found


def _request_of(path: str | Sequence[str], options: Mapping[str, object]) -> dict[str, object]:
    request: dict[str, object] = {}
    if isinstance(path, str):
        request["path"] = full_path(path)
    else:
        request["paths"] = [full_path(each) for each in path]
    for name, value in options.items():
        first, *others = name.split("_")
        request[first + "".join(word.capitalize() for word in others)] = value
    return request


def _post(peers: Peers, target: str, request: dict[str, object], stacklevel: int) -> Any:
    accepted = peers.call("POST", target, body=request)
    for text in accepted.get("warnings", ()):
        warnings.warn(text, RuntimeWarning, stacklevel=stacklevel)
    return accepted


def _submit(peers: Peers, target: str, request: dict[str, object]) -> tuple[str, _Submit | None]:
    """The id of the job, and the submit if that job does not do all of it."""
    accepted = _post(peers, target, request, stacklevel=4)
    if "followUpJobId" in accepted:
        return accepted["followUpJobId"], None
    return accepted["jobId"], (target, request) if "shortfall" in accepted else None


class Schedule:
    """A load that the cluster repeats, as it was when :func:`schedules` returned it."""

    def __init__(self, peers: Peers, status: dict[str, Any]) -> None:
        #: Schedule in docs/reference/rest.md.
        self.status = status
        self.id: str = status["id"]
        self.path: str = status["spec"]["path"]
        self.every = timedelta(milliseconds=status["everyMs"])
        self.behind: bool = status["behind"]
        #: After a rollback, until the schedule is set again.
        self.paused: bool = status.get("paused", False)
        at_ms = status.get("lastSuccessAtMs")
        #: The end of the last run that succeeded; None before the first.
        self.last_success = None if at_ms is None else datetime.fromtimestamp(at_ms / 1000, UTC)
        self._peers = peers

    def end(self) -> bool:
        """Ends the schedule. A job that runs goes on. False: it has ended already."""
        try:
            self._peers.call("DELETE", f"/v1/schedules/{self.id}")
        except FileNotFoundError:
            return False
        return True

    def __repr__(self) -> str:
        return f"Schedule({self.path!r}, every={self.every}, last_success={self.last_success})"


def schedules(
    *,
    peer: str | Sequence[str] | Peers | None = None,
    token: str | None = None,
    ca_file: str | os.PathLike[str] | None = None,
) -> list[Schedule]:
    """The schedules that the caller may see, oldest first."""
    peers = Peers.of(peer, token, ca_file)
    return [Schedule(peers, each) for each in peers.call("GET", "/v1/schedules")["schedules"]]


def _failure_of(status: Mapping[str, Any]) -> LoadError:
    failed = status.get("failedFiles", [])
    failure = status.get("failure") or (failed[0] if failed else {})
    code = failure.get("code", "cancelled" if status["state"] == "STOPPED" else "partially_failed")
    text = f"load of {status['spec']['path']} is {status['state']}"
    if count := status["counters"]["failedFiles"]:
        text += f", {count} files failed"
    if failure:
        text += f": {failure.get('path', '')} {failure['message']}".replace(":  ", ": ")
    if failed and failure is not failed[0]:
        text += f" (for example {printable(failed[0]['path'])}: {failed[0]['message']})"
    return LoadError(text, code, status)
