"""The suites of this group that are programs of their own."""


def test_cluster(run):
    run("conformance/run cluster")


def test_capacity(run):
    run("conformance/run capacity")


def test_back_ends(run):
    run("conformance/run back-ends")


def test_in_cluster(run):
    run("conformance/run in-cluster --debug clients franz-go")
