"""Calls every endpoint of three new agents, and validates the traffic against their OpenAPI document.

Each argument is the SOCKET:PID of an agent. Two of the agents are killed. For each successful
request, prints the method, the path template and the names of the query parameters.
"""
import contextlib, http.client, json, os, signal, socket, subprocess, sys, time, urllib.parse
import jsonschema

h1, h2, h3 = [argument.rsplit(":", 1) for argument in sys.argv[1:]]
streams = []  # Open streams, whose connections may hold locks.
called = set()  # The methods and path templates of the requests so far.


def send(host, method, target, body=None):
    connection = http.client.HTTPConnection("localhost")
    connection.sock = socket.socket(socket.AF_UNIX)
    connection.sock.settimeout(90)
    connection.sock.connect(host[0])
    connection.request(method, target, json.dumps(body) if isinstance(body, dict) else body)
    return connection.getresponse()


document = json.load(send(h1, "GET", "/v1/openapi.json"))
# Clients must ignore unknown fields, but the agent must send only those that it describes.
for name, schema in document["components"]["schemas"].items():
    for part in [schema, *schema.get("properties", {}).values()]:
        assert part.get("description"), f"{name} lacks a description"
    if "properties" in schema:
        schema["additionalProperties"] = False


def validate(value, schema):
    validator = jsonschema.Draft202012Validator({**schema, "components": document["components"]})
    errors = [f"{error.json_path}: {error.message}" for error in validator.iter_errors(value)]
    assert not errors, (schema, errors)
    return value


def call(method, template, *segments, at=h1, body=None, status=200, until=bool, **query):
    """Repeats a request until it has the expected status and `until` accepts the response.

    Validates every response. Returns the last one, or an iterator over a stream's documents.
    """
    operation = document["paths"][template][method.lower()]
    called.add((method, template))
    parameters = {parameter["name"]: parameter for parameter in operation["parameters"]}
    names = [name for name in parameters if parameters[name]["in"] == "path"]
    query = {name.rstrip("_"): value for name, value in query.items()}
    for name, value in [*zip(names, segments), *query.items()]:
        validate(value, parameters[name]["schema"])
    if isinstance(body, dict):
        validate(body, operation["requestBody"]["content"]["application/json"]["schema"])
    path = template.format(**{n: urllib.parse.quote(s, safe="") for n, s in zip(names, segments)})
    target = path + "?" + urllib.parse.urlencode(query).replace("=True", "=1").replace("=False", "=0")
    deadline = time.monotonic() + 45
    while True:
        response = send(at, method, target, body)
        described = operation["responses"].get(str(response.status))
        content = (described or document["components"]["responses"]["Failure"])["content"]
        kind = response.headers.get_content_type()
        assert kind in content, f"{method} {target}: {response.status} as {kind} is not described"
        if kind == "application/json":
            result = validate(json.load(response), content[kind]["schema"])
        elif kind in ("application/jsonl", "text/event-stream"):
            streams.append(response)
            lines = (line.removeprefix(b"data:") for line in response)
            result = (validate(json.loads(line), content[kind]["schema"])
                      for line in lines if line.lstrip().startswith(b"{"))
        elif template.endswith("/attach"):
            result = response  # The connection stays open for frames.
        else:
            result = response.read()
        if response.status == status and until(result):
            if status == 200:
                print(method, template, *query)
            return result
        assert time.monotonic() < deadline and response.status != 400, (method, target, result)
        time.sleep(0.1)


def join(host):
    invitation = call("POST", "/v1/cluster/invite")["invitation"]
    call("POST", "/v1/cluster/join", at=host, invitation=invitation)


