"""fsspec's own tests of what a reading file system has, on a bucket and on a mounted directory."""

import os
import shutil
from pathlib import Path
from typing import Any

import pytest
from conftest import control, put
from fsspec.tests.abstract import AbstractFixtures, AbstractGetTests

from ringload.fs import RingloadFileSystem


class WithWritesToTheStore(RingloadFileSystem):
    """The suite makes its files through the file system that it tests."""

    def mkdir(self, path: str, *_: Any, **__: Any) -> None:
        if path.startswith("file://"):
            Path(path.removeprefix("file://")).mkdir(parents=True, exist_ok=True)

    makedirs = mkdir

    def pipe_file(self, path: str, value: bytes, **_: Any) -> None:
        if path.startswith("file://"):
            self.mkdir(self._parent(path))
            Path(path.removeprefix("file://")).write_bytes(value)
        else:
            put(path, value)

    def touch(self, path: str, **_: Any) -> None:
        self.pipe_file(path, b"")

    def rm(self, path: str, **_: Any) -> None:
        if path.startswith("file://"):
            shutil.rmtree(path.removeprefix("file://"))
        for name in self.find(path):
            control("DELETE", name)


@pytest.mark.campaign
class TestGet(AbstractFixtures, AbstractGetTests):
    @pytest.fixture
    def fs(self) -> RingloadFileSystem:
        return WithWritesToTheStore()

    @pytest.fixture(params=["s3", "file"])
    def fs_path(self, request: pytest.FixtureRequest, work: str) -> str:
        return work if request.param == "s3" else f"file://{os.environ['TEST_FOLDER']}/{work}"
