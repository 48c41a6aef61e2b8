# SPDX-License-Identifier: Apache-2.0
# A Celery application with three queues of one TYPE, set up for long tasks. `TYPE worker URLS` prints `received NAME` for each task.
# `TYPE submit URL BATCH` sends a plain, a retried and a delayed task to each queue, and prints their names. `TYPE block URL` sends an
# endless task to each. `TYPE ping URL` prints the number of workers that answer on their control queues.
import itertools
import os
import sys
import time

from celery import Celery
from kombu import Exchange, Queue

queue_type, role, url = sys.argv[1:4]
QUEUES = ["mail", "images", "reports"]
# With quorum queues, Celery sends countdowns through a chain of delay queues, which needs a topic exchange.
exchange = Exchange("jobs", "topic")
app = Celery("jobs", broker=url)
app.conf.update(
    task_queues=[Queue(name, exchange, name, queue_arguments={"x-queue-type": queue_type}) for name in QUEUES],
    task_default_queue=QUEUES[0],
    task_acks_late=True,
    worker_prefetch_multiplier=1,
    broker_transport_options={"confirm_publish": True},
)


def report(text):
    # The worker redirects sys.stdout to its log.
    os.write(1, f"received {text}\n".encode())


@app.task(bind=True)
def job(self, name, due, retries):
    if time.time() < due:
        report(f"early:{name}")
    if "x-death" in (self.request.headers or {}):
        report("dead-lettered")
    if self.request.retries < retries:
        raise self.retry(args=[name, time.time() + 1, retries], countdown=1, retry_policy={"max_retries": None})
    report(name)


@app.task
def block():
    report("block")
    # Ends with the worker, which the test kills.
    worker = os.getppid()
    while os.getppid() == worker:
        time.sleep(0.1)


if role == "worker":
    app.worker_main(["worker", "--concurrency=1"])
elif role == "ping":
    print(len(app.control.ping(timeout=5, limit=1)))
elif role == "block":
    for queue in QUEUES:
        block.apply_async(queue=queue)
else:
    for count, ((countdown, retries), queue) in enumerate(itertools.product([(None, 0), (None, 2), (3, 0)], QUEUES)):
        name = f"{sys.argv[4]}-{count}"
        job.apply_async([name, time.time() + (countdown or 0), retries], queue=queue, countdown=countdown)
        print(name)
