#!/usr/bin/python3 -B
"""Checks the agent's socket for web servers.

    web.py serve           is the job of the template web@, whose key web@bad does not start
    web.py check SOCKET    sends requests as a web server does; the key web@off must be stopped
"""
import hashlib
import http.client
import os
import socket
import socketserver
import sys

KEY = os.environ.get("HOLDFAST_KEY", "").encode()
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
UNFRAMED = b"HTTP/1.0 200 OK\r\n\r\n"


def whole(body, status=b"200 OK"):
    return b"HTTP/1.1 %s\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body)


class Handler(socketserver.StreamRequestHandler):
    def chunks(self):
        while size := int(self.rfile.readline(), 16):
            yield self.rfile.read(size + 2)[:-2]
        self.rfile.readline()

    def handle(self):
        path = self.rfile.readline().split()[1].decode()
        headers, send = http.client.parse_headers(self.rfile), self.wfile.write
        if path == "/sum":
            size = headers["Content-Length"]
            send(whole(hashlib.sha256(self.rfile.read(int(size)) if size else b"".join(self.chunks())).digest()))
        elif path == "/echo":
            send(CHUNKED)
            for chunk in self.chunks():
                send(b"%x\r\n%s\r\n" % (len(chunk), chunk))
            send(b"0\r\n\r\n")
        elif path == "/latin":
            send(b"HTTP/1.0 200 OK\nX-Name: %s\n\n\xe9\n" % headers["X-Name"].encode("latin-1"))
        elif path == "/socket":
            send(b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n" + KEY)
            while data := self.rfile.read1(65536):
                send(data)
        else:
            send({
                "/": whole(KEY), "/unframed": UNFRAMED + KEY, "/large": UNFRAMED + b"x" * 20_000_000,
                "/twice": whole(KEY) + whole(b"smuggled"), "/hints": b"HTTP/1.1 103 Early Hints\r\n\r\n" + whole(KEY),
                "/empty": b"HTTP/1.1 204 No Content\r\n\r\n", "/early": whole(b"too large", b"413 Too Large"),
                "/early-long": UNFRAMED + b"x" * 150_000,
                "/garbage": b"hello\r\n", "/silent": b"", "/short": whole(KEY)[:-1],
                "/die": UNFRAMED + KEY, "/die-chunked": CHUNKED + b"1\r\nx\r\n",
            }[path])
        if path.startswith("/die"):
            os.kill(os.getpid(), 9)


def serve():
    if KEY == b"web@bad":
        sys.exit("a secret reason")
    socketserver.ThreadingUnixStreamServer(os.environ["HOLDFAST_LISTEN"], Handler).serve_forever()


class Connection:
    def __init__(self):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(60)
        self.socket.connect(sys.argv[2])
        self.file = self.socket.makefile("rb")

    def makefile(self, _):
        return self

    def __getattr__(self, name):
        """Shares one buffer among all responses, each of which would close it."""
        return (lambda: None) if name == "close" else getattr(self.file, name)

    def send(self, path, *keys, method="GET", fields="", version="1.1", body=b""):
        keys = "".join(f"Holdfast-Key: {key}\r\n" for key in keys)
        self.socket.sendall(f"{method} {path} HTTP/{version}\r\nHost: a\r\n{keys}{fields}\r\n".encode("latin-1") + body)
        return self

    def head(self, method="GET"):
        response = http.client.HTTPResponse(self, method=method)
        response.begin()
        return response

    def answer(self, method="GET"):
        response = self.head(method)
        return response.status, response.read()


def check_reuse():
    """Whatever a job sends, the next response on the connection is that of the next key."""
    connection = Connection()
    for path in ["/", "/unframed", "/twice", "/hints"]:
        for key in ["web@a", "web@b"]:
            assert connection.send(path, key).answer() == (200, key.encode()), path
    assert connection.send("/empty", "web@a").answer() == (204, b"")
    for path in ["/", "/unframed"]:
        assert connection.send(path, "web@a", method="HEAD").answer("HEAD") == (200, b"")
    for name in ["caf\xe9", "\xc3\xa9 \xef\x9f\xa9"]:
        response = connection.send("/latin", "web@a", fields=f"X-Name: {name}\r\n").head()
        assert (response.getheader("X-Name"), response.read()) == (name, b"\xe9\n")
    keys = ["web@a", "web@c", "web@b"] * 5
    for key in keys:
        connection.send("/", key)
    assert [connection.answer() for _ in keys] == [(200, key.encode()) for key in keys]
    # The job declines the upgrade, so what follows must not reach it as bytes.
    connection.send("/", "web@a", fields="Upgrade: websocket\r\nConnection: upgrade\r\n")
    assert connection.head().getheader("Connection") == "close"
    assert Connection().send("/unframed", "web@a", version="1.0").answer() == (200, b"web@a")
    connection = Connection().send("/", "web@a")
    connection.socket.shutdown(socket.SHUT_WR)
    assert connection.answer() == (200, b"web@a") and connection.read() == b""


def check_streams():
    connection, body = Connection(), os.urandom(5_000_000)
    connection.send("/sum", "web@a", method="POST", fields=f"Content-Length: {len(body)}\r\nExpect: 100-continue\r\n")
    assert connection.readline().split()[1] == b"100" and connection.readline() == b"\r\n"
    connection.socket.sendall(body)
    assert connection.answer() == (200, hashlib.sha256(body).digest())
    assert connection.send("/large", "web@b").answer() == (200, b"x" * 20_000_000)
    response = connection.send("/echo", "web@a", method="POST", fields="Transfer-Encoding: chunked\r\n").head()
    for word in [b"one", b"two"]:
        connection.socket.sendall(b"3\r\n%s\r\n" % word)
        assert response.read(3) == word
    connection.socket.sendall(b"0\r\n\r\n")
    assert response.read() == b""
    connection = Connection().send("/early", "web@a", method="POST", fields=f"Content-Length: {len(body)}\r\n", body=body)
    assert connection.answer() == (413, b"too large")
    for size in [50_000, len(body)] * 5:
        connection = Connection().send("/early-long", "web@a", method="POST", fields=f"Content-Length: {size}\r\n", body=body[:size])
        assert connection.answer() == (200, b"x" * 150_000), size
    connection = Connection().send("/socket", "web@b", fields="Upgrade: websocket\r\nConnection: Upgrade\r\n", body=b"1")
    assert connection.readline().split()[1] == b"101" and http.client.parse_headers(connection)["Upgrade"]
    assert connection.read(6) == b"web@b1"
    for _ in range(50):
        connection.socket.sendall(body[:50_000])
        assert connection.read(50_000) == body[:50_000]
    connection.socket.shutdown(socket.SHUT_WR)
    assert connection.read() == b""


def check_refusals():
    for keys, status in [
        ([], 400), (["web@a", "web@b"], 400), (["web@a", "web@a"], 400), (["web@a, web@b"], 400), (["web@../a"], 400),
        ([""], 400), (["web@"], 404), (["nothing"], 404), (["web@off"], 503), (["web@bad"], 502),
    ]:
        found, body = Connection().send("/v1/status", *keys).answer()
        assert found == status and b"secret" not in body and b"quorum" not in body, (keys, found, body)
    assert Connection().send("a:1", "web@a", method="CONNECT").answer()[0] == 501
    assert Connection().send("/ x", "web@a").answer()[0] == 400
    for path in ["/garbage", "/silent"]:
        assert Connection().send(path, "web@a").answer()[0] == 502, path


def check_cuts():
    for number, (path, version) in enumerate([("/short", "1.1"), ("/die", "1.1"), ("/die", "1.0"), ("/die-chunked", "1.1")]):
        try:
            found = Connection().send(path, f"web@cut{number}", version=version).answer()
        except ConnectionResetError:
            continue
        raise AssertionError((path, version, found))


def check(_):
    for step in [check_reuse, check_streams, check_refusals, check_cuts]:
        step()


globals()[sys.argv[1]](*sys.argv[2:])
