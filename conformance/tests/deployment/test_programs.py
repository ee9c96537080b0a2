"""The suites of this group that are programs of their own. The gate builds the packages that some of them need."""

import shutil

import pytest

needs_docker = pytest.mark.skipif(not shutil.which("docker"), reason="it needs Docker")


@needs_docker
def test_docker(run):
    run("conformance/run docker")


def test_docker_check(run):
    run("conformance/run docker check")


@needs_docker
def test_docker_environments(run):
    run("conformance/run docker environments")


@needs_docker
def test_testcontainers(run):
    run("conformance/run testcontainers")


def test_install(run):
    run(".ci/run static")


def test_processors(run):
    run(".ci/run processors")


def test_chart(run):
    run("conformance/run chart")


@needs_docker
def test_kube(run):
    run(".ci/run kube")
