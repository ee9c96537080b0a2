"""The loads of bench/compare, as arguments of txbench."""

SATURATED = {
    "tx-1": "-producers 1 tx",
    "tx-16": "-producers 16 tx",
    "tx-64": "-producers 64 tx",
    "light-1": "-producers 1 light",
    "light-256": "-producers 256 light",
    "light-readers": "-producers 256 -readers 2 light",
    "light-tls": "-producers 256 light",
    "etl-10": "-producers 2 -records 10 etl",
    "etl-500": "-producers 2 -records 500 etl",
    "visible": "visible",
    "bulk": "-readers 1 produce",
    "small-records": "-producers 4 -size 100 produce",
}
OF_FLOOR = ("tx-1", "tx-16", "tx-64")
# Only oncelog takes these, because it makes its own certificates.
WITH_TLS = ("light-tls",)

_ORDERS = "-producers 16 -rate 200 -records 4 -size 500 -span 2 -readers 1"
STEADY = {
    "orders": f"{_ORDERS} -partitions 12 steady",
    "many-partitions": f"{_ORDERS} -partitions 2000 steady",
    "many-readers": "-producers 8 -rate 50 -records 4 -size 500 -span 2 -readers 40 -partitions 12 steady",
    "wide": "-producers 4 -rate 40 -records 400 -size 200 -span 100 -readers 1 -partitions 400 steady",
    "beside-bulk": f"{_ORDERS} -partitions 12 steady",
    "beside-keyed": f"{_ORDERS} -partitions 12 steady",
    "beside-expiry": f"{_ORDERS} -partitions 12 steady",
    "beside-rolls": f"{_ORDERS} -partitions 12 steady",
    "beside-first-records": f"{_ORDERS} -partitions 12 steady",
}
NEIGHBORS = {
    "beside-bulk": "-rate 30 -partitions 4 flow",
    "beside-keyed": "-rate 20 -partitions 100 flow",
    "beside-expiry": "-rate 30 -partitions 1 -expire flow",
    "beside-rolls": "-rate 20 -partitions 100 -segment 1048576 flow",
    "beside-first-records": "-rate 0.4 -partitions 8000 flow",
}
# The first segment of 1 GiB is full after 36 s.
LEAST_SECONDS = {"beside-expiry": 45}

ABORTING_LIBRARIES = ("librdkafka", "franz-go", "java", "aiokafka")
ABORT_PERCENTS = (0, 10, 50)
# Each has its library and its percentage of aborts.
ABORTS = {f"aborts-{one}-{percent}": (one, percent) for one in ABORTING_LIBRARIES for percent in ABORT_PERCENTS}

LOADS = SATURATED | STEADY | {load: f"-producers=4 -aborts={percent}" for load, (_, percent) in ABORTS.items()}
