"""Reads the fields of an outbox row as a node reads a request, and refuses a value in the node's words."""

import json
import re
from collections.abc import Collection, Mapping
from typing import Any

from ._values import to_json

_DATE = r"\d{4}[-/.]\d\d?[-/.]\d\d?|(?:[A-Z]{3},? )?\d\d?[ -][A-Z]{3,9}[ -]\d{4}|[A-Z]{3,9} \d\d?,? \d{4}"
_TIME = re.compile(rf"({_DATE})(?:(?:T|,? )(\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?(?: ?[AP]M)?) ?(.*?)(?:\[.+\])?)?")
_ZONE = re.compile(r"Z|UTC|GMT|(?:UTC|GMT)?([+-]\d\d?(?::?[0-5]\d)?)(?: [A-Z]{3,5})?")


def read_fields(request: Mapping[str, Any], known: Collection[str]) -> dict[str, str]:
    """Returns the text of each column that is set. The others get their defaults, and an older table may lack them."""
    names = {name.replace("_", ""): name for name in known}
    fields: dict[str, str] = {}
    for given, value in json.loads(to_json(request)).items():
        name = names.get(re.sub("[-_ ]", "", given).lower())
        if name is None:
            raise TypeError(f"{given} is not a known field; known here: {', '.join(known)}")
        if name in fields:
            raise TypeError(f"{given} stands twice")
        if value is not None and not (value == "" and name in ("id", "stream", "destination")):
            fields[name] = _read(name, value)
    return fields


def _read(name: str, value: Any) -> str:
    if name in ("deliver_at", "expire_at"):
        return _time(name, _text(name, value))
    if name not in ("attributes", "headers", "versions"):
        return _text(name, value)
    if not isinstance(value, dict) and value != []:
        raise TypeError(f"{name} has unexpected text, want an object")
    return to_json({key: _text(f"{name}.{key}", item) for key, item in dict(value).items()})


def _text(path: str, value: object) -> str:
    if not isinstance(value, str | int | float):
        raise TypeError(f"{path} has unexpected text, want a string in double quotes, a number, true or false")
    if re.search("[\ud800-\udfff]", str(value)):
        raise ValueError(f"{path} has an invalid escape")
    return value if isinstance(value, str) else json.dumps(value)


def _time(name: str, text: str) -> str:
    """Adds a plain offset. PostgreSQL would assume the session's zone without one, and reverse the sign of UTC+2."""
    tidy = re.sub(r"^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)", r"\1-\2-\3T\4:\5:", " ".join(text.upper().split()))
    if re.match(r"\d\d?[/.-]\d\d?[/.-]\d\d", tidy):
        raise ValueError(f'{name} is "{text}", want the year first, like 2030-01-02: the order of day and month varies')
    parts = _TIME.fullmatch(tidy)
    if not parts:
        raise ValueError(f'{name} is "{text}", want a time like 2030-01-02T15:04:05Z or a date like 2030-01-02')
    zone = _ZONE.fullmatch(parts[3] if parts[2] else "Z")
    if not zone:
        raise ValueError(f'{name} is "{text}", want a time that ends in Z for UTC, or in an offset like +02:00')
    return f"{parts[1]} {(parts[2] or '00:00').replace(',', '.')} {zone[1] or '+00'}"
