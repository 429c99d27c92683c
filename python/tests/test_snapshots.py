import os
import pickle
import subprocess
import sys
import time
import warnings
from collections.abc import Callable, Iterable
from itertools import chain
from pathlib import Path
from typing import Any

import pytest
from conftest import put

import ringload
from ringload import holds
from ringload.fs import RingloadFileSystem
from ringload.peers import Peers
from ringload.ring import _point_of
from ringload.torch import FileDataset, FileStream


def test_an_open_file_goes_on_while_a_snapshot_has_it(work: str, fs: RingloadFileSystem) -> None:
    def publish(text: bytes) -> None:
        put(f"{work}/file", text * 3000)
        ringload.load(work, snapshot=True).wait(timeout=60, progress=False)

    publish(b"A")
    try:
        with fs.open(f"{work}/file", cache_type="none") as file:
            saved = pickle.dumps(file)
            publish(b"B")
            assert file.read(1000) == b"A" * 1000
            assert pickle.loads(saved).read() == b"A" * 3000
            assert fs.cat_file(f"{work}/file", 0, 1) == b"B"
            publish(b"C")
            assert file.read(1000) == b"A" * 1000
            ringload.remove_snapshots(work, ringload.snapshots(work)[0].id, force=True)
            with pytest.raises(ringload.ChangedError):
                file.read()
    finally:
        ringload.remove_snapshots(work, all=True)


def test_a_tag_keeps_a_snapshot_to_compare_with(work: str, fs: RingloadFileSystem) -> None:
    def publish(text: bytes) -> None:
        put(f"{work}/file", text)
        ringload.load(work, snapshot=True, keep_snapshots=1).wait(timeout=60, progress=False)

    publish(b"A")
    try:
        assert ringload.tag(work, "paper").tags == ["paper"]
        put(f"{work}/new", b"N")
        planned = ringload.plan(work, snapshot=True, keep_snapshots=1)["changes"]
        assert [each["path"] for each in planned["examples"]] == [f"s3://{work}/new"]
        publish(b"BB")
        changes = [each[:3] for each in ringload.diff(work, "paper")]
        assert changes == [("replaced", f"s3://{work}/file", 2), ("added", f"s3://{work}/new", 1)]
        with ringload.hold(work, "paper") as held:
            assert fs.cat_file(f"{held.path}/file") == b"A"
        with pytest.raises(ringload.RingloadError, match="has the tag paper already"):
            ringload.tag(work, "paper")
        assert ringload.untag(work, "paper")
        ringload.tag(work, "last")
    finally:
        with pytest.warns(RuntimeWarning, match="ended the tag last"):
            ringload.remove_snapshots(work, all=True, force=True)


def test_a_staged_version_waits_for_its_promotion(work: str, fs: RingloadFileSystem) -> None:
    def load(text: bytes | None, **options: Any) -> None:
        if text:
            put(f"{work}/file", text)
        ringload.load(work, snapshot=True, **options).wait(timeout=60, progress=False)

    load(b"A", tag="prod")
    try:
        load(b"BB", tag="v2", stage=True)
        with pytest.warns(RuntimeWarning, match="has published nothing"):
            load(None)
        moved = ringload.tag(work, "prod", "v2", move=True)
        assert (moved.staged, moved.current, moved.tags) == (True, False, ["v2", "prod"])
        with pytest.raises(ringload.RingloadError, match="no live peer has this label"):
            ringload.tag(work, "prod", on="no=one")
        assert fs.cat_file(f"{work}/file") == b"A"
        assert ringload.promote(work, "v2").current
        assert fs.cat_file(f"{work}/file") == b"BB"
        ringload.rollback(work)
        with pytest.raises(ringload.RingloadError, match="rejected its files"):
            ringload.promote(work, "v2")
        ringload.promote(work, "v2", republish=moved.id)
        load(b"CCC", tag="prod", move_tag=True)
        assert ringload.snapshots(work)[-1].tags == ["prod"]
    finally:
        with pytest.warns(RuntimeWarning, match="ended the tag"):
            ringload.remove_snapshots(work, all=True, force=True)


def test_a_load_with_other_filters_than_the_snapshot_needs_a_reset(work: str) -> None:
    put(f"{work}/file.bin")
    ringload.load(work, snapshot=True).wait(timeout=60, progress=False)
    try:
        with pytest.raises(ringload.RingloadError, match="needs --reset"):
            ringload.load(work, snapshot=True, include="*.bin")
        with pytest.warns(RuntimeWarning, match="was made with no filter"):
            ringload.load(work, snapshot=True, include="*.bin", reset=True)
    finally:
        ringload.remove_snapshots(work, all=True)


