// Tests which additions of a prolog a job takes along. The prologs and the probe's script really run.

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { addedUse, jobUses } from '../../../../cli/submit/software/home-setup/added-uses.ts'
import { provide } from '../../../../cli/submit/software/home-setup/known-additions.ts'
import { additionsOf } from '../../../../cli/submit/software/home-setup/site-additions.ts'
import { additionsIn } from '../../../../node/host/facts/survey.ts'
import { parseReport, surveyScript } from '../../../../node/host/probe/script.ts'
import { parseSlurmJobStart } from '../../../../node/scheduler/native/job-start.ts'
import { readDirectives } from '../../../../protocol/scripts/directives.ts'
import { scanJob } from '../../../../protocol/scripts/shell/scan-job.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('known additions')

function probed(ctx: Context, prolog: string) {
  const cwd = ctx.tmp()
  const write = (name: string, text: string) =>
    writeFileSync(join(cwd, name), text, { mode: 0o755 })
  write('slurm.conf', '')
  write('prolog', `#!/bin/sh\n${prolog.replaceAll('/local', cwd)}\n`)
  const start = () => parseSlurmJobStart(`SLURM_CONF = ${cwd}/slurm.conf\nTaskProlog = prolog`)
  const reports = ['1', '2 SLURM_CPUS_PER_TASK=2', '2'].map((cpus, id) => {
    const job = `export SLURM_JOB_ID=${id} SLURM_CPUS_ON_NODE=${cpus}; eval "$(./prolog)"`
    const env = { PATH: '/usr/bin:/bin' }
    return parseReport(
      execFileSync('sh', ['-c', `${job}\n${surveyScript}`], { cwd, env }).toString(),
    )
  })
  const findings = { digest: start().digest!, epochMs: 0, variables: additionsIn(reports, [])! }
  const plan = (code: string, env: Record<string, string> = {}, nowEpochMs = 0): string => {
    const [script, directory] = [`#!/bin/sh\n${code}\n`, '/home/ada/job']
    const site = additionsOf(start(), findings, nowEpochMs)
    const read = readDirectives(script, {})
    const scan = scanJob({ script, args: [], directory, env })
    const lines = scan.scripts[0]!.lines.map((one) => ({ ...one, file: '' }))
    const uses = jobUses({ scan, lines, own: [] })
    const options = read.ok ? read.value.options : {}
    const job = {
      scan,
      options,
      directory,
      env,
      dialect: 'slurm',
      inheritsEnvironment: true,
    } as const
    const {
      names: provided,
      variables,
      additions,
      needsHost,
    } = provide(site.known ?? [], uses, job)
    const obstacle = addedUse(uses, site, { scan, provided, isDefined: () => false })
    if (obstacle) return `stays ${obstacle.cause!.subject}`
    const shown = [
      ...variables,
      ...(needsHost
        ? additions.map(({ name, kind, value }) => ({
            name: `host ${name}`,
            value: `${kind}:${value}`,
          }))
        : []),
    ]
    return shown.map(({ name, value }) => `${name}=${value}`).join(' ')
  }
  return { plan, write }
}

const scratch = 'mkdir /local/$SLURM_JOB_ID\necho export DISK=/local/$SLURM_JOB_ID'

t("[FACT-3] only an empty directory of the job's own is scratch", (ctx) => {
  const { plan } = probed(
    ctx,
    `${scratch}
mkdir -p /local/kept /local/full$SLURM_JOB_ID/db
echo export KEPT=/local/kept
echo export FULL=/local/full$SLURM_JOB_ID`,
  )
  assert.equal(plan('cp a $DISK; cp -r $DISK/* .'), 'host DISK=scratch:0')
  assert.match(plan('cd $DISK; cp -r . $SLURM_SUBMIT_DIR/out'), 'scratch')
  assert.equal(plan('true'), '')
  assert.equal(plan('cd $KEPT'), 'stays KEPT')
  assert.equal(plan('cd $FULL'), 'stays FULL')
  assert.equal(plan('#SBATCH -N 2\ncd $DISK'), 'stays DISK')
  assert.equal(plan('cp -r . $DISK'), 'stays DISK')
  assert.equal(plan('cp -r $SLURM_SUBMIT_DIR "$DISK"/run'), 'stays DISK')
})

t(
  "[FACT-3] thread counts follow the request, and keep the user's value if the prolog does",
  (ctx) => {
    const { plan } = probed(
      ctx,
      `if [ -z "$OMP_NUM_THREADS" ]; then
  if [ -n "$SLURM_CPUS_PER_TASK" ]; then echo export OMP_NUM_THREADS=$SLURM_CPUS_PER_TASK
  else echo export OMP_NUM_THREADS=1; fi
fi
echo export MKL_NUM_THREADS=$SLURM_CPUS_ON_NODE`,
    )
    assert.equal(plan('#SBATCH -n 2 -c 3\n./a'), 'MKL_NUM_THREADS=6 OMP_NUM_THREADS=3')
    assert.equal(plan('#SBATCH -n 4\n./a'), 'MKL_NUM_THREADS=4 OMP_NUM_THREADS=1')
    assert.equal(plan('./a', { OMP_NUM_THREADS: '7', MKL_NUM_THREADS: '7' }), 'MKL_NUM_THREADS=1')
  },
)

t('[FACT-2] a value that may differ for another job is unknown', (ctx) => {
  const { plan } = probed(
    ctx,
    `echo "export CENTER=lakeside"
echo export SYSTEM=$(basename /a/b)
if [ "$SLURM_JOB_PARTITION" = gpu ]; then
  echo export ONLY=1
  echo export KIND=gpu
else
  echo export KIND=cpu
fi`,
  )
  assert.equal(plan('echo $CENTER'), 'CENTER=lakeside')
  for (const name of ['SYSTEM', 'ONLY', 'KIND'])
    assert.equal(plan(`echo $${name}`), `stays ${name}`)
})

t(
  '[FACT-2] findings expire with the plugins, and by age if the prolog runs other programs',
  (ctx) => {
    const { plan, write } = probed(ctx, `${scratch}\nsync --version >/dev/null`)
    assert.match(plan('cd $DISK'), 'scratch')
    assert.equal(plan('cd $DISK', {}, 31 * 86_400_000), 'stays DISK')
    write('plugstack.conf', 'optional jobfs.so\n')
    assert.equal(plan('cd $DISK'), 'stays DISK')
  },
)
