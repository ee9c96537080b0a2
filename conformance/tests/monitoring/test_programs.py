"""The suites of this group that are programs of their own."""


def test_observe(run):
    run("conformance/run observe --debug")


def test_observe_check(run):
    run("conformance/run observe check --debug")


def test_streams_groups(run):
    run("conformance/run streams-groups --debug")


def test_flink(run):
    run("conformance/run flink")


def test_runbooks(run):
    run("conformance/run runbooks")