def test_a_job_starts_on_the_snapshot_that_the_cluster_has(work: str) -> None:
    put(f"{work}/sub/file", b"one")
    try:
        publisher = ringload.load(work, snapshot=True, when="_SUCCESS")
        part = ringload.load(f"{work}/sub", snapshot=True, if_missing=True)
        # To wait for the publisher's marker is the usual case, and is worth no warning.
        with warnings.catch_warnings():
            warnings.simplefilter("error", RuntimeWarning)
            whole = ringload.load(work, snapshot=True, if_missing=True)
        assert (whole.id, part.status()["state"], part.stop()) == (publisher.id, "WAITING", False)
        with pytest.raises(TimeoutError, match="is loading"):
            part.wait(timeout=0)
        put(f"{work}/_SUCCESS")
        for job in (whole, part):
            assert job.wait(timeout=60, progress=False)["state"] == "SUCCEEDED"
        put(f"{work}/sub/file", b"two")
        later = ringload.load(work, snapshot=True, if_missing=True)
        assert [each.id for each in ringload.snapshots(work)] == [later.snapshot]
        assert whole.snapshot == part.snapshot == later.snapshot
    finally:
        ringload.remove_snapshots(work, all=True)


def test_snapshots_are_made_read_rolled_back_and_removed(work: str, fs: RingloadFileSystem) -> None:
    put(f"{work}/_SUCCESS")
    for text, every in [(b"one", None), (b"second", None), (b"the third", "1h")]:
        put(f"{work}/file", text)
        job = ringload.load(work, snapshot=True, keep_snapshots=3, when="_SUCCESS", every=every)
        job.wait(timeout=60, progress=False)
    try:
        first, second, third = ringload.snapshots(work)
        assert (first.current, third.current) == (False, True)
        assert (first.root, first.file_count, first.bytes) == (f"s3://{work}", 2, 4)
        assert fs.cat_file(f"{first.path}/file") == b"one"
        assert _point_of(f"{first.path}/file") == _point_of(f"{first.root}/file")

        assert ringload.rollback(work).id == second.id
        assert [each.paused for each in ringload.schedules() if each.path == first.root] == [True]
        assert ringload.rollback(work, int(first.id.split("-")[0])).id == first.id
        assert fs.cat_file(f"{work}/file") == b"one"
        # This store takes no writes, so the peer's warning about them is added here.
        call = Peers.call
        with pytest.MonkeyPatch.context() as patch, pytest.warns(RuntimeWarning, match="1 file"):
            patch.setattr(Peers, "call", lambda *a, **k: {**call(*a, **k), "warning": "1 file"})
            ringload.rollback(work, first.id)
        with pytest.raises(ringload.RingloadError, match="it is the current one"):
            ringload.remove_snapshots(work, first.id)
        with pytest.raises(ringload.RingloadError, match="all"):
            ringload.remove_snapshots(work)
        assert ringload.remove_snapshots(work, third.id) == [third.id]
        with pytest.raises(ringload.RingloadError) as caught:
            fs.cat_file(f"{third.path}/file")
        assert caught.value.code == "snapshot_lost"
    finally:
        removed = ringload.remove_snapshots(work, all=True)
    assert removed == [first.id, second.id]
    assert ringload.snapshots(work) == []


def _publish(work: str, version: bytes) -> None:
    for name in "ab":
        put(f"{work}/{name}", version)
    ringload.load(work, snapshot=True, keep_snapshots=1).wait(timeout=60, progress=False)


def _until(check: Callable[[], object]) -> None:
    until = time.monotonic() + 60
    while not check():
        assert time.monotonic() < until
        time.sleep(0.05)


@pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
def test_a_data_set_holds_its_snapshot(work: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(holds, "LEASE", "1d")
    monkeypatch.setattr(holds, "RENEW_S", 0.2)
    monkeypatch.setattr(holds, "LINGER_S", 0.0)
    _publish(work, b"1")
    try:
        path = ringload.snapshots(work)[0].path
        data: FileDataset[bytes] = FileDataset(path)
        stream: FileStream[bytes] = FileStream([f"{path}/a", f"{path}/b"])
        _publish(work, b"22")
        assert data[:] == list(stream) == [b"1", b"1"]

        # Workers, forked or started anew, neither add a holder nor end the hold.
        if (pid := os.fork()) == 0:
            try:
                assert data[0] == b"1"
                holds._end(holds._leases, even_used=True)
                os._exit(0)
            finally:
                os._exit(1)
        assert os.waitpid(pid, 0)[1] == 0
        worker = "import pickle, sys; assert pickle.load(sys.stdin.buffer)[0] == b'1'"
        subprocess.run([sys.executable, "-c", worker], input=pickle.dumps(data), check=True)
        assert [len(each.holders) for each in ringload.snapshots(work)] == [1, 0]

        def renewed_at() -> int:
            return int(ringload.snapshots(work)[0].status["holders"][0]["renewedAtMs"])

        before = renewed_at()
        _until(lambda: renewed_at() > before)
        del data, stream
        _until(lambda: len(ringload.snapshots(work)) == 1)
    finally:
        ringload.remove_snapshots(work, all=True, force=True)


def test_a_hold_ends_with_its_block_or_its_process(work: str, fs: RingloadFileSystem) -> None:
    _publish(work, b"1")
    try:
        reader = f"import ringload; ringload.read_many(['{ringload.snapshots(work)[0].path}/a'])"
        check = f"assert ringload.snapshots('{work}')[0].holders"
        subprocess.run([sys.executable, "-c", f"{reader}; {check}"], check=True)
        assert ringload.snapshots(work)[0].holders == []
        with ringload.hold(f"{work}/a") as held:
            _publish(work, b"22")
            assert fs.cat_file(held.path) == b"1"
        assert len(ringload.snapshots(work)) == 1
        with pytest.raises(ringload.RingloadError):
            ringload.hold(held.path)
    finally:
        ringload.remove_snapshots(work, all=True, force=True)


def test_a_lock_file_is_loaded_again(work: str, fs: RingloadFileSystem, tmp_path: Path) -> None:
    lock = tmp_path / "train.lock"
    put(f"{work}/file", b"A")
    ringload.load(work, snapshot=True).wait(timeout=60, progress=False)
    try:
        assert ringload.export(work, lock)["count"] == 1
        with pytest.raises(ringload.RingloadError, match="has no snapshot"):
            ringload.export(work, lock, "absent")
        assert list(tmp_path.iterdir()) == [lock]
        put(f"{work}/file", b"BB")
        ringload.load(work, snapshot=True).wait(timeout=60, progress=False)
        jobs = []
        for _ in range(2):
            jobs.append(ringload.load(work, lock_file=lock))
            jobs[-1].wait(timeout=60, progress=False)
        assert jobs[0].snapshot == jobs[1].snapshot
        assert fs.cat_file(f"{work}/.snapshot/{jobs[0].snapshot}/file") == b"A"
        assert fs.cat_file(f"{work}/file") == b"BB"
        lock.write_text(lock.read_text().replace('"size":1', '"size":2'))
        with pytest.raises(ringload.RingloadError, match=r"line 2: .* was edited"):
            ringload.load(work, lock_file=lock)
    finally:
        ringload.remove_snapshots(work, all=True)


def test_one_call_or_object_reads_one_snapshot(
    work: str, fs: RingloadFileSystem, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Each reader gets a publication right after its first request for names or bytes."""
    root = f"{work}/set"
    paths = [f"s3://{root}/{name}" for name in ("a/1", "b/1", "c/1")]
    version, is_due = 0, False

    def publish() -> None:
        nonlocal version
        version += 1
        for path in [*paths, f"{root}/c/since-{version}"]:
            put(path.removeprefix("s3://"), b"%d" % version)
        ringload.load(root, snapshot=True).wait(timeout=60, progress=False)

    def open_and_publish(self: Peers, method: str, target: str, *more: Any, **named: Any) -> Any:
        nonlocal is_due
        response = send(self, method, target, *more, **named)
        if is_due and target in ("/v1/files/batch", "/v1/files/children"):
            is_due = False
            publish()
        return response

    def newest(names: Iterable[str]) -> list[bytes]:
        return [b"%d" % sum("since" in name for name in names)]

    def copied() -> list[bytes]:
        fs.get(root, str(tmp_path / "copy"), recursive=True)
        return [each.read_bytes() for each in tmp_path.glob("copy/*/1")]

    def content(path: str, data: bytes) -> bytes:
        return data if path in paths else b""

    readers: dict[str, Callable[[], Iterable[bytes]]] = {
        "read_many": lambda: ringload.read_many(paths),
        "batches": lambda: chain(*ringload.batches(paths, size=1, ahead=1)),
        "a data set of files": lambda: map(FileDataset(paths).__getitem__, range(3)),
        "a data set above": lambda: pickle.loads(pickle.dumps(FileDataset(work)))[:3],
        "a stream": lambda: filter(None, FileStream(root, content, size=1)),
        "walk": lambda: newest(name for _, _, names in fs.walk(root) for name in names),
        "cat": lambda: fs.cat(f"{root}/*/1").values(),
        "get": copied,
    }
    send = Peers.open
    monkeypatch.setattr(Peers, "open", open_and_publish)
    monkeypatch.setattr("ringload.batch.REQUEST_MAX_COUNT", 1)
    publish()
    for name, read in readers.items():
        before, is_due = version, True
        assert (name, set(read()), version) == (name, {b"%d" % before}, before + 1)

    data: FileDataset[bytes] = FileDataset(root)
    kept = data[0]
    while not ringload.snapshots(root)[-1].holders:
        time.sleep(0.05)
    publish()
    publish()
    assert (data.paths[0], data[0]) == (paths[0], kept)
