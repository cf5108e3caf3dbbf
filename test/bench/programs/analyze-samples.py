"""A job for recording.ts: writes, reads and analyzes N samples, then prints its own CPU seconds."""

import csv
import gzip
import importlib
import json
import logging
import random
import statistics
import sys
import time
from pathlib import Path

# About as many lookups as the imports of a numerical library.
for name in """argparse asyncio concurrent.futures configparser dataclasses decimal doctest
    email.mime.multipart http.client multiprocessing.pool pickle pydoc sqlite3 subprocess tarfile
    tempfile tomllib unittest.mock urllib.request uuid xml.dom.minidom zipfile""".split():
    importlib.import_module(name)

logging.basicConfig(filename="analysis.log", level=logging.INFO)
random.seed(1)
for directory in "data", "results":
    Path(directory).mkdir(exist_ok=True)
for sample in range(int(sys.argv[1])):
    source, result = Path(f"data/{sample}.csv.gz"), Path(f"results/{sample}.json")
    if result.exists():
        continue
    with gzip.open(source, "wt") as file:
        csv.writer(file).writerows((row, random.gauss(0, 1)) for row in range(1000))
    with gzip.open(source, "rt") as file:
        values = [float(value) for _, value in csv.reader(file)]
    means = [statistics.fmean(random.choices(values, k=len(values))) for _ in range(100)]
    partial = result.with_suffix(".tmp")
    partial.write_text(json.dumps({"error": statistics.stdev(means)}))
    partial.replace(result)
    logging.info("sample %d is done", sample)
print(time.process_time())
