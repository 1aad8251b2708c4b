# A program that shares the events of a cluster with others like it: see docs/connect/subscriptions.md#consumers. Python 3, and nothing else.
import http.client, json, os, sys, time, urllib.error, urllib.parse, urllib.request

consumer, *nodes = sys.argv[1:]  # reports http://10.0.0.1:8080 http://10.0.0.2:8080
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
    pulled = call("pullEvents", max=50, leaseMs=10_000)
    lease = pulled["lease"]
    try:
        for event in pulled["events"]:
            try:
                handle(event)
            except Exception as error:
                call("nackEvents", {"lease": lease, "event": event["id"], "error": repr(error)})
                break
        else:
            if lease:
                call("ackEvents", {"lease": lease})
    except Refused as error:
        print(error, file=sys.stderr)  # the lease has ended: the events come again
