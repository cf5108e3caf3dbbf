// Tests qsub and bsub at homes with the fake commands of PBS, Torque and LSF: jobs go straight to
// the scheduler, the daemon follows them, and they leave for an embedded site when that is safe.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { currentUser, FakeMachine } from '../../fakes/batch-commands/machine.ts'
import { startService } from '../../fakes/batch-commands/service.ts'
import { lsf } from '../../fakes/lsf-commands/lsf.ts'
import { openPbs } from '../../fakes/pbs-commands/openpbs.ts'
import { torque } from '../../fakes/pbs-commands/torque.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { follow, place } from '../batch-place.ts'
import { jobOf, openFederation, type Federation } from '../federation.ts'
import { program } from '../site.ts'

const qsub = {
  command: 'qsub',
  hold: '-h',
  after: (id: string) => `-W depend=afterok:${id}`,
  quietly: 'qsub -z',
  directory: '$PBS_O_WORKDIR',
}
const schedulers = [
  {
    ...qsub,
    scheduler: 'pbs',
    flavour: 'posix',
    fake: (machine: FakeMachine) => openPbs(machine, { history: true, operator: false }),
    array: '-J 1-3',
    index: '$PBS_ARRAY_INDEX',
    printed: '1.pbs-server\n',
  },
  {
    ...qsub,
    scheduler: 'torque',
    flavour: 'torque',
    fake: (machine: FakeMachine) => torque(machine, { operator: false }),
    array: '-t 1-3',
    index: '$PBS_ARRAYID',
    printed: '1.pbs-server\n',
  },
  {
    scheduler: 'lsf',
    flavour: 'lsf',
    fake: lsf,
    command: 'bsub',
    hold: '-H',
    after: (id: string) => `-w 'done(${id})'`,
    quietly: 'BSUB_QUIET=1 bsub',
    directory: '.',
    array: "-J 'a[1-3]'",
    index: '$LSB_JOBINDEX',
    printed: 'Job <1> is submitted to default queue <work>.\n',
  },
] as const

const t = suite('jobs in the PBS, Torque or LSF of their home')
const clusters = new Map<string, { readonly machine: FakeMachine; readonly bin: string }>()
let federation: Federation

t.before(async (ctx) => {
  for (const { scheduler, fake } of schedulers) {
    const directory = ctx.tmp()
    const machine = new FakeMachine({ directory })
    ctx.after(() => machine.close())
    const service = await startService(directory, fake(machine))
    ctx.after(() => service.close())
    clusters.set(scheduler, { machine, bin: service.binDirectory })
  }
  const homes = schedulers.map(({ scheduler }) => ({
    name: `${scheduler}.example`,
    scheduler,
    set: {
      'scheduler.bin': JSON.stringify(clusters.get(scheduler)!.bin),
      'accounts.in_place': 'true',
      // A job of another dialect is translated only if the daemon's tasks have another account.
      'accounts.map': '["* * * = none"]',
    },
  }))
  federation = await openFederation(ctx, {
    sites: [{ name: 'other.example', set: { 'scheduler.sandbox': '"bubblewrap"' } }, ...homes],
    isRemote: false,
  })
})

const hasEnded = ({ endedEpochMs }: JobDetail) => endedEpochMs !== undefined

