"""Calls of the REST API, sent to any peer of the cluster that answers."""

import json
import os
import re
import socket
import time
import uuid
import warnings
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any
from urllib.parse import urlencode, urlsplit

import urllib3

import ringload
from ringload.cut_off import PROBE_TIMEOUT_S, CurrentPeers, is_cut_off
from ringload.errors import RingloadError, error_of
from ringload.patience import SLOW_DOWN, Patience
from ringload.ring import Member, Ring
from ringload.tls import certificates_of, reason_of

DEFAULT_PEER = "127.0.0.1:19999"
DEFAULT_PORT = 19999
PEER = re.compile(r"(?:(https?)://)?(\[[0-9a-f:.]+\]|[a-z0-9._-]+)(?::(\d{1,5}))?/?", re.IGNORECASE)
#: A peer that did not answer is asked last for so many seconds.
AVOID_S = 10.0
#: The ring is asked for again after so many seconds.
RING_MAX_AGE_S = 30.0
#: A later answer may come from a slow member. The ring is then kept only for ``RING_MIN_AGE_S``.
LATE_S = 0.25
RING_MIN_AGE_S = 3.0
#: So many folders are asked for their copies in that time. Files of others are read from owners.
FOLDER_MAX_COUNT = 64
#: Deeper folders are taken to have the copies of the one above: ``s3://bucket/data/train``.
FOLDER_MAX_PARTS = 5
CONNECT_TIMEOUT_S = 5.0
READ_TIMEOUT_S = 120.0
#: Answers after which another peer, or the same one later, may do better.
TEMPORARY = frozenset({429, 502, 503, 504})
#: The largest request body, until a peer tells its own limit.
BODY_MAX_BYTES = 1 << 20
#: Names the cluster of a request. A peer of another one answers with ``MISDIRECTED``.
CLUSTER_HEADER = "X-Ringload-Cluster"
MISDIRECTED = 421
#: A peer says there that this package is too old. It serves it all the same.
WARNING_HEADER = "X-Ringload-Warning"
#: So many members are asked in place of a peer of another cluster.
STAND_IN_MAX_COUNT = 8
ROUNDS = 4
PAUSE_S = 0.2


