"""The version of the source. hatch_build.py gives a wheel that of its commit."""

__version__ = "0.15.0-dev"
