"""The fixture `holdfast_client`. pytest finds it by itself if the wheel is installed.

Otherwise, write `pytest_plugins = ["holdfast.pytest_plugin"]` in `conftest.py`.
"""

from typing import Iterator

import pytest

from . import Client, testing


@pytest.fixture(scope="session")
def holdfast_client() -> Iterator[Client]:
    """The client of a real cluster of one host, which the environment also selects."""
    with testing.cluster() as client:
        yield client
