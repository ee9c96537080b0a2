# Runs tests in GitHub Actions beside a broker. Save it in .github/workflows, and replace REGISTRY and VERSION.
# The job waits for the image's health check before it runs the steps. This workflow is untested.
on: push
jobs:
  test:
    runs-on: ubuntu-latest
    services:
      oncelog:
        image: REGISTRY/oncelog:VERSION
        ports: ["127.0.0.1:9092:9092", "127.0.0.1:9644:9644"]
        env:
          ONCELOG_FAULTS__ENABLED: "true"
    env:
      ONCELOG_CLIENT_BOOTSTRAP: localhost:9092
      ONCELOG_ADMIN__BIND: localhost:9644
    steps:
      - uses: actions/checkout@v4
      - run: go test ./...
