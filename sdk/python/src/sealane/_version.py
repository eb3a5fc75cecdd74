"""The version of the source. hatch_build.py gives a wheel that of its commit."""

__version__ = "0.14.0-dev"
