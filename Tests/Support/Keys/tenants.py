#!/usr/bin/python3 -B
"""tenants.py COUNT STOP_FILE: browses the projects of examples/projects through nginx at 127.0.0.1:8080.

It prints each tenant that has answered, and at the end a summary. It fails if a response is another tenant's, or
is incomplete without an error. It ends when the file exists, and at the latest after ten minutes.
"""
import collections
import concurrent.futures
import http.client
import os
import random
import sys
import time

count, stop_file, deadline = int(sys.argv[1]), sys.argv[2], time.monotonic() + 600


def browse(seed):
    choices, outcomes = random.Random(seed), collections.Counter()
    connection = http.client.HTTPConnection("127.0.0.1", 8080, timeout=60)
    while not os.path.exists(stop_file) and time.monotonic() < deadline:
        # A few tenants are busy, and the others are often stopped as idle.
        name = f"t{choices.randint(1, choices.choice([8, count, count]))}"
        try:
            connection.request("GET", "/uv/data", headers={"Host": f"{name}.example.com", "Holdfast-Key": "project@t1"})
            response = connection.getresponse()
            body = response.read()
        except (OSError, http.client.HTTPException):
            outcomes["interrupted"] += 1
            connection.close()
            continue
        outcomes[response.status] += 1
        if response.status == 200:
            assert body == f"{name}\n".encode() * 100_000, (name, len(body), body[:200])
            os.write(1, f"served {name}\n".encode())
        else:
            assert response.status in (502, 503, 504), (name, response.status, body[:4000])
            time.sleep(0.1)
    return outcomes


with concurrent.futures.ThreadPoolExecutor(12) as pool:
    print("outcomes", dict(sum(pool.map(browse, range(12)), collections.Counter())))
