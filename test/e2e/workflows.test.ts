// Runs batch jobs and a workflow of Debian's Snakemake, each task in its own copy of the directory.
// test/outside/workflow-modes.ts runs further managers and modes, also at a real Slurm.
// group: batch-sites

import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import type { BatchRow } from '../../protocol/api/batch.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { attempt, follow, place as openPlace, run } from './batch-place.ts'
import { verifyLedgers, type Federation } from './federation.ts'
import { logOf } from './jobs.ts'
import { batchSites } from './shared-sites.ts'

const t = suite('workflow managers')
let federation: Federation
let folder = ''

function missing(...programs: readonly string[]): string[] {
  return programs.filter((one) => spawnSync('sh', ['-c', `command -v ${one}`]).status !== 0)
}

function need(ctx: Context, ...programs: readonly string[]): void {
  const absent = missing(...programs)
  if (absent.length === 0) return
  const what = `needs ${absent.join(', ')}: apt install snakemake bubblewrap`
  if (process.env['CI']) throw new Error(what)
  ctx.skip(what)
}

t.before(async (ctx) => {
  need(ctx, 'bwrap')
  folder = ctx.tmp()
  federation = await batchSites(ctx)
})

const home = () => federation.sites[0]!

/** Returns a separate directory, with the commands of one flavor first in the PATH. */
const place = (name: string, flavour: string) =>
  openPlace(folder, name, { node: home().directory, flavour })

/** Prints where each task of a directory's jobs ran, and returns the sites. */
async function sitesOf(what: string, directory: string): Promise<Set<string>> {
  const rows = (await home().client.get<readonly BatchRow[]>('/v1/batch', { state: 'all' }))
    .filter(({ seenAt }) => seenAt === directory)
    .toReversed()
  const ran = rows.flatMap((row) =>
    row.taskRows.map(({ site, state }) => `${row.name} ${state} at ${site}`),
  )
  process.stderr.write(`${what}: ${ran.length} tasks\n${ran.map((one) => `  ${one}\n`).join('')}`)
  return new Set(rows.flatMap((row) => row.taskRows.map(({ site }) => site)))
}

t(
  "the submit directory is sent with the job, and the tasks' changes to it are copied back",
  async (ctx) => {
    need(ctx, 'bwrap')
    const here = place('plain', 'slurm')
    const { directory } = here
    mkdirSync(join(directory, 'in'))
    writeFileSync(join(directory, 'in', 'text'), 'one\n')
    writeFileSync(join(directory, 'gone'), 'x')
    writeFileSync(join(directory, 'both'), 'before')
    writeFileSync(join(directory, '.gridnodeignore'), '*.big\n')
    writeFileSync(join(directory, 'a.big'), 'stays')
    writeFileSync(
      join(directory, 'job.sh'),
      `#!/bin/sh
#SBATCH --array=1-3 -o out/%A_%a.log
test "$(pwd)" = "${directory}" || exit 9
test "$(id -u)" -ge 0 || cat a.big
cat ${directory}/in/text
echo "task $SLURM_ARRAY_TASK_ID" >result.$SLURM_ARRAY_TASK_ID
stat -c %d:%i ${directory} >place.$SLURM_ARRAY_TASK_ID
test "$SLURM_SUBMIT_DIR" = "${directory}" || exit 7
echo "$SLURM_JOB_ID" >ids.$SLURM_ARRAY_TASK_ID
echo more >>${directory}/in/log
rm -f gone
echo "$1" >both
`,
    )
    // Without the helper, the job starts immediately, and files written later are not sent.
    const alone = { ...here, env: { ...here.env, GRIDNODE_BATCH_HELPER: 'off' } }
    const said = attempt(alone, ['sbatch', 'job.sh', 'after'])
    assert.equal(
      [said.code, said.err],
      [
        0,
        `gridnode: warning: line 4: ${directory}/a.big is excluded by .gridnodeignore, so it is not sent\n`,
      ],
    )
    assert.match(said.out, /^Submitted batch job \d+\n$/)
    const id = said.out.trim().split(' ').at(-1)!
    writeFileSync(join(directory, 'both'), 'changed here')
    let state = ''
    await eventually(() => {
      state = run(here, ['sacct', '-n', '-P', '-j', id, '-o', 'JobID,State,ExitCode'])
      return !/PENDING|RUNNING|COMPLETING/.test(state)
    })
    assert.equal(state, [1, 2, 3].map((n) => `${id}_${n}|FAILED|79:0\n`).join(''))
    const text = (name: string): string => readFileSync(join(directory, name), 'utf8')
    for (const n of [1, 2, 3]) {
      const output = text(`out/${id}_${n}.log`).replace(/^gridnode: .*\n/gm, '')
      assert.equal([text(`result.${n}`), output], [`task ${n}\n`, 'one\n'])
    }
    // The conflict fails the tasks and withholds the deletion, and the log reports both.
    assert.match(text(`out/${id}_1.log`), /^gridnode: .* not deleted, .*: gone$/m)
    assert.match(text(`out/${id}_1.log`), /^gridnode: .*\/both was also changed/m)
    assert.equal(text('ids.2'), `${Number(id) + 2}\n`)
    // No task ran in the original directory.
    const { dev, ino } = statSync(directory)
    assert.ok([1, 2, 3].every((n) => text(`place.${n}`) !== `${dev}:${ino}\n`))
    assert.equal([text('in/log'), existsSync(join(directory, 'gone'))], ['more\n'.repeat(3), true])
    assert.equal([text('both'), text(`both.gridnode-${id}`)], ['changed here', 'after\n'])
    assert.equal(run(here, ['squeue', '-h', '--format', '%i %t %M']), '')
  },
)

