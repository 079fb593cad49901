"""Derived vector fields, whose vectors the server computes from payloads, and changes of model."""

import time

from vectron.data import text
from vectron.data.errors import TransferError, print_status, progress
from vectron.data.rest import EMBEDDING_TIMEOUT_S, collection_path

_POLL_INTERVAL_S = 0.5
_PAGE_SIZE = 256


def sources(info):
    """Returns the source of each derived field by name, from a collection's REST description."""
    described = (info or {}).get("derived_vectors", {})
    return {name: each["source"] for name, each in described.items() if "source" in each}


def retry(rest, collection, using, **selection):
    """Has the points without a vector embedded, and yields {"id", "reason"} for those that cannot be.

    `selection` has further members of the request, such as `points`.
    """
    body = {"using": using, "limit": _PAGE_SIZE} | selection
    while True:
        path = f"{collection_path(collection)}/points/embed"
        page = rest.call("POST", path, body, timeout_s=EMBEDDING_TIMEOUT_S)
        yield from page["rejected"]
        if page["next_page_offset"] is None:
            return
        body["offset"] = page["next_page_offset"]


class FieldModels:
    """The model of one dense field, and its alternate. Methods raise TransferError."""

    def __init__(self, rest, collection, using):
        self._rest = rest
        self._collection = collection
        self._path = collection_path(collection)
        if using is None:
            using = text.only_dense_field(collection, rest.call("GET", self._path))
        self._using = using

    def status(self):
        """Returns the field's entry in `derived_vectors`, which is empty if it has none."""
        described = self._rest.call("GET", self._path).get("derived_vectors", {})
        return described.get(self._using, {})

    def start(self, settings):
        """Starts a change of model. Returns at most how many texts it will embed."""
        return self._post("model", settings)["texts_count"]

    def switch(self, accepts_loss):
        model = self.status().get("alternate", {}).get("model")
        self._post("model/switch", {"model": model, "accept_loss": accepts_loss})

    def cancel(self):
        self._post("model/cancel", {})

    def retry(self):
        """Like the function `retry`, for the field and its alternate. Adds the member "model"."""
        status = self.status()
        fields = [(self._using, status)] * ("source" in status or not status)
        if alternate := status.get("alternate"):
            fields.append((alternate["using"], alternate))
        for using, field in fields:
            for rejection in retry(self._rest, self._collection, using):
                yield rejection | {"model": field["model"]}

    def wait(self):
        """Shows the progress of the change until it has switched or is held. Returns the status."""
        status, reported = self.status(), None
        wanted = status.get("alternate")
        with progress(f"embedding {self._collection}", unit="texts") as bar:
            while (field := status.get("alternate", {})).get("state") in ("filling", "switching"):
                bar.total = field["embedded_count"] + field["pending_count"]
                bar.update(field["embedded_count"] - bar.n)
                if field.get("error", reported) != reported:
                    print_status(f"warning: {(reported := field['error'])}. The server retries.")
                time.sleep(_POLL_INTERVAL_S)
                status = self.status()
        if field.get("state") == "blocked":
            raise TransferError(
                f"{field['lost_count']} points would lose their vector, because they have no text "
                f"or {field['model']} rejects it. --retry lists the rejected ones. Correct them, "
                "pass --switch --accept-loss, or pass --cancel."
            )
        if wanted and wanted["model"] not in (status.get("model"), field.get("model")):
            raise TransferError("the change was cancelled")
        return status

    def _post(self, route, body):
        body = body | {"using": self._using}
        return self._rest.call("POST", f"{self._path}/{route}", body, timeout_s=EMBEDDING_TIMEOUT_S)
