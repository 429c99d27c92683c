"""The data sets by themselves, which needs no torch. ``torch_loaders.py`` has them in loaders."""

import json
import pickle
from itertools import islice
from types import SimpleNamespace
from typing import Any

import pytest
from conftest import BUCKET, put

import ringload
from ringload.torch import FileDataset, FileStream

DIRECTORY = f"{BUCKET}/small/2"


@pytest.fixture(scope="module", autouse=True)
def loaded() -> None:
    ringload.load(DIRECTORY, replicas=2).wait(timeout=60, progress=False)


def path_of(path: str, data: bytes) -> str:
    return path


def stream_of(**options: Any) -> FileStream[str]:
    return FileStream(**{"paths": DIRECTORY, "transform": path_of, "size": 16, **options})


def test_a_directory_stands_for_its_files(work: str) -> None:
    for name in ("b", "a/1", "c"):
        put(f"{work}/{name}", name.encode())
    data: FileDataset[bytes] = FileDataset(f"s3://{work}/")
    assert data.paths == [f"s3://{work}/{name}" for name in ("a/1", "b", "c")]
    assert [data[index] for index in range(len(data))] == [b"a/1", b"b", b"c"]
    assert (data[1:9], data[::-2], data[5:]) == ([b"b", b"c"], [b"c", b"a/1"], [])
    assert list(FileStream(work, seed=None)) == [b"a/1", b"b", b"c"]
    with pytest.raises(FileNotFoundError, match="none"):
        FileDataset(f"{work}/none")


@pytest.mark.parametrize("taken", [0, 21, 50])
def test_an_epoch_resumes_where_it_stopped(taken: int) -> None:
    stream = stream_of(rank=1, world_size=2)
    stream.set_epoch(3)
    whole = list(stream)
    before = list(islice(iter(stream), taken))
    state = json.loads(json.dumps(stream.state_dict()))
    resumed = pickle.loads(pickle.dumps(stream_of(rank=1, world_size=2)))
    resumed.load_state_dict(state)
    assert resumed.state_dict() == state
    resumed.set_epoch(3)
    before += islice(iter(resumed), 5)
    # A second time, without set_epoch.
    again = stream_of(rank=1, world_size=2)
    again.load_state_dict(resumed.state_dict())
    assert before + list(again) == whole
    # A state counts once, and not for another epoch.
    assert list(resumed) == whole
    resumed.load_state_dict(state)
    resumed.set_epoch(4)
    stream.set_epoch(4)
    assert list(resumed) == list(stream) != whole


def test_the_later_epoch_wins_over_a_state_that_is_loaded_after_it() -> None:
    stream, resumed = stream_of(), stream_of()
    list(stream)
    state = stream.state_dict()
    stream.set_epoch(1)
    resumed.set_epoch(1)
    resumed.load_state_dict(state)
    assert list(resumed) == list(stream) != []
    # A loader that takes the new epoch for the end of the old one.
    resumed.load_state_dict(state)
    iter(resumed)
    with pytest.warns(RuntimeWarning, match="nothing of epoch 1"):
        resumed.set_epoch(2)


def test_an_unused_iterator_leaves_the_state() -> None:
    stream, resumed = stream_of(), stream_of()
    whole = list(stream)
    at_end = stream.state_dict()
    next(iter(stream))
    resumed.load_state_dict(stream.state_dict())
    iter(resumed)
    assert list(resumed) == whole[1:]
    assert list(resumed) == whole
    # StatefulDataLoader drops the iterator of an epoch that is over, and begins the next one.
    resumed.load_state_dict(at_end)
    iter(resumed)
    assert list(resumed) == whole


@pytest.mark.parametrize(
    ("other", "name"),
    [
        ({"seed": 9}, "seed"),
        ({"world_size": 2}, "world_size"),
        ({"paths": f"{BUCKET}/small/3"}, "files"),
    ],
)
def test_the_state_of_another_stream_is_refused(other: dict[str, Any], name: str) -> None:
    with pytest.raises(ValueError, match=name):
        stream_of(**other).load_state_dict(stream_of().state_dict())


def test_each_worker_has_its_own_state(monkeypatch: pytest.MonkeyPatch) -> None:
    def become(worker: object) -> None:
        monkeypatch.setattr("ringload.torch.get_worker_info", lambda: worker)

    whole = list(stream_of())
    become(SimpleNamespace(id=1, num_workers=3))
    stream, resumed = stream_of(), stream_of()
    before = list(islice(stream, 7))
    state = stream.state_dict()
    resumed.load_state_dict(state)
    assert before + list(resumed) == whole[1::3]
    become(SimpleNamespace(id=1, num_workers=2))
    with pytest.raises(ValueError, match="num_workers"):
        resumed.load_state_dict(state)
    become(None)
    with pytest.raises(RuntimeError, match="StatefulDataLoader"):
        stream.state_dict()
