"""The chaos test: real processes in network namespaces, real clients and seeded faults.

`__main__` starts one `trial` for each seed, in namespaces of its own. A trial builds a `network`, starts a `cluster` on it, and
runs the `workloads` while it injects `faults`. The clients write a `history`, which the program `check-history` judges. The
trial then writes a `verdict` and a `plot`. A `soak` is a long trial that adds `bulk_clients` and watches `resources`.

The migration and tiering suites run these clients on a `loopback` cluster, with `records`, `guide` and `pytest_plugin`.
"""
