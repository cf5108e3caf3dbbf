// Runs the Slurm tests of PSI/J and ReFrame, a Snakemake workflow and a dependent job with Slurm's
// own commands, first in the native partition and then through overflow. The results must be equal,
// and the jobs must have run at the other center. Both have a queue, and the home has a submit filter.
// time limit: 3600 s

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JobSummary } from '../../protocol/api/jobs.ts'
import type { CampusSite, User } from '../campus/campus.ts'
import { openCenters, type Centers } from '../campus/centers/centers.ts'
import {
  hasReturned,
  isActive,
  nativeJobs,
  plainPath,
  type NativeJob,
} from '../campus/overflow/native-jobs.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { programPath } from '../real/data/service.ts'
import { installPrefix } from './campus/conda.ts'
import { installSource } from './campus/sources.ts'

const t = suite('clients of Slurm with overflow')
let centers: Centers
let home: CampusSite
let host: CampusSite
let ada: User
t.before(async (ctx) => {
  centers = await openCenters(ctx, { variant: 'normal', own: [], hasBusyHost: true })
  home = centers.home
  host = centers.host
  ada = home.user('ada')
  // Some jobs state no time, and the QOS's maximum is too long for the backfill hole.
  for (const partition of ['main', 'grid']) {
    await home.user('root').run(`scontrol update PartitionName=${partition} DefaultTime=30`)
  }
  assert.equal(await run('command -v gridnode sbatch'), '/usr/bin/sbatch\n')
})

function run(script: string, cwd = '.'): Promise<string> {
  // The host lacks the home's locale, so a job that used it would return.
  return ada.run(`set -e; unset GRIDNODE_DIR LANG\n${script}`, { cwd, env: { PATH: plainPath } })
}

interface Placement {
  readonly remote: readonly NativeJob[]
  readonly returned: readonly NativeJob[]
}

/** Returns where the jobs of `work` ran. Each must be forwarded, returned or cancelled. */
async function placementOf(work: () => Promise<void>): Promise<Placement> {
  const finishedAtHost = async (): Promise<number> => {
    const all = await home.client.get<JobSummary[]>('/v1/jobs', { state: 'all', limit: 1_000 })
    const finished = all.filter(({ state }) => state === 'done' || state === 'failed')
    return finished.filter(({ sites }) => sites.join() === host.name).length
  }
  const earlier = new Set((await nativeJobs(home)).map(({ id }) => id))
  const finishedEarlier = await finishedAtHost()
  await work()
  const jobs = await eventually(async () => {
    const own = (await nativeJobs(home)).filter(({ id }) => !earlier.has(id))
    return own.some(isActive) ? undefined : own.filter(({ state }) => state !== 'CANCELLED')
  })
  const returned = jobs.filter(hasReturned)
  const remote = jobs.filter((job) => !hasReturned(job))
  console.log(`\n${remote.length} jobs ran at ${host.name}, ${returned.length} returned`)
  for (const { name, comment } of returned) console.log(`  ${name}: ${comment}`)
  for (const { name, comment } of remote) assert.match(comment, `ran at ${host.name}`, name)
  assert.ok((await finishedAtHost()) - finishedEarlier >= remote.length, 'the daemon agrees')
  await eventually(
    async () => (await home.client.get<JobSummary[]>('/v1/jobs', { state: 'open' })).length === 0,
  )
  return { remote, returned }
}

const pythonPackages = `python=3.12 pytest=8 pytest-timeout requests filelock psutil pystache
  typeguard packaging archspec argcomplete fasteners jinja2 jsonschema lxml pyyaml semver tabulate`
const python = '~/python/bin/python'

async function installPytest(ctx: Context): Promise<void> {
  if (ada.exists('python')) return
  await installPrefix(ctx, ada, `${ada.home}/python`, pythonPackages.split(/\s+/))
  const plugin = readFileSync(join(import.meta.dirname, 'campus/slurm-tests.py'), 'utf8')
  ada.write('python/lib/python3.12/site-packages/slurm_tests.py', plugin)
}

/** Runs a pytest command in both partitions. The same `count` tests must pass, and none may fail. */
async function compareSuite(cwd: string, command: string, count: number): Promise<Placement> {
  const passedIn = async (partition: string): Promise<string[]> => {
    // The suite can take longer than one command of the campus may.
    await run(
      `export PARTITION=${partition} OUTCOMES=/tmp/outcomes; rm -f /tmp/{outcomes,status}; set +e
      (${command} -p slurm_tests -q --tb=short --show-capture=no --timeout=300
        echo $? >/tmp/status) &>/tmp/pytest.log &`,
      cwd,
    )
    const status = await eventually(() => ada.read('/tmp/status'), { timeoutSeconds: 1_100 })
    assert.equal(status, '0\n', `${partition}: ${ada.read('/tmp/pytest.log')}`)
    return ada.read('/tmp/outcomes').match(/(?<=^passed ).*/gm) ?? []
  }
  const expected = await passedIn('main')
  assert.equal(expected.length, count)
  return await placementOf(async () => assert.equal(await passedIn('grid'), expected))
}

