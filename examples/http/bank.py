"""A client for glyn-node that needs no package. With the bank of the example: python3 bank.py http://127.0.0.1:8080"""

import http.client, json, sys, time, urllib.error, urllib.parse, urllib.request, uuid


class Refused(Exception):
    """An error that is the same with every attempt: {"code", "message", …}."""


class Node:
    def __init__(self, url, token=None):
        self.url, self.headers = url, {"authorization": f"Bearer {token}"} if token else {}

    def open(self, method, path, body=None, type="application/json", timeout=60, **headers):
        """The response, a file. Raises OSError when there was no answer, or when another attempt may have one."""
        headers = {**self.headers, **({} if body is None else {"content-type": type}), **headers}
        request = urllib.request.Request(self.url + path, body, headers, method=method)
        try:
            return urllib.request.urlopen(request, timeout=timeout)
        except urllib.error.HTTPError as response:
            if response.code == 422:
                return response  # an answer: the aggregate has rejected the command
            try:
                error = json.load(response)["error"]
            except ValueError:  # of a proxy
                raise OSError(f"HTTP {response.code}")
            if error["retryable"]:
                raise OSError(error["message"])
            raise Refused(error)

    def execute(self, type, id, command, data={}, command_id=None, timeout=60):
        """Sends a command until it has an answer. It takes effect once, however often it is sent."""
        command = {"command": command, "data": data, "commandId": command_id or str(uuid.uuid4()), "retry": False}
        path = f"/v1/aggregates/{urllib.parse.quote(type, '')}/{urllib.parse.quote(id, '')}/commands"
        until = time.monotonic() + timeout
        while True:
            try:
                return json.load(self.open("POST", path, json.dumps(command).encode()))
            except (OSError, http.client.HTTPException, ValueError):
                if time.monotonic() > until:
                    raise
                command["retry"] = True  # an earlier attempt may still be on its way
                time.sleep(0.5)

    def execute_all(self, commands):
        """Sends many commands: {"type", "id", "command", "data", "commandId"}. Yields {"key", "outcome"} or {"key", "error"}."""
        lines = "".join(json.dumps(command) + "\n" for command in commands).encode()
        for line in self.open("POST", "/v1/batch", lines, "application/x-ndjson"):
            if line.strip():  # the node sends an empty line when there was no answer for 15 s
                yield json.loads(line)

    def events(self, last_id=None, **options):
        """Yields (id, event), for ever or until the end. Store the id when you have handled the event, and go on from there."""
        options.setdefault("history", "")
        while True:
            try:
                place = {} if last_id is None else {"last-event-id": last_id}
                message = {}
                for line in self.open("GET", "/v1/events?" + urllib.parse.urlencode(options), **place):
                    name, _, value = line.decode().rstrip("\n").partition(": ")
                    if name != "":
                        message[name] = value
                        continue
                    last_id = message.get("id", last_id)
                    if message.get("event") == "ready":  # with its history, a stream is refused if a restore has lost its events
                        options["history"] = json.loads(message["data"]).get("history", "")
                    if message.get("event") == "end":
                        return
                    if "data" in message and "event" not in message:
                        yield last_id, json.loads(message["data"])
                    message = {}
            except (OSError, http.client.HTTPException):
                pass
            time.sleep(1)  # the connection was lost: nothing is missed, and nothing comes twice


if __name__ == "__main__":
    node = Node(sys.argv[1])
    node.execute("bank_account", "acc-2", "OpenAccount")
    deposit = node.execute("bank_account", "acc-2", "DepositMoney", {"amount": 100})
    print(node.execute("bank_account", "acc-2", "WithDrawMoney", {"amount": 500})["message"])
    print(json.load(node.open("GET", f"/v1/queries/balance/get?id=acc-2&after={deposit['token']}")))
    deposits = [{"type": "bank_account", "id": "acc-2", "command": "DepositMoney", "data": {"amount": n}} for n in (1, 2)]
    print(*(answer["outcome"]["type"] for answer in node.execute_all(deposits)))
    for id, event in node.events(until="now", aggregateType="bank_account", aggregateId="acc-2"):
        print(event["type"])
