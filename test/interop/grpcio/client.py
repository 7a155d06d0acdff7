"""client.py SCENARIO[,NUMBER...] ADDRESS CA CERT KEY: prints what a grpcio client observes, as JSON. PYTHONPATH holds the .proto files."""

import json
import queue
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc

pb, services = grpc.protos_and_services("etcdserverpb/rpc.proto")
scenario, address, *files = sys.argv[1:]
ca, cert, key = (Path(file).read_bytes() for file in files)
TIMEOUT = 40


def connect(identity=(key, cert), options=()):
    """Keeps the default receive limit of 4 MiB."""
    return grpc.secure_channel(address, grpc.ssl_channel_credentials(ca, *identity), options)


def code_of(call):
    try:
        call()
    except grpc.RpcError as error:
        return error.code().name
    return "OK"


def open_stream(method):
    requests = queue.SimpleQueue()
    return requests.put, method(iter(requests.get, None), timeout=TIMEOUT)


def watch(channel, **fields):
    send, responses = open_stream(services.WatchStub(channel).Watch)
    send(pb.WatchRequest(create_request=pb.WatchCreateRequest(**fields)))
    assert next(responses).created
    return responses


def take_events(responses, count):
    events = []
    while len(events) < count:
        events.extend(next(responses).events)
    return events


def unary():
    kv = services.KVStub(connect())
    for index in range(5):
        kv.Put(pb.PutRequest(key=b"u/%d" % index, value=bytes(1_000_000)))
    keys = {"key": b"u/", "range_end": b"u0"}
    return {
        "withoutCertificate": code_of(lambda: services.KVStub(connect(identity=())).Range(pb.RangeRequest(key=b"u"))),
        "rangeOverLimit": code_of(lambda: kv.Range(pb.RangeRequest(**keys))),
        "pageBytes": sum(len(pair.value) for pair in kv.Range(pb.RangeRequest(limit=4, **keys)).kvs),
        "largePut": code_of(lambda: kv.Put(pb.PutRequest(key=b"u", value=bytes(1_800_000)))),
    }


def watches():
    channel = connect()
    kv = services.KVStub(channel)
    keys = {"key": b"w/", "range_end": b"w0", "prev_kv": True}
    prompt, late = watch(channel, **keys), watch(channel, **keys)
    # The events of each group's deletion fit in 4 MiB, but not together with those of the previous group.
    groups = {b"w/a": [200_000], b"w/b": [1_000_000] * 4, b"w/c": [200_000], b"w/d": [1_000_000] * 4}
    puts = [
        pb.PutRequest(key=b"%s/%d" % (group, index), value=bytes(size))
        for group, sizes in groups.items()
        for index, size in enumerate(sizes)
    ]
    count = 2 * len(puts)
    with ThreadPoolExecutor() as pool:
        reader = pool.submit(take_events, prompt, count)
        calls = [kv.Put.future(put) for put in puts]
        first = min(call.result().header.revision for call in calls)
        for call in [kv.DeleteRange.future(pb.DeleteRangeRequest(key=group, range_end=group + b"0")) for group in groups]:
            call.result()
    seen = {
        "prompt": reader.result(),
        "late": take_events(late, count),
        "fragmented": take_events(watch(channel, start_revision=first, fragment=True, **keys), count),
    }
    return {name: sum(len(event.kv.value) + len(event.prev_kv.value) for event in events) for name, events in seen.items()}


def keepalives():
    channel = connect(options=[("grpc.keepalive_time_ms", 500), ("grpc.http2.max_pings_without_data", 0)])
    kv, leases = services.KVStub(channel), services.LeaseStub(channel)
    events = watch(channel, key=b"k/", range_end=b"k0")
    # Only pings are sent meanwhile. A server that rejects them ends the watch.
    time.sleep(6)
    renewed, abandoned = (leases.LeaseGrant(pb.LeaseGrantRequest(TTL=ttl)).ID for ttl in (3, 4))
    kv.Put(pb.PutRequest(key=b"k/renewed", lease=renewed))
    kv.Put(pb.PutRequest(key=b"k/abandoned", lease=abandoned))
    send, responses = open_stream(leases.LeaseKeepAlive)

    def renew(lease):
        send(pb.LeaseKeepAliveRequest(ID=lease))
        return next(responses).TTL

    with ThreadPoolExecutor() as pool:
        reader = pool.submit(take_events, events, 3)
        while not reader.done():
            renew(renewed)
            time.sleep(0.2)
    return {
        "events": [f"{event.EventType.Name(event.type)} {event.kv.key.decode()}" for event in reader.result()],
        "ttls": [renew(renewed), renew(abandoned)],
    }


def burst(count, size):
    kv = services.KVStub(connect())
    values = {b"b/%d" % index: index.to_bytes(4, "big") * (size // 4) for index in range(count)}
    for call in [kv.Put.future(pb.PutRequest(key=name, value=value)) for name, value in values.items()]:
        call.result()
    reads = {name: kv.Range.future(pb.RangeRequest(key=name)) for name in values}
    return {"equalValues": sum(call.result().kvs[0].value == values[name] for name, call in reads.items())}


scenario, *numbers = scenario.split(",")
scenarios = {"unary": unary, "watches": watches, "keepalives": keepalives, "burst": burst}
print(json.dumps(scenarios[scenario](*map(int, numbers))))
