"""Makes every plain call against the node at the URL in the argument, and prints what each returned."""

import inspect
import json
import sys
from collections.abc import Iterator

import sealane

with sealane.Client(sys.argv[1]) as client:
    for name, method in inspect.getmembers(client, inspect.ismethod):
        if method.__module__ != "sealane._api" and name != "wait_operation":
            continue
        required = [
            p
            for p in inspect.signature(method).parameters.values()
            if p.kind is p.POSITIONAL_OR_KEYWORD and p.default is p.empty
        ]
        fields = {"receipts": ["x"]} if name in ("ack", "nack", "extend") else {}
        result = method(*("x" if p.annotation in ("str", str) else {} for p in required), **fields)
        print(name, json.dumps(list(result) if isinstance(result, Iterator) else result))
