"""One epoch of a PyTorch DataLoader whose data set gets each file by an HTTP request.

Usage: torch-pass.py HOST:PORT WORKERS, with one request target a line on stdin. Prints the figures
that one-pass.ts has, as JSON. The time is from the first request to the last answer.
"""

import http.client
import json
import sys
import time

from torch.utils.data import DataLoader, Dataset


class Files(Dataset):
    def __init__(self, address, targets):
        self.connection = http.client.HTTPConnection(address)
        self.targets = targets

    def __len__(self):
        return len(self.targets)

    def __getitem__(self, index):
        start = time.perf_counter()
        self.connection.request("GET", self.targets[index])
        answer = self.connection.getresponse()
        data = answer.read()
        if answer.status != 200:
            raise OSError(f"{self.targets[index]}: status {answer.status}")
        return data, start, time.perf_counter()


def main(address, workers):
    files = Files(address, sys.stdin.read().split())
    loader = DataLoader(files, batch_size=64, num_workers=int(workers), collate_fn=list)
    reads = [(len(data), start, end) for batch in loader for data, start, end in batch]
    times = sorted(1000 * (end - start) for _, start, end in reads)
    figures = {
        "requestCount": len(reads),
        "bytes": sum(size for size, _, _ in reads),
        "seconds": max(end for _, _, end in reads) - min(start for _, start, _ in reads),
        "p50Ms": times[len(times) // 2],
        "p99Ms": times[len(times) * 99 // 100],
    }
    print(json.dumps(figures))


if __name__ == "__main__":
    main(*sys.argv[1:])