for (const own of schedulers) {
  const { scheduler, command } = own

  function userAt(folder: string, flavour: string) {
    const { machine, bin } = clusters.get(scheduler)!
    const site = federation.site(`${scheduler}.example`)
    const { directory, env } = place(folder, 'home', { node: site.directory, flavour })
    const variables = {
      ...env,
      PATH: env['PATH']!.replace(':', `:${bin}:`),
      GRIDNODE_USER: currentUser(),
      GRIDNODE_BATCH_OPTIONS: `--budget=5000 --walltime=5m --sites=${site.name},other.example`,
    }
    const run = async (line: string): Promise<string> => {
      const ran = await follow({ directory, env: variables }, ['sh', '-c', line])
      assert.equal([ran.code, ran.err], [0, ''])
      return ran.out
    }
    const piped = (script: string): string => `echo 'cd ${own.directory}; ${script}' |`
    return {
      machine,
      run,
      piped,
      submit: async (script: string, options = '') =>
        /\d+/.exec(await run(`${piped(script)} ${command} ${options}`))![0],
      gridnode: (words: string) => run(`${program} ${words} --dir ${site.directory}`),
      read: (name: string) => readFileSync(join(directory, name), 'utf8'),
      until: (id: string, holds: (detail: JobDetail) => unknown) =>
        eventually(async () => {
          const detail = await jobOf(site, id)
          return holds(detail) && detail
        }) as Promise<JobDetail>,
    }
  }
  let user: ReturnType<typeof userAt>
  t.before((ctx) => void (user = userAt(ctx.tmp(), own.flavour)))

  t(`[NATIVE-1] [NATIVE-3] ${scheduler}: jobs run in place, and the daemon follows`, async () => {
    const { run, piped, submit, until } = user
    assert.equal(await run(`${piped('echo 1 >one; exit 3')} ${command}`), own.printed)
    const { state, taskRows, native } = await until('1', hasEnded)
    assert.equal([state, native?.id, user.read('one')], ['failed', '1', '1\n'])
    assert.equal([taskRows[0]?.exitCode, taskRows[0]?.inPlace], [3, true])

    assert.equal(await run(`${piped('true')} ${own.quietly}`), '')
    assert.equal((await until('2', hasEnded)).state, 'done')

    const array = await submit(
      `case ${own.index} in 2) exit 5;; 3) sleep 500;; esac`,
      `${own.array} ${own.hold}`,
    )
    await until(array, ({ tasksHeld }) => tasksHeld === 3)
    await user.gridnode(`job release ${array}`)
    await until(array, ({ tasks }) => tasks.running === 1 && tasks.done + tasks.failed === 2)
    await user.gridnode(`cancel ${array}`)
    assert.equal(
      (await until(array, hasEnded)).taskRows.map((row) => `${row.task} ${row.state}`),
      ['1 done', '2 failed', '3 cancelled'],
    )
  })

  t(`[NATIVE-11] ${scheduler}: a Grid Engine script runs in place`, async (ctx) => {
    const { run, until, read } = userAt(ctx.tmp(), 'grid_engine')
    const [array, task] = scheduler === 'torque' ? ['', 'undefined'] : ['-t 3-7:4', '7']
    const script = 'echo $JOB_ID $SGE_TASK_ID $NSLOTS'
    const printed = await run(`echo '${script}' | qsub -terse -cwd -o 'out.$TASK_ID' ${array}`)
    const id = String(Number.parseInt(printed))
    const { state, native } = await until(id, hasEnded)
    assert.equal([state, native?.id, native?.isTranslated], ['done', id, true])
    assert.equal(read(`out.${task}`), `${id} ${task} 1\n`)
  })

  t(`[NATIVE-11] ${scheduler}: Slurm jobs keep their nodes and indices`, async (ctx) => {
    const { machine, run, until, read } = userAt(ctx.tmp(), 'slurm')
    const sbatch = async (words: string) => (await run(`sbatch --parsable ${words}`)).trim()
    const wide = await sbatch('-N 2 --wrap true')
    // The fake LSF puts all slots on one node.
    const { nodes, coresPerNode } = machine.jobs.get(Number(wide))!
    assert.equal([(await until(wide, hasEnded)).state, nodes * coresPerNode], ['done', 2])
    if (scheduler === 'torque') return
    const script = 'echo $SLURM_ARRAY_TASK_ID $SLURM_JOB_ID; [ $SLURM_ARRAY_TASK_ID != 0 ]'
    const id = await sbatch(`-H -a 0-1,5,9 --wrap '${script}'`)
    await run(`scancel ${id}_5 && scontrol release ${id}`)
    const { native, taskRows, firstTaskNumber } = await until(id, hasEnded)
    assert.equal(
      [native?.isByPosition, ...taskRows.map(({ task, state }) => `${task} ${state}`)],
      [true, '0 failed', '1 done', '5 cancelled', '9 done'],
    )
    assert.equal(read(`slurm-${id}_9.out`), `9 ${firstTaskNumber! + 3}\n`)
  })

  if (scheduler !== 'torque') continue
  t(`[NATIVE-10] ${scheduler}: only a job without dependents leaves`, async () => {
    const { machine, submit, until } = user
    machine.mayStart = () => false
    const parent = await submit('echo a >a', own.hold)
    const child = await submit('cat a a >b', own.after(parent))
    await user.gridnode(`job release ${parent}`)
    const leaves = await submit('echo $GRIDNODE_SITE >site')
    assert.equal((await until(leaves, hasEnded)).sites, ['other.example'])
    await eventually(() => machine.jobs.get(Number(leaves))!.tasks[0]!.ending === 'deleted')
    assert.equal(user.read('site'), 'other.example\n')
    const kept = await until(parent, ({ native }) => native?.staysBecause)
    assert.match(kept.native!.staysBecause!, `job ${child} depends on it`)

    const later = await submit('cat site >later', own.after(leaves))
    machine.mayStart = () => true
    machine.schedule()
    assert.equal([(await until(child, hasEnded)).state, user.read('b')], ['done', 'a\na\n'])
    const { state, native } = await until(later, hasEnded)
    assert.equal([state, native], ['done', undefined])
  })
}
