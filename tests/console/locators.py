"""Finds elements of the console as a user would, by role and name."""


def button(scope, name):
    return scope.get_by_role("button", name=name, exact=True)


def panel(page, title):
    return page.get_by_role("region", name=title, exact=True)


def first_column(scope):
    return scope.locator("tbody td:first-child")
