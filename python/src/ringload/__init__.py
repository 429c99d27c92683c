"""Load data into the caches of a Ringload cluster, and read it from there.

``RINGLOAD_PEER`` names the peers to ask (``host:port``, separated by commas; default
``127.0.0.1:19999``), ``RINGLOAD_TOKEN`` is the bearer token, ``RINGLOAD_CA_FILE`` has the
CA certificates for ``https`` peers. All three can also be given as arguments.
"""

from ringload.batch import batches, read_many
from ringload.compare import Change, diff
from ringload.errors import ChangedError, LoadError, RingloadError
from ringload.holds import Hold, hold
from ringload.jobs import Job, Schedule, load, plan, schedules
from ringload.lock_files import export
from ringload.snapshot import Snapshot, promote, remove_snapshots, rollback, snapshots, tag, untag

__all__ = [
    "Change",
    "ChangedError",
    "Hold",
    "Job",
    "LoadError",
    "RingloadError",
    "Schedule",
    "Snapshot",
    "batches",
    "diff",
    "export",
    "hold",
    "load",
    "plan",
    "promote",
    "read_many",
    "remove_snapshots",
    "rollback",
    "schedules",
    "snapshots",
    "tag",
    "untag",
]
__version__ = "0.10.0"