def membership():
    call("GET", "/readyz", status=503)
    call("GET", "/v1/status")
    call("POST", "/v1/cluster/init", name="test")
    call("DELETE", "/v1/cluster/invite")
    call("POST", "/v1/cluster/voters", count=1)
    call("POST", "/v1/cluster/voter-replacement", after=3600)
    join(h2)
    call("POST", "/v1/cluster/rekey", at=h2)
    join(h3)
    # The host fails during this run, so that there is a lost tick to acknowledge later.
    doomed = {"command": ["/bin/sleep", "600"], "hosts": {"require": {"host": "h3"}},
              "schedule": {"cron": "@yearly", "on_lost": "hold"}}
    plan = {"jobs": [{"key": "doomed", "job": doomed, "set": "s"}], "sets": {"adopt": ["none"]}}
    call("PUT", "/v1/jobs", body=plan, dry_run=True, until=lambda p: p["jobs"] and "refusal" in p)
    call("PUT", "/v1/jobs", body={"jobs": [{"key": "doomed", "job": doomed}]})
    call("POST", "/v1/keys/{key}/run-now", "doomed")
    call("GET", "/v1/keys/{key}", "doomed", until=lambda key: key["state"] == "running")
    os.kill(int(h3[1]), signal.SIGKILL)
    call("GET", "/readyz")


def jobs():
    pinned = {"hosts": {"require": {"host": "h1"}}}
    web = {"shell": "echo hello; exec sleep 600", "reload": "WINCH", **pinned}
    # These definitions use most fields of a job, and never run.
    service = {
        "command": ["/bin/true"], "env": {"A": "b"}, "directory": "/", "umask": "0027", "nice": 1,
        "start": "on-demand", "hosts": {"prefer": {"zone": "a"}}, "freeze_limit": "1m",
        "restart": {"policy": "on-failure", "limit": "3 in 1m"}, "stop": {"signal": 34},
        "socket": {"path": "/tmp/a.sock", "proxy": True}, "logs": {"size": 5000},
        "number": {"of": "n", "renumbered": ["/bin/true"]}, "on_recovery": ["/bin/true"]}
    yearly = {"command": ["/bin/true"], **pinned, "on_failure": "true", "expect": "365d", "schedule": {
        "cron": "0 12 1 1 *", "timezone": "Europe/Berlin", "jitter": "1m", "between": "09:00..17:00",
        "dst": {"gap": "skip", "repeat": "last"}, "missed": "all", "overlap": {"queue": 2, "max_age": "1d"},
        "on_lost": "retry", "retries": 1, "timeout": "1h", "late_after": "1m", "history_limit": 5}}
    queue = {"queue": {"concurrency": 2, "timeout": "1h", "delivery": "at most once"}, **pinned}
    definitions = {"web": web, "service": service, "yearly": yearly, "mail": queue}
    call("PUT", "/v1/jobs", body={"jobs": [{"key": k, "job": j} for k, j in definitions.items()]})
    events = call("GET", "/v1/events", follow=True)
    call("GET", "/v1/keys/{key}", "web", wait=30, until=lambda key: "pid" in key)
    call("GET", "/v1/keys/{key}", "missing", status=404)
    call("GET", "/v1/keys/{key}/logs", "web", host="h1")
    next(call("GET", "/v1/keys/{key}/logs", "web", host="h1", parts=True))
    call("GET", "/v1/keys/{key}/logs", "web", host="h1", frames=True)
    for action in ["restart", "stop", "start"]:
        call("POST", "/v1/keys/{key}/" + action, "web", wait=30)
    call("POST", "/v1/keys/{key}/move", "web", to="h1")
    call("POST", "/v1/keys/{key}/reload", "web")
    call("POST", "/v1/keys/{key}/signal", "web", signal="CONT")
    # Without cgroups, these responses are empty objects.
    call("POST", "/v1/keys/{key}/freeze", "web", duration=30, until=lambda result: isinstance(result, dict))
    call("POST", "/v1/keys/{key}/thaw", "web", until=lambda result: isinstance(result, dict))
    call("POST", "/v1/prerequisites", body={"jobs": [{"key": "a", "job": {"command": ["/no/such/program"]}}]})
    next(events)
    call("PUT", "/v1/jobs", body={"jobs": [{"key": "web", "job": {**web, "nice": 1}}]})
    call("GET", "/v1/keys/{key}/revisions", "web", until=lambda list: len(list["revisions"]) > 1)
    for path in ["/v1/undo", "/v1/restart"]:
        started = call("POST", path, body={"keys": ["web"], "options": {"min_healthy_seconds": 0}})
        number = str(started["deployment"]["number"])
        call("GET", "/v1/deployments/{deployment}", number, wait=30, until=lambda row: "ended" in row)
        call("GET", "/v1/deployments/{deployment}/jobs", number)
    call("GET", "/v1/keys/{key}/runs", "web", until=lambda list: list["runs"])
    failing = {"command": ["/no/such/program"], "restart": "never", **pinned}
    call("POST", "/v1/keys/{key}/run", "a/b c", body=failing, wait=30)
    call("POST", "/v1/keys/{key}/run", "piped", body={**failing, "command": ["/bin/cat"]}, attach=7)
    call("POST", "/v1/keys/{key}/attach", "piped").close()
    call("DELETE", "/v1/keys/{key}", "piped")
    call("GET", "/v1/keys")
    call("GET", "/v1/keys", limit=1)
    call("DELETE", "/v1/keys/{key}", "a/b c")
    call("POST", "/v1/delete", body={"keys": ["service", "missing"]})
    call("GET", "/v1/events", count=1000)
    call("GET", "/v1/events", since=0)


