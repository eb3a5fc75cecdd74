"""A WSGI application that passes each request to the test's receiver, and cleans up after its response."""

import http.client
import os
import time


def application(environ, start_response):
    body = environ["wsgi.input"].read(int(environ["CONTENT_LENGTH"]))
    headers = {"Idempotency-Key": environ["HTTP_IDEMPOTENCY_KEY"], "Sealane-Attempt": environ["HTTP_SEALANE_ATTEMPT"]}
    receiver = http.client.HTTPConnection(os.environ["RECEIVER"])
    receiver.request("POST", "/", body, headers)
    answer = receiver.getresponse()
    receiver.close()
    start_response(f"{answer.status} {answer.reason}", [("Content-Length", "2")])
    yield b"ok"
    time.sleep(0.02)
