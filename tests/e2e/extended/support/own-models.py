"""Reads an own model as its users do, and prints what it got as JSON.

Arguments: the repository, and revisions. Without a revision, it prints the refs. HF_ENDPOINT, HF_TOKEN
and HF_HOME come from the test. BEFORE_GET is a command that runs between the library's HEAD of the
first file and its GET.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

from huggingface_hub import HfApi, HfFileSystem, file_download, hf_hub_download, snapshot_download
from huggingface_hub.errors import HfHubHTTPError, LocalEntryNotFoundError

repository, *revisions = sys.argv[1:]
NAMES = ["shard-1", "shard-2"]


def first_bytes(path: str | Path) -> str:
    return Path(path).read_text()[:4]


def read(revision: str) -> list[str]:
    """The beginnings of the shards, if all calls agree on them."""
    single = [first_bytes(hf_hub_download(repository, name, revision=revision)) for name in NAMES]
    folder = Path(snapshot_download(repository, revision=revision))
    whole = [first_bytes(folder / name) for name in NAMES]
    system = HfFileSystem()
    ranges = [system.cat_file(f"{repository}@{revision}/{name}", 0, 4).decode() for name in NAMES]
    return single if single == whole == ranges else single + whole + ranges


if command := os.environ.get("BEFORE_GET"):
    get = file_download.http_get

    def get_later(*args: object, **named: object) -> None:
        subprocess.run(json.loads(command), check=True, capture_output=True)
        get(*args, **named)

    file_download.http_get = get_later
    print(json.dumps(first_bytes(hf_hub_download(repository, NAMES[0], revision=revisions[0]))))
elif revisions:
    seen: dict[str, object] = {}
    for revision in revisions:
        try:
            seen[revision] = read(revision)
        except (HfHubHTTPError, LocalEntryNotFoundError) as error:
            seen[revision] = f"{type(error).__name__}: {error.__cause__ or error}"
    print(json.dumps(seen))
else:
    refs = HfApi().list_repo_refs(repository)
    print(json.dumps({ref.name: ref.target_commit for ref in refs.branches + refs.tags}))