def schedules():
    tick = call("GET", "/v1/keys/{key}/next", "yearly")["ticks"][0]["tick"]
    call("POST", "/v1/keys/{key}/run-now", "yearly")
    call("GET", "/v1/keys/{key}/history", "yearly", until=lambda h: any("ended" in t for t in h["ticks"]))
    call("POST", "/v1/keys/{key}/run-now", "yearly", arguments=True, body={"arguments": ["-n"]})
    call("GET", "/v1/keys/{key}/history", "yearly", until=lambda h: sum("ended" in t for t in h["ticks"]) > 1)
    call("GET", "/v1/keys/{key}/why", "yearly", at_=tick)
    call("POST", "/v1/keys/{key}/pause", "yearly", for_=60, note="maintenance")
    call("GET", "/v1/timers")
    call("POST", "/v1/keys/{key}/resume", "yearly")
    call("POST", "/v1/window", for_=60, note="maintenance")
    call("POST", "/v1/keys/{key}/pause", "yearly", window=True)
    call("DELETE", "/v1/window")
    call("GET", "/v1/audit")


def queues():
    tasks = "/v1/queues/{queue}/tasks"
    call("POST", tasks, "mail", body={"command": ["/bin/false"], "key": "t", "priority": 1, "delay": 600,
                                      "create": True, "again": True})
    call("POST", "/v1/queues/{queue}/pause", "mail", for_=60, note="maintenance")
    call("GET", "/v1/queues/{queue}", "mail", wait=0.1)
    call("POST", "/v1/queues/{queue}/resume", "mail")
    call("POST", tasks + "/{task}/retry", "mail", "t")
    call("GET", tasks + "/{task}", "mail", "t", until=lambda task: task["state"] == "failed")
    call("GET", tasks, "mail")
    call("GET", "/v1/queues")
    call("DELETE", tasks + "/{task}", "mail", "t")


def alerts():
    job = {"command": ["/bin/false"], "restart": "never", "on_failure": ["/bin/false"]}
    cluster = {"cluster_alerts": {"after": "1h"}, "on_failure": ["/bin/true"]}
    call("PUT", "/v1/jobs", body={"jobs": [{"key": "noisy", "job": job}, {"key": ".cluster", "job": cluster}]})
    call("PUT", "/v1/keys/{key}/silence", ".cluster", for_=60, note="maintenance")
    call("GET", "/v1/keys/{key}/silence", ".cluster")
    listed = call("GET", "/v1/alerts", until=lambda listed: listed["undelivered"])
    call("DELETE", "/v1/keys/{key}/silence", ".cluster")
    call("POST", "/v1/keys/{key}/test-alert", ".cluster", wait=30)
    for key in ["noisy", ".cluster", listed["undelivered"][0]["key"]]:
        call("DELETE", "/v1/keys/{key}", key)


def locks():
    lock = "/v1/locks/{key}"
    holders = [subprocess.Popen(["sleep", "180"], stdout=subprocess.DEVNULL) for _ in range(4)]

    def acquire(key, holder, scope, state="held"):
        updates = call("POST", lock, key, body={"pid": holder.pid, "scope": scope})
        return next(update for update in updates if update["state"] == state), updates

    try:
        grant, _ = acquire("a", holders[0], "process")
        call("PUT", lock, "a", id=grant["id"])
        _, updates = acquire("a", holders[1], "connection", "queued")
        call("GET", "/v1/keys/{key}", "a")
        call("POST", lock + "/clear", "a")
        next(update for update in updates if update["state"] == "refused")
        call("POST", lock + "/break", "a", token=grant["token"])
        call("DELETE", lock, "b", id=acquire("b", holders[2], "connection")[0]["id"])
        call("POST", lock + "/leave", "c", id=acquire("c", holders[3], "command")[0]["id"])
    finally:
        for holder in holders:
            holder.kill()


