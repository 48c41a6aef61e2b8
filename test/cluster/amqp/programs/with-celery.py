# SPDX-License-Identifier: Apache-2.0
# A Celery application with default settings: `worker URLS`, `submit URL RUN` (see client-program.ts) or `results URL`.
import itertools
import json
import os
import sys
import time

from celery import Celery

role, url = sys.argv[1:3]
app = Celery("tasks", broker=url, backend="rpc://")


@app.task(ignore_result=True)
def record(name):
    # The worker redirects sys.stdout to its log.
    os.write(1, f"received {name}\n".encode())


@app.task(bind=True)
def add_after_retries(self, a, b):
    if self.request.retries < 2:
        raise self.retry(countdown=0.1)
    return {"sum": a + b, "retries": self.request.retries}


@app.task
def has_passed(moment):
    return time.time() >= moment


if role == "worker":
    app.worker_main(["worker", "--concurrency=1"])
elif role == "submit":
    app.conf.broker_transport_options = {"confirm_publish": True}
    for count in itertools.count():
        name = f"{sys.argv[3]}-{count}"
        record.apply_async([name], countdown=1)
        print("confirmed", name, flush=True)
        time.sleep(0.2)
else:
    results = [add_after_retries.delay(2, 3), has_passed.apply_async([time.time() + 1], countdown=1)]
    print(json.dumps([result.get(timeout=90) for result in results] + [len(app.control.ping(timeout=60, limit=1))]))
