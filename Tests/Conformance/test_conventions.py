"""test_conventions.py: scripts and tests share code through modules, and start their servers through Tools/launch.

Belongs here: rules that span Python and shell files. Never here: ruff and mypy (test_lint.py).
"""

import re
from pathlib import Path

import pytest

from server import REPOSITORY

pytestmark = pytest.mark.martlet
FOLDERS = ("Benchmarks", "Deploy", "Documentation", "Fuzz", "Lab", "Packaging", "Testbed", "Tests", "Tools")
ASSEMBLE_FLAGS = {
    "Tools/launch/flags.py",
    # These two configure etcd on another system: a clean Debian, and a Kubernetes node.
    "Packaging/try-cluster.sh", "Tests/Kubernetes/chart.py",
}
# These change the addresses of a server on purpose, because those flags are their subject.
TEST_FLAGS = {f"Tests/Conformance/test_{name}.py" for name in (
    "can_stop", "drop_in", "status", "status_advice", "url_forms")}


@pytest.fixture(scope="module")
def sources() -> dict[str, str]:
    paths = {path.resolve() for folder in FOLDERS for path in (REPOSITORY / folder).rglob("*")
             if path.suffix in (".py", ".sh")}
    return {str(path.relative_to(REPOSITORY)): path.read_text() for path in paths - {Path(__file__).resolve()}}


def matching(sources: dict[str, str], pattern: str) -> set[str]:
    return {name for name, text in sources.items() if re.search(pattern, text)}


def test_nothing_imports_from_a_test_file(sources):
    assert not matching(sources, r"(?m)^ *(from|import) (test_\w+|conftest)\b"), "move the helper to a module"


def test_nothing_edits_the_module_path(sources):
    assert not matching(sources, r"sys\.path\b|addsitedir|syspath_prepend"), "see Tools/launch/__init__.py"


def test_few_files_assemble_the_flags_of_a_cluster(sources):
    """A member beside others needs both of its addresses, and an API server does not start without a signing key."""
    members = (matching(sources, "listen-client-urls|LISTEN_CLIENT_URLS")
               & matching(sources, "listen-peer-urls|LISTEN_PEER_URLS"))
    api_servers = matching(sources, "service-account-signing-key-file")
    assert members | api_servers == ASSEMBLE_FLAGS | TEST_FLAGS, "call Tools/launch/flags.py"
