// Runs Parsl and dask-jobqueue from conda-forge, which submit their own workers with gridnode's
// sbatch. The workers run at another site, and reach their client through `gridnode job forward -R`.

import { join } from 'node:path'
import { openCampus, type Campus, type SiteId } from '../campus/campus.ts'
import { assert, suite } from '../harness.ts'
import { programPath } from '../real/data/service.ts'
import { copyInto, createPrefix } from './campus/conda.ts'
import { recipe } from './campus/recipes.ts'

const t = suite('pilot workers behind firewalls')
const prefix = '/home/ada/pilots'
const routes = [
  { home: 'slurm', host: 'firewalled' },
  { home: 'firewalled', host: 'slurm' },
] as const
let campus: Campus

t.before(async (ctx) => {
  programPath(ctx, 'micromamba')
  campus = await openCampus(ctx, { sites: { hub: {}, firewalled: {}, slurm: {} } })
  const path = join(ctx.tmp(), 'prefix')
  const packages = ['python=3.12', 'parsl', 'dask-jobqueue']
  await createPrefix(ctx, { path, usedAt: prefix }, packages)
  for (const { home } of routes) {
    const ada = campus.site(home).user('ada')
    await ada.run(`mkdir ${prefix}`)
    await copyInto(ada, path, prefix)
  }
})

const parsl = {
  name: 'parsl',
  command: recipe('Parsl', 'gridnode job forward'),
  program: `import time, parsl
${recipe('Parsl', 'SlurmProvider')}

@parsl.python_app
def square(n):
    import os
    return n * n, os.environ["GRIDNODE_SITE"]

with parsl.load(parsl.Config(executors=[executor], strategy="none")):
    while len(executor.connected_managers()) < 3:
        assert not executor.bad_state_is_set, executor.executor_exception
        ended = [(job, job.stderr_summary) for job in executor.status_facade.values() if job.terminal]
        assert not ended, ended
        time.sleep(1)
    squares, sites = zip(*[future.result() for future in [square(n) for n in range(100)]])
    print(sum(squares), *set(sites))
`,
}

const dask = {
  name: 'dask',
  command: recipe('Dask', 'gridnode job forward'),
  program: `import os, time
${recipe('Dask', 'SLURMCluster')}
with cluster, Client(cluster) as client:
    cluster.scale(1)
    client.wait_for_workers(1)
    [first] = client.nthreads()
    cluster.scale(3)
    client.wait_for_workers(3)
    workers = list(client.nthreads())
    squares = [client.submit(pow, n, 2, workers=workers[n % 3]) for n in range(100)]
    total = client.submit(sum, squares).result()
    # The task of the first worker holds the port of its node. The others must outlast it.
    client.cancel(squares)
    client.retire_workers([first])
    while len(os.popen("squeue -h -n dask-worker").readlines()) > 2:
        time.sleep(1)
    sites = client.run(os.getenv, "GRIDNODE_SITE")
    assert set(sites) == set(workers) - {first}, sites
    data = os.urandom(20 << 20)
    assert client.submit(bytes.upper, client.scatter(data)).result() == data.upper()
    print(total, *set(sites.values()))
`,
}

async function runPilots(
  { name, command, program }: typeof parsl,
  route: { readonly home: SiteId; readonly host: SiteId },
): Promise<void> {
  const [ada, host] = [campus.site(route.home).user('ada'), campus.site(route.host)]
  ada.write(`${name}/main.py`, program)
  const script = `export CONDA_PREFIX=${prefix} PATH=${prefix}/bin:$PATH
    ${command}`
  const { code, out, err } = await ada.attempt(script, { cwd: name, compat: 'slurm', host })
  assert.equal([code, out], [0, `328350 ${host.name}\n`], err)
  assert.equal(err.match(/is forwarded/g)?.length, 3, err)
  // A worker that its client has lost track of would run, and be charged, until its walltime.
  await ada.run('until [ -z "$(squeue -h)" ]; do sleep 1; done', { compat: 'slurm' })
}

for (const route of routes) {
  const where = `from ${route.home} to ${route.host}`
  t(`Parsl submits three workers ${where}, and gets their results`, () => runPilots(parsl, route))
  t(`Dask scales workers ${where}, which exchange and return data`, () => runPilots(dask, route))
}
