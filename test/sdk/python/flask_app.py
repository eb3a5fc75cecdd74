"""A web application for gunicorn --preload. Its client has a connection open when the workers are forked."""

import os

import flask
from answers import publish

import sealane

client = sealane.Client(os.environ["URLS"])
client.get_stream(os.environ["STREAM"])
app = flask.Flask(__name__)


@app.post("/")
def order() -> dict[str, object]:
    return publish(client, os.environ["STREAM"], flask.request.get_data(as_text=True))
