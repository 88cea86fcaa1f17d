import os
from unittest import mock

import pytest


@pytest.fixture(scope="session", autouse=True)
def home(tmp_path_factory):
    """An empty home and environment, so that no program finds a real cluster."""
    folder = tmp_path_factory.mktemp("home")
    variables = {"PATH": os.environ["PATH"], "HOME": str(folder), "KUBECONFIG": str(folder / "kubeconfig")}
    with mock.patch.dict(os.environ, variables, clear=True):
        yield folder