for (const [launcher, count] of Object.entries({ single: 31, multiple: 18, srun: 19 })) {
  t(`PSI/J passes its Slurm tests with the launcher ${launcher}`, async (ctx) => {
    await installSource(ctx, ada, 'ExaWorks/psij-python')
    await installPytest(ctx)
    // The suite uploads results only with --upload-results and a server.
    const command = `mkdir -p ~/.psij/test; PYTHONPATH=$PWD/src ${python} -m pytest tests \\
      --server-url= --executors slurm:${launcher} --queue-name $PARTITION`
    const { returned } = await compareSuite('psij-python', command, count)
    assert.equal(returned, [])
  })
}

const reframeSettings = `import os
# Otherwise 4.10.1 raises KeyError for any job that is pending at its tenth poll.
options = {"slurm_job_cancel_reasons": []}
site_configuration = {
    "general": [{"remote_detect": False}],
    "environments": [{"name": "gnu", "cc": "gcc", "cxx": "g++"}],
    "systems": [{
        "name": "campus",
        "hostnames": ["north-head"],
        "sched_options": options,
        "partitions": [{
            "name": "batch",
            "scheduler": "slurm",
            "launcher": "srun",
            "access": ["-p " + os.environ["PARTITION"]],
            "environs": ["gnu"],
            "sched_options": options,
        }],
    }],
}
`

t('ReFrame passes its Slurm tests', async (ctx) => {
  await installSource(ctx, ada, 'reframe-hpc/reframe')
  await installSource(ctx, ada, 'cea-hpc/clustershell')
  await installPytest(ctx)
  ada.write('reframe/campus.py', reframeSettings)
  const command = `PYTHONPATH=~/clustershell/lib ${python} test_reframe.py --rfm-offline \\
    --rfm-user-config campus.py --basetemp ~/reframe-$PARTITION \\
    unittests/test_{schedulers,pipeline,cli}.py`
  const { returned } = await compareSuite('reframe', command, 15)
  assert.equal(returned, [])
})

const samples = 3
const snakefile = `
rule all:
    input: "results/total.txt"
rule double:
    input: "data/{sample}.txt"
    output: "results/{sample}.doubled"
    log: "logs/{sample}.log"
    resources: attempt=lambda wildcards, attempt: attempt
    shell: "test {wildcards.sample}.{resources.attempt} != 2.1; expr 2 '*' $(cat {input}) >{output} 2>{log}"
rule total:
    input: expand("results/{sample}.doubled", sample=range(1, ${samples + 1}))
    output: "results/total.txt"
    threads: 2
    shell: "awk '{{ sum += $1 }} END {{ print sum }}' {input} >{output}"
`

t("Snakemake's Slurm executor overflows from a full partition, with a retry", async (ctx) => {
  programPath(ctx, 'snakemake')
  const resultsOf = (directory: string, partitions: string): Promise<string> => {
    ada.write(`${directory}/Snakefile`, snakefile)
    // The step that fails would otherwise return, and wait for the full partition.
    const only = partitions.split(',').at(-1)
    return run(
      `mkdir data; for n in $(seq ${samples}); do echo $n >data/$n.txt; done
      snakemake --slurm --jobs 8 --retries 1 --max-status-checks-per-second 1 \\
        --set-resources double:slurm_partition=${only} \\
        --default-resources runtime=5 mem_mb=1000 "slurm_partition='${partitions}'" >&2
      cat results/total.txt; ls logs; grep -r . results | sort`,
      directory,
    )
  }
  const expected = await resultsOf('workflow-plain', 'main')
  assert.equal(parseInt(expected), samples * (samples + 1))
  ctx.after(await centers.fillHome())
  const { remote, returned } = await placementOf(async () => {
    assert.equal(await resultsOf('workflow-overflow', 'main,grid'), expected)
  })
  assert.equal([remote.length, returned], [samples + 2, []])
})

t('a native afterok job sees the results of a forwarded array', async () => {
  const output = await run(`mkdir chain; cd chain
    id=$(sbatch --parsable -p grid -a 1-3 -t 5 --wrap 'echo $GRIDNODE_SITE >part.$SLURM_ARRAY_TASK_ID; echo ok')
    sbatch -Q -W -p main -w n1 -t 5 -d afterok:$id -o sum --wrap 'hostname; cat part.*; head -qn1 slurm-*'
    cat sum`)
  assert.equal(output, `n1\n${`${host.name}\n`.repeat(3)}${'ok\n'.repeat(3)}`)
})
