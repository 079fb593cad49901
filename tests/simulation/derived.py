"""A run with a derived vector field, whose texts are edited and whose model changes under faults.

The provider's vector depends only on the model and the text. So every hit of a search shows whether
its vector belongs to its text, and whether the query was embedded by the same model.
"""

import hashlib
import itertools
import json
import math

from simulation.clients import TOLERANCE, Stop
from simulation.cluster import OLD_RELEASE_FLAG, Node
from simulation.faults import Faults
from simulation.machine import Machine
from simulation.network import End
from simulation.world import MS, SECOND, Failure

NODE_COUNTS = (3, 3, 4)
NAME = "texts"
PATH = f"/collections/{NAME}"
# Two have the same dimension, so that nothing but the server's own checks tells them apart.
DIMENSIONS = {"a": 4, "b": 4, "c": 6}
FAULTS = ["crash", "power_loss", "shutdown", "pause", "moving_partition", "reshard", "reshard"]
FAULTS += ["lost_responses", "slow_disk", "move_replica"]
POINT_COUNT = 60
REJECTED = "rejected"


def embedding(model, text):
    return list(hashlib.shake_128(f"{model} {text}".encode()).digest(DIMENSIONS[model]))


class Provider(Machine):
    """Speaks OpenAI's protocol on any port."""

    def __init__(self, cluster):
        super().__init__(cluster.network, "provider", cluster.directory, {})
        self.error = None  # the HTTP status of every response during an outage
        self.delay_max = 20 * MS

    def accept(self, source, port):
        return _ProviderEnd(self)

    def respond(self, call):
        if self.error or REJECTED in call["input"]:
            return self.error or 400, {"error": "refused"}
        vectors = (embedding(call["model"], text) for text in call["input"])
        return 200, {"data": [{"index": i, "embedding": each} for i, each in enumerate(vectors)]}

    def misbehave(self):
        """Is down, limits the rate, or is slow, for a while."""
        rng = self.world.rng
        self.error, self.delay_max = rng.choice([(503, 0), (429, 0), (None, SECOND)])
        self.world.log("fault", f"the provider answers with {self.error or 'a delay'}")
        self.world.wait(rng.randint(200, 3_000) * MS)
        self.error, self.delay_max = None, 20 * MS


class _ProviderEnd(End):
    def __init__(self, provider):
        super().__init__(provider)
        self._data = b""

    def receive(self, data):
        self._data += data
        try:
            call = json.loads(self._data.partition(b"\r\n\r\n")[2])
        except ValueError:
            return
        self._data, world = b"", self.machine.world
        world.at(world.now + world.rng.randint(0, self.machine.delay_max), self._respond, call)

    def _respond(self, call):
        status, body = self.machine.respond(call)
        text = json.dumps(body)
        head = f"HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {len(text)}"
        self.output.send(f"{head}\r\n\r\n{text}".encode())
        self.close()


