"""Renders the OpenAPI document as Markdown blocks."""

import json

from vectron_tools.docs.tables import table

CONSTRAINTS = {
    "default": "Default",
    "minimum": "Minimum",
    "maximum": "Maximum",
    "maxItems": "Maximum items",
}


def render(document):
    spec = json.loads(document)
    schemas = spec["components"]["schemas"]
    by_tag = {tag["name"]: [] for tag in spec["tags"]}
    for route, methods in spec["paths"].items():
        for method, operation in methods.items():
            by_tag[operation["tags"][0]].append((f"{method.upper()} {route}", operation))

    yield from (spec["info"]["description"], "## Endpoints")
    yield table(
        ["Group", "Operation", "Request"],
        (
            [tag, f"[{operation['summary']}](#{operation['operationId']})", f"`{request}`"]
            for tag, operations in by_tag.items()
            for request, operation in operations
        ),
    )
    yield "## Common parameters"
    yield _parameters(spec["components"]["parameters"].values())
    for tag in spec["tags"]:
        yield from (f"## {tag['name']}", tag["description"])
        for request, operation in by_tag[tag["name"]]:
            yield from _operation(request, operation, spec["components"])
    yield "## Schemas"
    for name, schema in sorted(schemas.items()):
        yield from (f"### {name} {{#{name}}}", schema["description"])
        if "properties" not in schema:
            yield f"Type: {_type(schema)}. {_constraints(schema)}"
        yield _fields_table(_fields(schema), schemas)


def _operation(request, operation, components):
    schemas = components["schemas"]
    yield f"### {operation['summary']} {{#{operation['operationId']}}}"
    yield from (f"```text\n{request}\n```", operation["description"])
    yield f"**[In Python](../guides/python.md):** `client.api.{operation['operationId']}`"

    parameters = operation.get("parameters", [])
    common = [components["parameters"][_name(each)] for each in parameters if "$ref" in each]
    if common:
        names = ", ".join(f"`{each['name']}`" for each in common)
        yield f"**[Common parameters](#common-parameters):** {names}"
    yield _parameters(each for each in parameters if "$ref" not in each)

    if "requestBody" in operation:
        body = next(iter(operation["requestBody"]["content"].values()))
        yield f"**Request body:** {_type(body['schema'])}"
        yield _fields_table(_fields(body["schema"]), schemas)
        if "example" in body:
            yield f"```json\n{_json(body['example'])}\n```"

    response = operation["responses"]["200"]
    [content] = response["content"].values()
    yield f"**Response:** {response['description']}"
    # All responses have `status` and `time`, so they are described once, at the top of the page.
    fields = [each for each in _fields(content["schema"]) if each[0] not in ("status", "time")]
    yield _fields_table(fields, schemas)


def _json(value, indent=""):
    """Formats `value` as indented JSON, but keeps short objects and arrays on one line."""
    text = json.dumps(value)
    if len(indent + text) <= 72 or not isinstance(value, dict | list):
        return text
    inner = indent + "  "
    if isinstance(value, dict):
        items = [f'{inner}"{key}": {_json(item, inner)}' for key, item in value.items()]
    else:
        items = [inner + _json(item, inner) for item in value]
    return text[0] + "\n" + ",\n".join(items) + "\n" + indent + text[-1]


def _parameters(parameters):
    rows = (
        [f"`{each['name']}`", each["in"], _type(each["schema"]), each["description"]]
        for each in parameters
    )
    return table(["Parameter", "In", "Type", "Description"], rows)


def _name(reference):
    return reference["$ref"].rpartition("/")[2]


def _variants(schema):
    return schema.get("oneOf") or schema.get("anyOf") or schema.get("allOf") or []


def _type(schema):
    if "$ref" in schema:
        return f"[{_name(schema)}](#{_name(schema)})"
    if variants := _variants(schema):
        return " or ".join(dict.fromkeys(map(_type, variants)))
    if "enum" in schema:
        values = [value for value in schema["enum"] if value is not None] or [None]
        return " or ".join(f"`{json.dumps(value)}`" for value in values)
    for key, container in (("items", "array"), ("additionalProperties", "map")):
        if element := schema.get(key):
            text = _type(element)
            return f"{container} of ({text})" if " or " in text else f"{container} of {text}"
    return schema.get("type", "any")


def _constraints(schema):
    return " ".join(
        f"{label}: `{json.dumps(schema[key])}`."
        for key, label in CONSTRAINTS.items()
        if key in schema
    )


def _fields(schema, path=""):
    """Yields (path, schema, is_required) for each field, recursively. Does not follow `$ref`."""
    for name, field in schema.get("properties", {}).items():
        field_path = f"{path}.{name}".lstrip(".")
        yield field_path, field, name in schema.get("required", [])
        yield from _fields(field, field_path)
    for variant in _variants(schema):
        yield from _fields(variant, path)
    for key, suffix in (("items", "[]"), ("additionalProperties", ".{name}")):
        if element := schema.get(key):
            yield from _fields(element, path + suffix)


def _fields_table(fields, schemas):
    rows = []
    for path, field, is_required in fields:
        description = field.get("description", "")
        if "$ref" in field:  # Use the first sentence of the referenced schema's description.
            description = schemas[_name(field)]["description"].split(". ")[0].rstrip(".") + "."
        name = f"`{path}` (required)" if is_required else f"`{path}`"
        rows.append([name, _type(field), f"{description} {_constraints(field)}"])
    return table(["Field", "Type", "Description"], rows)
