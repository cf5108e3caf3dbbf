"""A pytest plugin that selects the tests of PSI/J and ReFrame that use a real Slurm.

It appends the outcome and name of each to the file $OUTCOMES.
"""

import os
import sys


def uses_slurm(item):
    fixtures = set(item.fixturenames)
    # This fixture drains the nodes of ReFrame's own cluster with sudo.
    if "drain_nodes" in fixtures:
        return False
    if {"exec_ctx", "scheduler"} <= fixtures:
        return item.callspec.params["scheduler"] in ("slurm", "squeue")
    return bool({"execparams", "remote_exec_ctx"} & fixtures)


def pytest_collection_modifyitems(items):
    items[:] = filter(uses_slurm, items)
    if "psij" in sys.modules:
        from psij.executors.batch.batch_scheduler_executor import BatchSchedulerExecutorConfig

        # With the default, every test would wait 30 seconds for the next poll.
        BatchSchedulerExecutorConfig.queue_polling_interval = property(lambda _: 1, lambda *_: None)


def pytest_runtest_setup(item):
    os.environ["SBATCH_JOB_NAME"] = item.name


def pytest_runtest_logreport(report):
    if report.when == "call" or not report.passed:
        with open(os.environ["OUTCOMES"], "a") as outcomes:
            print(report.outcome, report.nodeid, file=outcomes)
