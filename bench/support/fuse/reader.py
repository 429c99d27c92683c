"""Writes the data of `bench/fuse.ts`, and reads it as training code does.

    reader.py ACTION FOLDER COUNT SIZE LARGE_MIB PROCESSES

Every file is made of slices of one seeded buffer, each from a place of its own. So a reader checks
every byte with a comparison of memory. Prints the seconds and the processor time of the timed part.
"""

import json
import mmap
import os
import random
import struct
import sys
import time
import traceback

MIB = 1 << 20
SPAN = 4 * MIB
POOL = random.Random(1).randbytes(SPAN + MIB)
BLOCK, BLOCK_COUNT = 4096, 64_000
FILES_PER_DIRECTORY = 1000
# The tensors of a layer, in MiB.
LAYER = {"attn.q": 4, "attn.k": 1, "attn.v": 1, "attn.o": 4, "mlp.up": 11, "mlp.down": 11}

action, folder = sys.argv[1:3]
count, size, large_mib, processes = map(int, sys.argv[3:7])
LARGE = f"{folder}/large/file"
MODEL = f"{folder}/model/model.safetensors"


def place(number):
    return number * 4099 % SPAN


def piece(number, length):
    return POOL[place(number) : place(number) + length]


def check(data, number, length, path):
    if len(data) != length or not POOL.startswith(data, place(number)):
        raise ValueError(f"{path} has other bytes")


def small_path(number):
    return f"{folder}/small/{number // FILES_PER_DIRECTORY:04}/{number:08}.jpg"


def tensors():
    """Name, first piece and MiB of each, in the order of the layers."""
    first = 0
    for layer in range(large_mib):
        for name, mib in LAYER.items():
            if first < large_mib:
                yield f"layers.{layer}.{name}", first, min(mib, large_mib - first)
            first += mib


def create(path):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    return open(path, "wb")


def write():
    for number in range(count):
        with create(small_path(number)) as file:
            file.write(piece(number, size))
    if large_mib == 0:
        return
    with create(LARGE) as file:
        file.writelines(piece(number, MIB) for number in range(large_mib))
    # The library stores tensors in the order of their names.
    head, pieces = {}, []
    for name, first, mib in sorted(tensors()):
        offsets = [len(pieces) * MIB, (len(pieces) + mib) * MIB]
        head[name] = {"dtype": "U8", "shape": [mib, MIB], "data_offsets": offsets}
        pieces += range(first, first + mib)
    text = json.dumps(head).encode()
    text += b" " * (-len(text) % 8)
    with create(MODEL) as file:
        file.write(struct.pack("<Q", len(text)) + text)
        file.writelines(piece(number, MIB) for number in pieces)


def walk():
    sizes = [
        os.stat(os.path.join(parent, name)).st_size
        for parent, _, names in os.walk(f"{folder}/small")
        for name in names
    ]
    if sizes != [size] * count:
        raise ValueError(f"the walk has found {len(sizes)} files with {sum(sizes)} bytes")


def read_small(number):
    path = small_path(number)
    with open(path, "rb") as file:
        check(file.read(), number, size, path)


def epoch():
    in_processes(read_small, order)


def blocks():
    fd = os.open(LARGE, os.O_DIRECT)
    data = mmap.mmap(-1, BLOCK, mmap.MAP_PRIVATE)

    def read_block(number):
        mib, at = divmod(number * BLOCK, MIB)
        length = os.preadv(fd, [data], number * BLOCK)
        if length != BLOCK or not POOL.startswith(data, place(mib) + at):
            raise ValueError(f"{LARGE} has other bytes")

    in_processes(read_block, random.choices(range(large_mib * MIB // BLOCK), k=BLOCK_COUNT))


def in_processes(read, numbers):
    for worker in range(processes):
        if os.fork() > 0:
            continue
        try:
            for number in numbers[worker::processes]:
                read(number)
        except Exception:
            traceback.print_exc()
            os._exit(1)
        os._exit(0)
    if any([os.wait()[1] for _ in range(processes)]):
        sys.exit(1)


def in_order():
    data = bytearray(MIB)
    with open(LARGE, "rb") as file:
        for number in range(large_mib):
            check(memoryview(data)[: file.readinto(data)], number, MIB, LARGE)


def check_model(named_tensors):
    left = {name: (first, mib) for name, first, mib in tensors()}
    for name, tensor in named_tensors:
        first, mib = left.pop(name)
        for row in range(mib):
            check(tensor[row].data, first + row, MIB, MODEL)
    if left:
        raise ValueError(f"{MODEL} lacks {len(left)} tensors")


def model():
    with safe_open(MODEL, framework="numpy") as file:
        check_model((name, file.get_tensor(name)) for name, _, _ in tensors())


def stream():
    with SafetensorsStreamer() as streamer:
        streamer.stream_file(MODEL)
        check_model((name, tensor.numpy()) for name, tensor in streamer.get_tensors())


def fast():
    with fastsafe_open(MODEL, nogds=True, device="cpu") as file:
        check_model((name, file.get_tensor(name).numpy()) for name in file.keys())


def cpu_seconds():
    return time.process_time() + sum(os.times()[2:4])


order = random.sample(range(count), count)
if action == "model":
    import numpy  # noqa: F401 (its import is not timed)
    from safetensors import safe_open
elif action.startswith("streamer"):
    if action == "streamer":
        os.environ["RUNAI_STREAMER_FS_STRATEGY"] = "sync_buffered"
    from runai_model_streamer import SafetensorsStreamer
elif action == "fastsafetensors":
    import fastsafetensors.frameworks._torch  # noqa: F401 (its import is not timed)
    from fastsafetensors import fastsafe_open

began, cpu_before = time.perf_counter(), cpu_seconds()
{
    "write": write,
    "walk": walk,
    "epoch": epoch,
    "blocks": blocks,
    "in-order": in_order,
    "model": model,
    "streamer": stream,
    "streamer-direct": stream,
    "fastsafetensors": fast,
}[action]()
seconds = time.perf_counter() - began
print(json.dumps({"seconds": seconds, "readerCpuSeconds": cpu_seconds() - cpu_before}))