class Peers:
    """The peers of one cluster. Threads and forked processes may share it.

    If the cluster spreads copies over zones, files are read in the zone ``RINGLOAD_PEER_ZONE``.

    :param peer: ``host``, ``host:port`` or ``http(s)://host:port`` of one peer or several;
        default ``RINGLOAD_PEER``, else ``127.0.0.1:19999``
    :param token: bearer token; default ``RINGLOAD_TOKEN``, else none
    :param ca_file: CA certificates for ``https`` peers (PEM); default ``RINGLOAD_CA_FILE``,
        else those of the system
    """

    def __init__(
        self,
        peer: str | Sequence[str] | None = None,
        token: str | None = None,
        ca_file: str | os.PathLike[str] | None = None,
    ) -> None:
        given = peer or os.environ.get("RINGLOAD_PEER") or DEFAULT_PEER
        names = (given if isinstance(given, str) else ",".join(given)).split(",")
        self.given = [_url_of(name.strip()) for name in names if name.strip()]
        if not self.given:
            raise ValueError(f"no peer is named in {given!r}")
        token = token or os.environ.get("RINGLOAD_TOKEN")
        self._headers = {"Authorization": f"Bearer {token.strip()}"} if token else {}
        # The certificates, not the file: a process on another host may get this object.
        file = ca_file or os.environ.get("RINGLOAD_CA_FILE")
        self._authorities = certificates_of(file) if file else None
        self.body_max_bytes = BODY_MAX_BYTES
        self._avoided: dict[str, float] = {}
        self._current = CurrentPeers()
        self._cluster: str | None = None
        self._ring: Ring | None = None
        self._ring_time = 0.0
        self._ring_age_s = RING_MAX_AGE_S
        #: The peers whose last answer was late.
        self._late: set[str] = set()
        #: The members that hardly get the CPU. The ring is without them.
        self._slow: frozenset[str] = frozenset()
        #: The peer that has told the ring, if it is on this host, and its labels.
        self._local: tuple[str, frozenset[str] | None] | None = None
        #: By folder, whether that peer has a copy of everything in it.
        self._is_selected: dict[str, bool] = {}
        self._pool: urllib3.PoolManager | None = None
        self._pid = 0
        self._turn = 0

    @classmethod
    def of(
        cls,
        peer: str | Sequence[str] | Peers | None,
        token: str | None,
        ca_file: str | os.PathLike[str] | None,
    ) -> Peers:
        """``peer`` itself if it is such an object already."""
        return peer if isinstance(peer, Peers) else cls(peer, token, ca_file)

    def is_same(self, other: Peers) -> bool:
        """Whether both ask the same peers with the same token."""
        return (self.given, self._headers) == (other.given, other._headers)

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_pool": None}

    def call(
        self,
        method: str,
        target: str,
        query: Mapping[str, object] | None = None,
        body: object = None,
        peers: Sequence[str] = (),
        headers: Mapping[str, str] | None = None,
    ) -> Any:
        """The JSON that a peer answers. The arguments are those of :meth:`open`."""
        return self._json(*self.open(method, target, query, body, peers, headers))

    def _json(self, peer: str, response: urllib3.BaseHTTPResponse) -> Any:
        try:
            return json.loads(response.read())
        except urllib3.exceptions.HTTPError as error:
            raise self.broken(peer, error) from error

    def open(
        self,
        method: str,
        target: str,
        query: Mapping[str, object] | None = None,
        body: object = None,
        peers: Sequence[str] = (),
        headers: Mapping[str, str] | None = None,
    ) -> tuple[str, urllib3.BaseHTTPResponse]:
        """A peer, and its answer, whose body was not read yet. Read it to its end, or close it.

        All attempts of a change have one ``Idempotency-Key``, so it happens once.

        :raises RingloadError: what the peer refused, or ``peer_unreachable``
        """
        url = f"{target}?{urlencode(query)}" if query else target
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        sent = {
            "User-Agent": f"ringload/{ringload.__version__}",
            **self._headers,
            **(headers or {}),
        }
        if method not in ("GET", "HEAD"):
            sent.setdefault("Idempotency-Key", str(uuid.uuid4()))
        if data is not None:
            sent.setdefault("Content-Type", "application/json")
        failure: RingloadError | None = None
        patience, failed_count = Patience(), 0
        is_read = method in ("GET", "HEAD") or target == "/v1/files/batch"
        # The peers that have given this call no response, or are cut off.
        useless: set[str] = set()
        while True:
            slow_down: RingloadError | None = None
            is_final = True
            cluster, has_member = self._cluster, False
            strangers: set[str] = set()
            better: list[str] = []
            for peer in _with_next(self._in_order(peers, strangers), better):
                asked = time.monotonic()
                try:
                    response = self._connections().request(
                        method,
                        peer + url,
                        body=data,
                        headers={**sent, CLUSTER_HEADER: cluster} if cluster else sent,
                        preload_content=False,
                        redirect=False,
                        retries=False,
                    )
                except urllib3.exceptions.HTTPError as error:
                    failure = self.broken(peer, error)
                    useless.add(peer)
                    is_final = is_final and reason_of(error) is not None
                    continue
                is_final = False
                self._note_wait(peer, time.monotonic() - asked)
                if warning := response.headers.get(WARNING_HEADER):
                    # Python shows a warning once for each place that raises it.
                    warnings.warn(warning, RuntimeWarning, stacklevel=1)
                if is_read and is_cut_off(response):
                    useless.add(peer)
                    if other := self._other_than(useless, peers):
                        response.close()
                        self._avoided[peer] = time.monotonic() + AVOID_S
                        failure = error_of("no_leader", f"{peer} is cut off")
                        better.append(other)
                        continue
                if response.status < 300:
                    self._cluster = self._cluster or response.headers.get(CLUSTER_HEADER)
                    return peer, response
                failure = _refusal(peer, response)
                if response.status == MISDIRECTED:
                    strangers.add(peer)
                    self._avoided[peer] = time.monotonic() + AVOID_S
                    continue
                has_member = True
                if failure.code == "no_leader":
                    useless.add(peer)
                if response.status not in TEMPORARY:
                    raise failure
                elif failure.code in SLOW_DOWN:
                    slow_down = failure
            if strangers.issuperset(self.given) and not has_member:
                # The cluster was installed anew.
                self._cluster, self._ring, self._ring_time, self._local = None, None, 0.0, None
                peers = ()
            if slow_down:
                if slow_down.is_renaming:
                    patience = Patience()
                if patience.waits():
                    continue
                raise slow_down
            failed_count += 1
            if is_final or failed_count == ROUNDS:
                break
            time.sleep(PAUSE_S * 2**failed_count)
        assert failure is not None
        raise failure

    def _other_than(self, useless: set[str], preferred: Sequence[str]) -> str | None:
        """A known peer that responds, and is not cut off."""
        members = [member.url for member in self._ring.members] if self._ring else []
        known = dict.fromkeys([*preferred, *self.given, *members])
        headers = {CLUSTER_HEADER: self._cluster} if self._cluster else {}
        pool = self._connections()
        return self._current.among(
            [peer for peer in known if peer not in useless],
            lambda peer: pool.request(
                "GET", f"{peer}/livez", headers=headers, timeout=PROBE_TIMEOUT_S, retries=False
            ),
        )

    def _note_wait(self, peer: str, seconds: float) -> None:
        """If all peers answer late, the store or the network is the cause."""
        if seconds <= LATE_S:
            self._late.discard(peer)
        elif peer not in self._slow:
            self._late.add(peer)
            if self._ring and 2 * len(self._late) <= len(self._ring.members):
                self._ring_age_s = RING_MIN_AGE_S

    def broken(self, peer: str, error: Exception) -> RingloadError:
        """Notes that a peer did not answer, or not to the end: it is asked last for a while."""
        self._avoided[peer] = time.monotonic() + AVOID_S
        reason = reason_of(error)
        text = f"{peer}: {reason}" if reason else f"{peer} does not answer: {error}"
        return error_of("peer_unreachable", text)

    def owners_of(self, path: str, count: int = 2) -> list[str]:
        """URLs of the peers that own a file. Empty if no peer reports the ring."""
        ring = self._known_ring()
        if ring is None:
            return []
        return [member.url for member in ring.owners_of(path, count)]

    def readers_of(self, path: str) -> list[str]:
        """The owners of a file, after the peer on this host if a load has selected that one."""
        owners = self.owners_of(path)
        local = self._selected_for(path)
        return [local, *owners] if local else owners

    def _selected_for(self, path: str) -> str | None:
        """One file stands for its directory: any peer serves any file, so a mistake costs a hop."""
        if self._local is None:
            return None
        (url, labels), known = self._local, self._is_selected
        if labels is None:
            return url
        folder = "/".join(path.split("/")[:-1][:FOLDER_MAX_PARTS])
        if folder not in known and len(known) < FOLDER_MAX_COUNT:
            known[folder] = False
            minimal = {"Prefer": "return=minimal"}
            with suppress(RingloadError):
                file = self.call("GET", "/v1/files", {"path": path}, peers=[url], headers=minimal)
                known[folder] = any(set(on.split(",")) <= labels for on in file.get("on", []))
        return url if known.get(folder) else None

    def by_owner(self, paths: Sequence[str], most: int) -> dict[str, list[int]]:
        """Indexes of the paths by the peer that owns them, or all of them at one peer.

        :param most: with more members than this one of them gets all paths, each time another one
        """
        ring = self._known_ring()
        if ring is None or not ring.members:
            return {self.given[0]: list(range(len(paths)))}
        local = self._selected_for(paths[0]) if paths else None
        if local and all(self._selected_for(path) for path in paths):
            return {local: list(range(len(paths)))}
        if len(ring.members) > most:
            self._turn += 1
            members = self.all()
            return {members[(self._turn + os.getpid()) % len(members)]: list(range(len(paths)))}
        groups: dict[str, list[int]] = {}
        for index, path in enumerate(paths):
            (owner,) = ring.owners_of(path, 1)
            groups.setdefault(owner.url, []).append(index)
        return groups

    def all(self) -> list[str]:
        """URLs of the peers on the ring, as far as they are known."""
        ring = self._known_ring()
        return [member.url for member in ring.members] if ring else []

    def _known_ring(self) -> Ring | None:
        now = time.monotonic()
        if self._ring_time > 0 and now - self._ring_time < self._ring_age_s:
            return self._ring
        # Other threads go on with the ring of before while this one asks.
        self._ring_time = now
        try:
            peer, response = self.open("GET", "/v1/cluster")
            cluster = self._json(peer, response)
        except RingloadError:
            return self._ring
        finally:
            self._ring_age_s = RING_MAX_AGE_S
        self._local, self._is_selected = _local_member(peer, cluster), {}
        self.body_max_bytes = int(response.headers.get("Ringload-Body-Max-Bytes", BODY_MAX_BYTES))
        # Others are asked in the same way, with TLS or without.
        scheme = peer.partition("://")[0]
        by_zone = cluster.get("placement") == "zones"
        members = [
            Member(
                member["id"],
                member["weight"],
                f"{scheme}://{member['address']}",
                member["zone"] if by_zone else "",
            )
            for member in cluster["members"]
            if member["share"] > 0 and not member.get("slow")
        ]
        slow = [each for each in cluster["members"] if each.get("slow")]
        # The peer that has answered may have been named by another address than its own.
        self._slow = frozenset(
            [f"{scheme}://{each['address']}" for each in slow]
            + [peer for each in slow if each["self"]]
        )
        # The first of a zone's own ring is the owner of that zone's copy. The variable is read
        # here, because a process on another host may get this object.
        zone = os.environ.get("RINGLOAD_PEER_ZONE")
        self._ring = Ring([each for each in members if zone and each.zone == zone] or members)
        return self._ring

    def _in_order(self, preferred: Sequence[str], strangers: set[str]) -> Iterator[str]:
        """:param strangers: the caller adds the peers that turn out to be of another cluster"""
        peers = list(dict.fromkeys([*preferred, *self.given]))
        if self._ring and self._slow.intersection(peers):
            members = self._ring.members
            quick = [peer for peer in peers if peer not in self._slow]
            other = [members[os.getpid() % len(members)].url] if members else []
            peers = list(dict.fromkeys([*quick, *other, *peers]))
        now = time.monotonic()
        late = {peer for peer in peers if self._avoided.get(peer, 0.0) > now}
        yield from (peer for peer in peers if peer not in late)
        yield from (peer for peer in peers if peer in late)
        ring = self._ring
        if strangers and ring:
            others = [member.url for member in ring.members if member.url not in peers]
            yield from others[:STAND_IN_MAX_COUNT]

    def _connections(self) -> urllib3.PoolManager:
        """Connections of this process: a forked one must not use those of its parent."""
        pool = self._pool
        if pool is None or self._pid != os.getpid():
            timeout = urllib3.Timeout(connect=CONNECT_TIMEOUT_S, read=READ_TIMEOUT_S)
            pool = urllib3.PoolManager(
                num_pools=64, maxsize=16, timeout=timeout, ca_cert_data=self._authorities
            )
            self._pool, self._pid = pool, os.getpid()
        return pool