class Texts:
    """Each writer owns one point, and gives it a text that no point has had before."""

    def __init__(self, cluster):
        self._cluster, self._world, self._rng = cluster, cluster.world, cluster.world.rng
        self._texts = (f"text {number}" for number in itertools.count())
        self._ids = itertools.count(POINT_COUNT)

    def request(self, method, path="", body=None):
        return self._cluster.request(self._cluster.any_node(), method, PATH + path, body)

    def repeat(self, method, path, body=None, statuses=(200,)):
        self._world.wait_until(
            f"{method} {PATH}{path}", lambda: self.request(method, path, body).status in statuses
        )

    def load(self):
        payloads = [{"text": next(self._texts)} for _ in range(POINT_COUNT - 2)]
        points = [
            {"id": number, "vector": {}, "payload": payload}
            for number, payload in enumerate([{}, {"text": REJECTED}, *payloads])
        ]
        self.repeat("PUT", "/points", {"points": points})

    def keep_writing(self, stop):
        point_id = None
        while not stop.wait(0.1):
            point_id = self._write(point_id)

    def _write(self, point_id):
        """Changes the point, or inserts one for None. Returns its id, or None if its state is unknown."""
        text, is_new = next(self._texts), point_id is None
        point_id = next(self._ids) if is_new else point_id
        payload, by_filter = (
            {"payload": {"text": text}},
            {"filter": {"must": [{"has_id": [point_id]}]}},
        )
        upsert, edit = {"points": [{"id": point_id} | payload]}, {"points": [point_id]} | payload
        writes = [
            ("PUT", "/points", upsert),
            ("POST", "/points/payload", edit),
            ("PUT", "/points/payload", by_filter | payload),
            ("POST", "/points/batch", {"operations": [{"upsert": upsert}, {"set_payload": edit}]}),
            ("POST", "/points/batch", {"operations": [{"set_payload": by_filter | payload}]}),
        ]
        response = self.request(*(writes[0] if is_new else self._rng.choice(writes)))
        if response.status != 200:
            return None
        hits = None if "warnings" in response.body else self.search(text)
        if hits is not None and point_id not in hits:
            raise Failure(f"a search does not find the acknowledged '{text}' of point {point_id}")
        return point_id

    def keep_searching(self, stop):
        while not stop.wait(0.02):
            self.search("question", self._rng.choice(["", "?consistency=eventual"]))

    def search(self, text, options="", limit=3):
        """Checks a search, and returns its ids, or None if it fails."""
        body = {"query": {"text": text}, "using": "dense", "with_payload": True, "limit": limit}
        body["params"] = {"exact": True}
        response = self.request("POST", f"/points/query{options}", body)
        if response.status == 400:
            raise Failure(f"the search {body} was rejected: {response.body}")
        if response.status != 200:
            return None
        hits = response.body["result"]["points"]

        def is_by(model, hit):
            vectors = (embedding(model, each) for each in (text, hit["payload"].get("text")))
            return abs(math.dist(*vectors) - hit["score"]) < TOLERANCE

        if not any(all(is_by(model, hit) for hit in hits) for model in DIMENSIONS):
            raise Failure(f"the scores of a search for '{text}' fit no model: {hits}")
        return [hit["id"] for hit in hits]

    def status(self):
        response = self.request("GET")
        return response.body["result"]["derived_vectors"]["dense"] if response.status == 200 else {}

    def await_status(self, what, condition):
        return self._world.wait_until(what, lambda: (s := self.status()) and condition(s) and s)

    def change_model(self):
        """Takes one change of model to its end: a switch, a switch back, or a cancellation."""
        self.repeat("POST", "/model/cancel", {})
        old = self.await_status("the model", bool)["model"]
        new = self._rng.choice([model for model in DIMENSIONS if model != old])
        ending = self._rng.choice(["switch", "switch", "switch back", "cancel"])
        body = {"model": new, "hold": True, "keep_seconds": 600 * (ending == "switch back")}
        self.repeat("POST", "/model", body)
        if ending == "cancel":
            return self.repeat("POST", "/model/cancel", {})
        self._switch_to(new)
        if ending == "switch back":
            self._switch_to(old)

    def _switch_to(self, model):
        def has_switched():
            status = self.status()
            if status and status["model"] != model and status["alternate"]["state"] != "switching":
                self.request("POST", "/model/switch", {"model": model})
            return status.get("model") == model

        self._world.wait_until(f"the switch to {model}", has_switched)

    def check_complete(self):
        status = self.await_status("the backfill", lambda s: s["pending_count"] == 0)
        if (status["textless_count"], status["rejected_count"]) != (1, 1):
            raise Failure(f"one point has no text and one is rejected, but the status is {status}")
        hits = self._world.wait_until("a search", lambda: self.search("question", limit=9_999))
        if len(hits) != status["embedded_count"]:
            raise Failure(f"a search finds {len(hits)} points, but the status is {status}")


def run(cluster):
    """Runs as a task of the cluster's world. Raises Failure if a check fails."""
    world, rng, provider, texts = (
        cluster.world,
        cluster.world.rng,
        Provider(cluster),
        Texts(cluster),
    )
    for node in cluster.nodes:
        node.arguments = [each for each in node.arguments if each != OLD_RELEASE_FLAG]
        node.arguments += [f"--embedding-model={m}=http://{provider.ip}/v1" for m in DIMENSIONS]
        node.serve()
    settings = {"vectors": {}, "shard_number": rng.choice([1, 2]), "replication_factor": 3}
    texts.repeat("PUT", "", settings, (200, 409))
    texts.load()
    texts.repeat(
        "PUT", "/vectors/dense", {"dense": {"model": "a", "source": "text", "distance": "Euclid"}}
    )
    # All nodes crash during the first pass, so its lease must be taken over.
    provider.delay_max = 20 * SECOND
    world.wait(3 * SECOND)
    for node in cluster.nodes:
        node.hold(Node.kill)
        world.spawn(node.release, 0, None)
    provider.delay_max = 20 * MS
    texts.check_complete()

    stop, faults = Stop(world), Faults(cluster, [NAME])
    cluster.may_lose_data = False
    tasks = [world.spawn(each, stop) for each in [texts.keep_writing] * 2 + [texts.keep_searching]]

    def inject_faults():
        while not stop.wait(2):
            name = rng.choice([*FAULTS, *["provider"] * 3])
            world.log("fault", name)
            provider.misbehave() if name == "provider" else getattr(faults, name)()

    tasks.append(world.spawn(inject_faults))
    for _ in range(2):
        texts.change_model()
    stop.is_set = True
    world.wait_until("the faults to end", lambda: all(task.dead for task in tasks))
    texts.check_complete()
    world.wait_until("equal replicas", lambda: _are_replicas_equal(cluster))


def _are_replicas_equal(cluster):
    code, output = cluster.admin("verify")
    if "DIFFERENT" in output:
        raise Failure(output)
    return code == 0
