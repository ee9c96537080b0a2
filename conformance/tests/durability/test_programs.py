"""The suites of this group that are programs of their own."""


def test_kill9(run):
    run("conformance/run kill9 --debug")


def test_swap_kills(run):
    run("conformance/run swap-kills")


def test_stops(run):
    run("conformance/run stops")


def test_full_disk(run):
    run("conformance/run full-disk")


def test_limits(run):
    run("conformance/run limits")


def test_memory(run):
    run("conformance/run memory --without-docker")


def test_backup(run):
    run("conformance/run backup --debug")


def test_backup_copies(run):
    run("conformance/run backup copies")


def test_restores(run):
    run("conformance/run restores")


def test_upgrade(run):
    run("conformance/run upgrade")
