"""Prints the types of the public attributes of the package's objects, as facts of `interface.ts`.

    PYTHONPATH=FOLDER_ABOVE_THE_PACKAGE python python-attributes.py DIRECTORY

It makes one object of each class at the peer of `RINGLOAD_PEER`, from the files of the directory.
"""

import inspect
import json
import sys
from collections import abc

import ringload
from ringload.fs import RingloadFileSystem

try:
    from ringload.torch import FileDataset, FileStream

    DATA_SETS = [FileDataset, FileStream]
except ModuleNotFoundError:
    # Those of the first releases need PyTorch.
    DATA_SETS = []

DIRECTORY = sys.argv[1]
PROTOCOLS = [getattr(abc, name) for name in abc.__all__ if name != "ByteString"]


def types_of(value):
    """What `isinstance` says yes to, but for the classes that the package does not export."""
    names = [
        kind.__name__
        for kind in type(value).__mro__
        if not kind.__module__.startswith("ringload") or kind.__name__ in ringload.__all__
    ]
    if not type(value).__module__.startswith("ringload"):
        # `torch.load` and YAML take no subclass of a list or a dict.
        names.append(f"exactly {type(value).__name__}")
    return sorted({*names, *(kind.__name__ for kind in PROTOCOLS if isinstance(value, kind))})


def facts(instance):
    own = [kind for kind in type(instance).__mro__ if kind.__module__.startswith("ringload")]
    names = {name for each in (instance, *own) for name in vars(each) if name[0] != "_"}
    values = {name: getattr(instance, name) for name in names}
    return {
        name: {"types": types_of(value), **items_of(value)}
        for name, value in values.items()
        if not inspect.isroutine(value)
    }


def items_of(value):
    is_filled = isinstance(value, abc.Sequence) and not isinstance(value, str) and len(value) > 0
    return {"items": types_of(value[0])} if is_filled else {}


def objects():
    has_snapshots = hasattr(ringload, "snapshots")
    job = ringload.load(DIRECTORY, **({"snapshot": True} if has_snapshots else {}))
    job.wait()
    files = RingloadFileSystem()
    yield "Job", job
    yield "RingloadFileSystem", files
    yield "RingloadError", ringload.RingloadError("text", "internal")
    yield "LoadError", ringload.LoadError("text", "internal", {"state": "FAILED"})
    for kind in DATA_SETS:
        of_directory = kind(DIRECTORY)
        # The first releases take only a list of files, and keep whatever they are given.
        if of_directory.paths is not DIRECTORY:
            yield f"{kind.__name__} of a directory", of_directory
        yield f"{kind.__name__} of files", kind(files.find(DIRECTORY))
    if has_snapshots:
        yield "Snapshot", ringload.snapshots(DIRECTORY)[-1]
    if hasattr(ringload, "hold"):
        with ringload.hold(DIRECTORY) as held:
            yield "Hold", held
    if hasattr(ringload, "schedules"):
        ringload.load(DIRECTORY, every="1h", **({"snapshot": True} if has_snapshots else {})).wait()
        (schedule,) = ringload.schedules()
        yield "Schedule", schedule
        schedule.end()


print(json.dumps({name: facts(instance) for name, instance in objects()}))