def entries():
    entry = "/v1/kv/{bucket}/{key}"
    watches = [call("GET", "/v1/kv", watch=True), call("GET", "/v1/kv/{bucket}", "b", watch=True),
               call("GET", entry, "b", "k", watch=True)]
    call("PUT", entry, "b", "k", body={"text": "v", "fence": 7, "until": 600, "while": {"pid": os.getpid()}})
    call("PUT", entry, "b", "l", body={"base64": "/w==", "while": {"host": "h1"}})
    call("PUT", entry, "b", "k", body={"text": "w", "fence": 7}, status=412)
    for watch in watches:
        next(watch)
    call("GET", entry, "b", "k")
    call("GET", entry, "b", "k", brief=True)
    call("GET", "/v1/kv")
    call("GET", "/v1/kv/{bucket}", "b", limit=1)
    call("DELETE", entry, "b", "l", if_token=2**40, status=412)
    call("DELETE", entry, "b", "l")


def sequences():
    sequence = "/v1/sequences/{sequence}"
    call("POST", sequence + "/next", "free", count=2, agreed=False)
    call("POST", sequence + "/next", "agreed", agreed=True)
    call("POST", sequence + "/mine", "free")
    call("GET", sequence + "/map", "free", number=1)
    call("GET", sequence + "/changes", "free")
    call("POST", sequence + "/acknowledge", "free", through=0)
    call("GET", sequence, "free")
    call("PUT", sequence, "bounded", start=5, max=9)
    call("DELETE", sequence, "bounded")
    call("GET", "/v1/sequences")


def hosts():
    call("POST", "/v1/hosts/{host}/drain", "h2", for_=60)
    call("GET", "/v1/hosts")
    call("POST", "/v1/hosts/{host}/undrain", "h2")
    call("POST", "/v1/cluster/balance")
    call("GET", "/v1/status", until=lambda status: status["missing"])
    call("POST", "/v1/hosts/{host}/remove", "h3")
    call("GET", "/v1/timers", until=lambda list: any(t["state"] == "held" for t in list["timers"]))
    call("POST", "/v1/keys/{key}/acknowledge", "doomed")


def other_reads():
    """Calls each remaining GET operation that needs no query, such as one that was just added."""
    samples = {"key": "web", "host": "h1", "queue": "mail", "bucket": "b", "sequence": "free"}
    for template, methods in document["paths"].items():
        if "get" in methods and ("GET", template) not in called and template != "/v1/cluster/recover":
            names = [p["name"] for p in methods["get"]["parameters"] if p["required"]]
            if all(name in samples for name in names):
                call("GET", template, *[samples[name] for name in names])


def wait_for_restart(host):
    """Waits for the agent of a host that has left its cluster. The old agent drops connections."""
    for _ in range(450):
        with contextlib.suppress(OSError, http.client.HTTPException):
            if "cluster_id" not in json.load(send(host, "GET", "/v1/status")):
                return
        time.sleep(0.1)
    raise TimeoutError("the agent did not restart")


def recovery():
    backup = call("GET", "/v1/cluster/backup")
    os.kill(int(h1[1]), signal.SIGKILL)
    call("GET", "/v1/status", at=h2, until=lambda status: not status["quorum"]["ok"])
    call("GET", "/v1/cluster/recover", at=h2, lost="h1")
    call("POST", "/v1/cluster/recover", at=h2, lost="h1", name="test")
    call("POST", "/v1/sequences/{sequence}/resume", "agreed", at=h2, after=5)
    call("POST", "/v1/cluster/leave", at=h2, destroy="test")
    wait_for_restart(h2)
    call("POST", "/v1/cluster/restore", at=h2, offset=0, body=backup)
    call("POST", "/v1/cluster/restore", at=h2, name="restored")


for step in [membership, jobs, schedules, queues, alerts, locks, entries, sequences, hosts,
             other_reads, recovery]:
    step()