def _with_next(peers: Iterator[str], next_ones: list[str]) -> Iterator[str]:
    """Each peer, and after it those that the caller has put into ``next_ones`` meanwhile."""
    for peer in peers:
        yield peer
        while next_ones:
            yield next_ones.pop()


def _local_member(url: str, cluster: dict[str, Any]) -> tuple[str, frozenset[str] | None] | None:
    """The peer that has listed the members, and its labels with ``*``, if it is on this host.

    A guest has ``None`` in place of labels: it keeps what it reads, so it is asked for every file.
    """
    members = cluster["members"]
    own = next((each for each in members if each.get("self") and each["share"] > 0), None)
    is_guest = any(each["self"] for each in cluster.get("guests", []))
    if not is_guest and (own is None or own.get("slow") or len(members) == 1):
        return None
    try:
        family, kind, _, _, address = socket.getaddrinfo(urlsplit(url).hostname, 0)[0]
        with socket.socket(family, kind) as probe:
            probe.bind(address)  # Only an address of this host can be bound.
    except OSError:
        return None
    return url, None if own is None else frozenset(["*", *own.get("labels", [])])


def _url_of(name: str) -> str:
    """As the command line reads it."""
    match = PEER.fullmatch(name)
    if match is None:
        raise ValueError(f"peer {name!r} must be host[:port], or http(s)://host[:port]")
    scheme, host, port = match.groups()
    return f"{scheme or 'http'}://{host}:{port or DEFAULT_PORT}".lower()


def _refusal(peer: str, response: urllib3.BaseHTTPResponse) -> RingloadError:
    try:
        text = response.read()
        problem = json.loads(text)
        error = error_of(problem["code"], problem["detail"])
        error.is_renaming = "isRenaming" in problem.get("details", ())
        return error
    except ValueError, KeyError, TypeError, urllib3.exceptions.HTTPError:
        # The page of a proxy.
        code = "payload_too_large" if response.status == 413 else "peer_unreachable"
        return error_of(code, f"{peer} answered {response.status}")
