"""A worker of the group "clock". Start it several times: each occupied channel is assigned to one of the copies."""
import base64, json, math, os, sys, threading, time, uuid
from http.client import HTTPException
from urllib.parse import quote
from urllib.request import Request, urlopen

URL, KEY = os.environ["INNKEEPER_URL"], os.environ["INNKEEPER_KEY"]


def post(path, authorization, body, timeout):
    headers = {"Authorization": authorization, "Content-Type": "application/json"}
    with urlopen(Request(URL + path, json.dumps(body).encode(), headers), timeout=timeout) as response:
        return json.load(response)


def log(text):
    sys.stdout.write(f"{text}\n")  # one write, so that the lines of threads stay whole
    sys.stdout.flush()


def work(assignment, stopped):
    """Runs until stopped is set. Put your own here: this one publishes the time."""
    path = f"/channels/{quote(assignment['channel'], safe='')}/messages"
    while not stopped.is_set():
        try:
            post(path, "Bearer " + assignment["token"], {"name": "time", "data": time.strftime("%H:%M:%S")}, timeout=1)
        except OSError as error:
            log(error)
        stopped.wait(1)


jobs = {}  # fencing token → (thread, the event that stops it)
release = []  # assignments whose work has ended, until the cluster has confirmed that


def run(assignment, stopped):
    log("started " + assignment["channel"])
    try:
        work(assignment, stopped)
        result = {"outcome": "finished"}
    except Exception as error:
        result = {"outcome": "failed", "error": repr(error)}
    release.append({"fencing_token": assignment["fencing_token"], **({} if stopped.is_set() else result)})
    del jobs[assignment["fencing_token"]]
    log("stopped " + assignment["channel"])


def stop_all():
    running = list(jobs.values())
    for _, stopped in running:
        stopped.set()
    for thread, _ in running:
        thread.join()


path, authorization = f"/worker-groups/clock/workers/{uuid.uuid4()}", "Basic " + base64.b64encode(KEY.encode()).decode()
cursor, lease_ends = 0, math.inf
while True:
    if time.monotonic() >= lease_ends:  # the channels may belong to another worker by now
        stop_all()
        cursor, lease_ends = 0, math.inf
    sent, releasing = time.monotonic(), release[:1000]
    try:
        poll = {"prefix": "clock:", "cursor": cursor, "release": releasing, "wait": True}
        update = post(path, authorization, poll, timeout=min(3, max(lease_ends - sent, 0.01)))
    except (OSError, HTTPException) as error:
        log(error)
        if getattr(error, "code", None) == 410:
            lease_ends = 0
        time.sleep(0.2)
        continue
    renewed_until = sent + update["lease_ms"] / 1000 - 1.5  # leaves time for stopping
    if time.monotonic() >= min(lease_ends, renewed_until):
        continue
    if cursor == 0:
        log("ready")
    cursor, lease_ends = update["cursor"], renewed_until
    del release[: len(releasing)]
    for assignment in update["start"]:
        stopped = threading.Event()
        thread = threading.Thread(target=run, args=(assignment, stopped), daemon=True)
        jobs[assignment["fencing_token"]] = (thread, stopped)
        thread.start()
    for assignment in update["stop"]:
        if job := jobs.get(assignment["fencing_token"]):
            job[1].set()
        else:
            release.append({"fencing_token": assignment["fencing_token"]})