t(
  "a job's output files are copied to the submit directory even if no command polls the job",
  async (ctx) => {
    need(ctx, 'bwrap')
    const here = place('unasked', 'slurm')
    run(here, ['sbatch', '--wrap', 'echo made >made'])
    const made = join(here.directory, 'made')
    await eventually(() => existsSync(made) && readFileSync(made, 'utf8') === 'made\n')
  },
)

t('the POSIX batch commands hold, alter and signal a job', async (ctx) => {
  need(ctx, 'bwrap')
  const here = place('posix', 'posix')
  writeFileSync(
    join(here.directory, 'gated'),
    `#!/bin/sh
#PBS -h -N gated -l select=1:ncpus=1:mem=64mb
trap 'echo usr1 >got; exit 3' USR1
echo ready
while :; do sleep 0.2; done
`,
  )
  const id = run(here, ['qsub', 'gated']).trim()
  assert.match(id, /^\d+\.a\.example$/)
  const fact = (name: string): string =>
    new RegExp(`    ${name} = (.*)`).exec(run(here, ['qstat', '-x', '-f', id]))?.[1] ?? ''
  assert.equal([fact('job_state'), fact('Hold_Types'), fact('Job_Name')], ['H', 'u', 'gated'])
  run(here, ['qalter', '-N', 'renamed', '-p', '5', id])
  assert.equal([fact('Job_Name'), fact('Priority')], ['renamed', '5'])
  assert.equal(run(here, ['qselect', '-s', 'H']), `${id}\n`)
  run(here, ['qrls', id])
  await eventually(() => fact('job_state') === 'R')
  // A signal that arrived before the trap is set would kill the script.
  const rows = await home().client.get<readonly BatchRow[]>('/v1/batch', { state: 'all' })
  const { job } = rows.find(({ seenAt }) => seenAt === here.directory)!
  await eventually(async () => (await logOf(home(), job)) === 'ready\n')
  run(here, ['qsig', '-s', 'USR1', id])
  await eventually(() => fact('job_state') === 'F')
  assert.equal(fact('Exit_status'), '3')
  assert.equal(readFileSync(join(here.directory, 'got'), 'utf8'), 'usr1\n')
  const after = run(here, ['qsub', '-W', `depend=afternotok:${id}`, '--', 'true']).trim()
  const waits = run(here, ['qsub', '-h', '--', 'sleep', '60']).trim()
  run(here, ['qdel', waits])
  await eventually(() => /Exit_status = 0/.test(run(here, ['qstat', '-x', '-f', after])))
  await eventually(() => /Exit_status = 271/.test(run(here, ['qstat', '-x', '-f', waits])))
})

t('Snakemake submits all jobs at once, with dependencies between them', async (ctx) => {
  need(ctx, 'snakemake')
  const here = place('immediate', 'slurm')
  writeFileSync(
    join(here.directory, 'Snakefile'),
    `
rule all:
    input: "sum.txt"
rule part:
    output: "part.{n}"
    shell: "echo {wildcards.n} > {output}"
rule sum:
    input: "part.1", "part.2"
    output: "sum.txt"
    shell: "cat {input} > {output}"
`,
  )
  const submit = join(here.directory, 'submit.sh')
  writeFileSync(
    submit,
    `#!/bin/sh
while [ $# -gt 1 ]; do after=$after:$1 && shift; done
exec sbatch --parsable \${after:+--dependency=afterok$after} "$1"
`,
  )
  chmodSync(submit, 0o755)
  const ran = await follow(here, [
    'snakemake',
    '--immediate-submit',
    '--notemp',
    '--jobs',
    '9',
    '--nocolor',
    '--cluster',
    './submit.sh {dependencies}',
  ])
  assert.equal(ran.code, 0, ran.err.slice(-4_000))
  const sum = join(here.directory, 'sum.txt')
  await eventually(() => existsSync(sum) && readFileSync(sum, 'utf8') === '1\n2\n')
  await sitesOf('Snakemake at once', here.directory)
})

t('all ledgers pass verification after the workflows have run', async () => {
  await verifyLedgers(federation)
  rmSync(join(folder, 'home'), { recursive: true, force: true })
  assert.ok(readdirSync(folder).length > 0)
})
