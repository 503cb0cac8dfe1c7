import os
from urllib.parse import quote

from celery import Celery

# Every host forwards this port to the host that runs Redis.
password = quote(os.environ["REDIS_PASSWORD"], safe="")
app = Celery("shop", broker=f"redis://:{password}@127.0.0.1:6379/0")

app.conf.beat_schedule = {
    "report": {
        "task": "shop.report",
        "schedule": 2.0,
        "args": (os.environ.get("HOLDFAST_HOST"), os.environ.get("HOLDFAST_TOKEN")),
    },
}


@app.task
def report(host, token):
    print(f"sent by beat on {host} with token {token}")
