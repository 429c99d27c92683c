import pickle

import pytest

from ringload.chosen import Snapshots
from ringload.packed_paths import PackedPaths
from ringload.shares import share_of
from ringload.torch import FileStream


def test_ranks_share_the_files_of_an_epoch() -> None:
    shares = [share_of(100, rank, 3, seed=3) for rank in range(3)]
    assert [len(share) for share in shares] == [34, 34, 34]
    assert {index for share in shares for index in share} == set(range(100))
    assert share_of(100, 0, 3, seed=3) == shares[0]
    assert share_of(100, 0, 3, seed=3, epoch=1) != shares[0]
    assert list(share_of(100, 1, 4)) == list(range(1, 100, 4))
    # More processes than files, and no files.
    assert [list(share_of(2, rank, 5)) for rank in range(5)] == [[n % 2] for n in range(5)]
    assert list(share_of(0, 0, 2, seed=1)) == []


def test_the_order_and_the_digest_are_those_of_saved_states(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(Snapshots, "_learn", lambda *_: None)
    assert list(share_of(1000, 1, 125, seed=7, epoch=2)) == [723, 990, 62, 31, 359, 164, 580, 356]
    state = FileStream(["b/a", "s3://b/ü"], peer="http://127.0.0.1:1").state_dict()
    assert state["files"] == "2 with the digest f3e7c679c250981a"


def test_packed_paths_read_like_a_list() -> None:
    names = ["s3://b/a", "s3://b/ü\n", "", "file:///\udcff"]
    packed = PackedPaths(names)
    assert packed == names
    assert packed != names[::-1]
    assert (packed[-1], packed[1:3], packed[::-2]) == (names[-1], names[1:3], names[::-2])
    assert packed + names == names + packed == names * 2
    assert pickle.loads(pickle.dumps(packed)) == names
    with pytest.raises(IndexError):
        packed[4]
