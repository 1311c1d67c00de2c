"""Starts a worker when a channel is occupied, and stops it when the channel is vacated."""
import base64, hashlib, hmac, json, os, threading, time
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import quote
from urllib.request import Request, urlopen

URL, SECRET = os.environ["BROKER_URL"], os.environ["WEBHOOK_SECRET"]
HEADERS = {"Authorization": "Basic " + base64.b64encode(os.environ["BROKER_KEY"].encode()).decode(), "Content-Type": "application/json"}


def work(channel, stopped):
    """What runs while somebody is there, until stopped is set. Put your own here: this one publishes the time."""
    while not stopped.wait(1):
        body = json.dumps({"name": "time", "data": time.strftime("%H:%M:%S")}).encode()
        try:
            urlopen(Request(f"{URL}/channels/{quote(channel, safe='')}/messages", body, HEADERS)).close()
        except OSError as error:
            print(error, flush=True)


workers = {}  # channel → the event that ends its worker
last = 0  # seq of the last event that was applied
cluster = ""  # where it came from: another cluster numbers its events anew


def start(channel):
    if channel not in workers:
        workers[channel] = threading.Event()
        threading.Thread(target=work, args=(channel, workers[channel]), daemon=True).start()
        print("started", channel, flush=True)


def stop(channel):
    if channel in workers:
        workers.pop(channel).set()
        print("stopped", channel, flush=True)


def sync():
    """Starts and stops workers as channels are occupied now: at the start, and when events were missed."""
    global last
    occupied, page = set(), {"next": ""}
    while "next" in page:
        with urlopen(Request(f"{URL}/occupied?prefix=clock:&cursor={quote(page['next'], safe='')}", headers=HEADERS), timeout=10) as answer:  # requests wait for it
            page = json.load(answer)
        occupied.update(item["channel"] for item in page["channels"])
    for channel in set(workers) - occupied:
        stop(channel)
    for channel in occupied:
        start(channel)
    last = page["as_of"]


def verified(headers, body):
    """Checks a signature as Standard Webhooks defines it. Old requests are refused, so that nobody can replay them."""
    sent = headers.get("Webhook-Timestamp", "")
    if not sent.isdigit() or abs(time.time() - int(sent)) > 300:
        return False
    text = f"{headers.get('Webhook-Id')}.{sent}.".encode() + body
    expected = hmac.new(base64.b64decode(SECRET.removeprefix("whsec_")), text, hashlib.sha256).digest()
    expected = "v1," + base64.b64encode(expected).decode()
    return any(hmac.compare_digest(given, expected) for given in headers.get("Webhook-Signature", "").split())


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        global last, cluster
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if not verified(self.headers, body):
            return self.answer(401)
        for event in json.loads(body)["events"]:
            source = event["id"].rpartition("-")[0]
            if event["type"] == "gap" or source != cluster:
                sync()
            if event["type"] == "gap":
                continue
            cluster = source
            if event["seq"] <= last:
                continue  # sent again
            if event["type"] == "occupied":
                start(event["channel"])
            elif event["type"] == "vacated":
                stop(event["channel"])
            last = event["seq"]
        self.answer(204)  # an exception closes the connection instead, and the events come again

    def answer(self, status):
        self.send_response(status)
        self.end_headers()

    def log_message(self, *_):
        pass


sync()
server = HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Receiver)
print("ready", flush=True)
server.serve_forever()
