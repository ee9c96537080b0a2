"""The suites of this group that are programs of their own."""


def test_clients(run):
    run("conformance/run clients --debug all")


def test_isolation(run):
    run("conformance/run isolation --debug")


def test_import(run):
    run("conformance/run import --gigabytes 0.5")


def test_replay(run):
    run("conformance/run replay --debug")


def test_recreate(run):
    run("conformance/run recreate --debug")


def test_tools(run):
    run("conformance/run tools --debug")


def test_dumplog(run):
    run("conformance/run dumplog")


def test_dumplog_check(run):
    run("conformance/run dumplog check")
