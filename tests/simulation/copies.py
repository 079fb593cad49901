"""Clones the documents, and renames, drops and undeletes the clone, all under faults.

The clones stay, so that the final comparison of the replicas covers them.
"""

from simulation.clients import Documents
from simulation.world import Failure

EXTRA_POINT = {"id": 10**9, "vector": {"": [1] * Documents.DIMENSION}}
EARLY_PURGE_LOG = "short of disk space"
MARKS = ["clone_undeleted"]


class Copies:
    """A step is repeated until it has worked, so each clone goes through all of them."""

    def __init__(self, cluster, documents, stop):
        self._cluster, self._world = cluster, cluster.world
        self._documents = documents
        self._stop = stop

    def run(self):
        while not self._stop.wait(1):
            self.run_once()

    def run_once(self):
        """Returns whether the clone could be made."""
        name = f"clone-{self._world.now}"
        clone = self._request("POST", Documents.NAME, "/clone?wait=true", {"new_name": name})
        if clone.status == 200:
            self._check(name, clone)
        return clone.status == 200

    def _check(self, name, clone):
        def scroll():
            return self._documents.scroll(self._cluster.any_node(), f"/collections/{name}", clone)

        points = self._world.wait_until(f"a scroll of {name}", lambda: _boxed(scroll()))[0]
        self._repeat("PUT", name, "/points", {"points": [EXTRA_POINT]})
        # If an attempt has had an effect although it failed, the next one finds no collection.
        renamed = f"{name}-renamed"
        self._repeat("POST", name, "/rename", {"new_name": renamed}, statuses=(200, 404))
        self._expect_no(name)
        self._repeat("DELETE", renamed)
        self._expect_no(renamed)
        self._stop.wait(0.5)  # Some replicas have closed by then, and some have not.
        name = f"{name}-undeleted"  # A request to rename the first name may still be on its way.
        self._repeat("POST", renamed, "/undelete", {"new_name": name}, statuses=(200, 404))
        body = {"limit": len(points) + 10, "with_vector": True}
        response = self._repeat("POST", name, "/points/scroll", body, statuses=(200, 404))
        if response.status == 404:
            if not any(EARLY_PURGE_LOG in line for line in self._world.trace):
                raise Failure(f"{renamed} could not be undeleted")
            return
        found = response.body["result"]["points"]
        if found[:-1] != points or found[-1]["id"] != EXTRA_POINT["id"]:
            raise Failure(f"after a rename and an undelete, {name} has {found}, not {points}")
        self._world.log("client", "coverage mark: clone_undeleted")

    def _expect_no(self, name):
        self._repeat("PUT", name, "/points", {"points": [EXTRA_POINT]}, (404,), forbidden=200)

    def _request(self, method, name, path="", body=None):
        node = self._cluster.any_node()
        return self._cluster.request(node, method, f"/collections/{name}{path}", body)

    def _repeat(self, method, name, path="", body=None, statuses=(200,), forbidden=None):
        def attempt():
            response = self._request(method, name, path, body)
            if forbidden and response.status == forbidden:
                raise Failure(f"{method} {name}{path} succeeded after the name was gone")
            return response.status in statuses and response

        return self._world.wait_until(f"{method} {name}{path}", attempt)


def _boxed(points):
    """An empty list of points is a result too."""
    return None if points is None else [points]
