# A worker of a named consumer: see docs/connect/consumers.md. It needs only Python 3.
import http.client, json, os, sys, time, urllib.error, urllib.parse, urllib.request

consumer, *nodes = sys.argv[1:]  # reports http://10.0.0.1:8080 http://10.0.0.2:8080
LEASE_MS = 10_000  # must exceed the time of your slowest event by a few seconds
headers = {}
if "GLYN_HTTP_TOKEN" in os.environ:
    headers["authorization"] = "Bearer " + os.environ["GLYN_HTTP_TOKEN"]


class Refused(Exception):
    """The cluster said no. Another attempt would not help."""


def ask(method, path, body=None):
    data = None if body is None else json.dumps(body).encode()
    typed = headers if body is None else {**headers, "content-type": "application/json"}
    while True:
        request = urllib.request.Request(nodes[0] + path, data, typed, method=method)
        try:
            try:
                with urllib.request.urlopen(request, timeout=30) as answer:
                    return json.load(answer)
            except urllib.error.HTTPError as failure:
                error = json.load(failure)["error"]
                if not error["retryable"]:
                    raise Refused(error["code"] + ": " + error["message"])
        except (OSError, http.client.HTTPException):
            pass  # this node is down
        nodes.append(nodes.pop(0))
        time.sleep(0.2)


def call(operation, body=None, **query):
    method, path = routes[operation]
    return ask(method, path.replace("{name}", consumer) + "?" + urllib.parse.urlencode(query), body)


def handle(event):
    """Your work. After a crash it may get an event again, with the same id."""
    with open("handled.txt", "a") as file:
        file.write(event["id"] + "\n")


paths = ask("GET", "/openapi.json")["paths"]
routes = {one["operationId"]: (method.upper(), path) for path, methods in paths.items() for method, one in methods.items()}

call("createConsumer", {"from": "start"})
while True:
    pulled = call("pullEvents", max=50, leaseMs=LEASE_MS)
    lease, events, renewed = pulled["lease"], pulled["events"], time.monotonic()
    try:
        for event in events:
            try:
                handle(event)
            except Exception as error:
                call("nackEvents", {"lease": lease, "event": event["id"], "error": repr(error)})
                break
            # An acknowledgement also renews the lease for the remaining events.
            if event is events[-1] or time.monotonic() - renewed > 1:
                call("ackEvents", {"lease": lease, "through": event["id"]})
                renewed = time.monotonic()
    except Refused as error:
        print(error, file=sys.stderr)  # the lease has expired, so its events are redelivered
