"""What programs do with the ``paths`` of a data set. It needs no peer: the listing is made up."""

import copy
import errno
import json
import multiprocessing
import pickle
import random
import tracemalloc
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from ringload.chosen import Snapshots
from ringload.fs import RingloadFileSystem
from ringload.torch import FileDataset, FileStream

PEER = "http://127.0.0.1:1"
#: Programs may still choose to fork, also beside the threads that other tests have left.
pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
type Make = Callable[..., Any]

#: Each line runs on a plain list too, and both must give the same.
USES = [
    "isinstance(paths, list), len(paths), bool(paths), paths[-1], paths[1::2], [*reversed(paths)]",
    "random.Random(1).shuffle(paths)",
    "paths.sort(reverse=True)",
    "json.dumps(paths), json.dumps({'paths': paths}, indent=1), ','.join(paths), repr(paths)",
    "type(pickle.loads(pickle.dumps(paths))), copy.copy(paths), copy.deepcopy(paths)",
    "paths + ['x'], paths * 2",
    "['x'] + paths",
    "['s3://b/d/000000'] < paths",
    "[*paths] == paths",
    "paths.index('s3://b/d/000002'), paths.count('x'), 's3://b/d/000002' in paths, paths.copy()",
    "paths.extend(paths), paths.append('x'), paths.pop(0), paths.__delitem__(slice(2))",
    "paths.clear()",
    "paths.append(('x', 1))",
]


def names_of(count: int) -> list[str]:
    return [f"s3://b/d/{number:06}" for number in range(count)]


@pytest.fixture
def make(monkeypatch: pytest.MonkeyPatch) -> Make:
    def made(count: int = 5, kind: Any = FileDataset) -> Any:
        monkeypatch.setattr(RingloadFileSystem, "find", lambda *_: names_of(count))
        monkeypatch.setattr(Snapshots, "_learn", lambda *_: None)
        return kind("s3://b/d", peer=PEER)

    return made


def outcome_of(use: str, paths: list[str]) -> object:
    return eval(
        use, {"paths": paths, "random": random, "json": json, "pickle": pickle, "copy": copy}
    )


def in_worker(work: Callable[..., object], *values: object, start: str = "fork") -> Any:
    context: Any = multiprocessing.get_context(start)
    results, sender = context.Pipe(duplex=False)
    worker = context.Process(target=send_result, args=(sender, work, *values))
    worker.start()
    sender.close()
    result = results.recv()
    worker.join()
    return result


def send_result(sender: Any, work: Callable[..., object], *values: object) -> None:
    sender.send(work(*values))


def used(data: Any, use: str) -> object:
    return outcome_of(use, data.paths), list(data.paths), len(data)


@pytest.mark.parametrize("kind", [FileDataset, FileStream])
@pytest.mark.parametrize("use", USES)
def test_paths_are_a_list_in_the_program_and_its_workers(make: Make, kind: Any, use: str) -> None:
    names, data = names_of(5), make(kind=kind)
    expected = outcome_of(use, names), names, len(names)
    assert in_worker(used, data, use) == expected
    assert used(data, use) == expected
    assert type(data.paths) is list
    assert in_worker(used, data, "0") == (0, names, len(names))
    assert pickle.loads(pickle.dumps(data)).paths == names


def test_each_worker_gets_the_paths_as_they_are_at_its_start(make: Make) -> None:
    data = make()
    paths = data.paths
    assert in_worker(used, data, "0")[1] == names_of(5)
    paths.reverse()
    assert in_worker(used, data, "0")[1] == names_of(5)[::-1]
    data.paths += ["x"]
    assert data.paths is paths
    for start in ("spawn", "forkserver"):
        assert in_worker(used, data, "paths.pop()", start=start) == ("x", names_of(5)[::-1], 5)
    data.paths = given = ("s3://b/other",)
    assert (data.paths is given, len(data)) == (True, 1)


def test_a_subclass_may_have_paths_of_its_own(make: Make) -> None:
    class Half(FileDataset[bytes]):
        paths = property(lambda it: it.every[::2], lambda it, paths: setattr(it, "every", paths))

    assert len(make(kind=Half)) == 3


def private_bytes() -> int:
    lines = Path("/proc/self/smaps_rollup").read_text().splitlines()
    return 1024 * sum(int(line.split()[1]) for line in lines if line.startswith("Private_Dirty"))


def growth_by_reading(data: Any) -> int:
    before = private_bytes()
    assert sum(map(len, data.paths)) == sum(len(data.paths[at]) for at in range(len(data.paths)))
    return private_bytes() - before


@pytest.mark.skipif(not Path("/proc/self/smaps_rollup").exists(), reason="needs Linux")
def test_workers_that_read_the_paths_copy_none(make: Make) -> None:
    count = 100_000
    data = make(count)
    assert in_worker(growth_by_reading, data) < 10 * count
    random.Random(1).shuffle(data.paths)
    assert in_worker(growth_by_reading, data) < 10 * count
    assert in_worker(growth_by_reading, FileDataset(data.paths, peer=PEER)) < 10 * count
    assert in_worker(growth_by_reading, data, start="spawn") < 10 * count
    data.paths = names_of(count)
    assert in_worker(growth_by_reading, data) > 50 * count


def own_bytes_and_ends(data: Any) -> tuple[int, list[str]]:
    lines = Path("/proc/self/status").read_text().splitlines()
    (kib,) = (int(line.split()[1]) for line in lines if line.startswith("RssAnon"))
    return 1024 * kib, [data.paths[0], data.paths[-1]]


@pytest.mark.skipif(not Path("/proc/self/status").exists(), reason="needs Linux")
def test_workers_of_the_forkserver_share_many_paths(make: Make) -> None:
    count = 600_000
    data, ends = make(count), ["s3://b/d/000000", "s3://b/d/599999"]
    few_bytes, _ = in_worker(own_bytes_and_ends, make(), start="forkserver")
    for _worker in range(2):
        own_bytes, seen = in_worker(own_bytes_and_ends, data, start="forkserver")
        assert seen == ends
        assert own_bytes - few_bytes < 5 * count
    assert pickle.loads(pickle.dumps(data)).paths == names_of(count)


def test_many_paths_reach_a_worker_without_a_temporary_directory(
    make: Make, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full() -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr("ringload.packed_paths.SHARED_MIN_BYTES", 1)
    monkeypatch.setattr("tempfile.TemporaryFile", full)
    assert in_worker(used, make(), "0", start="forkserver") == (0, names_of(5), 5)


def test_a_program_that_leaves_the_paths_alone_gets_no_list(make: Make) -> None:
    stream = make(10_000, FileStream)
    tracemalloc.start()
    assert len(stream) == 10_000
    stream.state_dict()
    peak_bytes = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert peak_bytes < 100_000
