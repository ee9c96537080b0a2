"""The suites of this group that are programs of their own."""


def test_manual(run):
    run("conformance/run manual")
