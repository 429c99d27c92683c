"""Which files a process of distributed training reads, and in which order."""

import random
from array import array
from collections.abc import Sequence


def share_of(
    file_count: int, rank: int, world_size: int, seed: int | None = None, epoch: int = 0
) -> Sequence[int]:
    """The indexes of every ``world_size``-th file of an epoch. Saved states depend on this order.

    All ranks get the same number of files: the first ones of the epoch are repeated where the
    number does not divide.

    :param seed: shuffles, anew for each epoch; ``None`` keeps the order
    """
    # Each worker computes the whole order, and a list would take ten times the memory.
    order = array("I", range(file_count))
    if seed is not None:
        random.Random(f"{seed} {epoch}").shuffle(order)
    steps = range(-(-file_count // world_size))
    return array("I", (order[(rank + step * world_size) % file_count] for step in steps))
