// Tests that arrays and jobs with dependents leave a full PBS or LSF home. It runs with the fake
// commands (departures.test.ts) and with the real ones (test/outside/native-home.ts).

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { currentUser } from '../../fakes/batch-commands/machine.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { follow, place } from '../batch-place.ts'
import { jobOf, openFederation } from '../federation.ts'
import { program } from '../site.ts'

export interface HomeCluster {
  readonly bin: string
  readonly env: Readonly<Record<string, string>>
  /** A full cluster starts no job. */
  setFull(isFull: boolean): Promise<void>
}

const syntax = {
  pbs: {
    command: 'qsub',
    hold: '-h',
    release: 'qrls',
    queue: 'qselect',
    after: (id: string) => `-W depend=afterok:${id}`,
    array: (range: string) => `-J ${range}`,
    whole: '[]',
    memory: '-l select=1:ncpus=1:mem=100mb',
  },
  lsf: {
    command: 'bsub -o /dev/null',
    hold: '-H',
    release: 'bresume',
    queue: 'bjobs -UF 2>&1 | sed -n /Status/p',
    after: (id: string) => `-w 'done(${id})'`,
    array: (range: string) => `-J 'a[${range}]'`,
    whole: '',
    memory: "-R 'rusage[mem=100]'",
  },
}

async function openUser(ctx: Context, scheduler: 'pbs' | 'lsf', cluster: HomeCluster) {
  const { bin } = cluster
  const variables = Object.entries(cluster.env).map(([name, value]) => `${name} = "${value}"`)
  const set = {
    'scheduler.bin': JSON.stringify(bin),
    'scheduler.environment': `{ ${variables.join()} }`,
    'accounts.in_place': 'true',
  }
  const other = { name: 'other.example', cores: 4, set: { 'scheduler.sandbox': '"bubblewrap"' } }
  const federation = await openFederation(ctx, {
    sites: [other, { name: 'home.example', scheduler, set }],
    isRemote: false,
  })
  const site = federation.site('home.example')
  const flavour = scheduler === 'pbs' ? 'posix' : 'lsf'
  const { directory, env: base } = place(ctx.tmp(), 'work', { node: site.directory, flavour })
  const env = {
    ...base,
    ...cluster.env,
    PATH: base['PATH']!.replace(':', `:${bin}:`),
    GRIDNODE_USER: currentUser(),
    GRIDNODE_BATCH_OPTIONS: '--budget=5000 --walltime=2m',
  }
  let notices = ''
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await follow({ directory, env }, ['sh', '-c', line])
    assert.equal(code, 0, `${line}: ${err}`)
    notices += err
    return out
  }
  const submitter =
    (prefix: string) =>
    async (script: string, options = '') => {
      const cd = scheduler === 'pbs' ? 'cd $PBS_O_WORKDIR; ' : ''
      return /\d+/.exec(
        await run(`echo '${cd}${script}' | ${prefix}${syntax[scheduler].command} ${options}`),
      )![0]
    }
  const until = (id: string, holds: (detail: JobDetail) => unknown) =>
    eventually(async () => {
      const detail = await jobOf(site, id)
      assert.ok(holds(detail), JSON.stringify([detail.native, detail.taskRows]))
      return detail
    })
  const plain = (line: string) => run(`${bin}/${line}`)
  return {
    ...cluster,
    run,
    plain,
    until,
    notices: () => notices,
    gridnode: (words: string) => run(`${program} ${words} --dir ${site.directory}`),
    submit: submitter(''),
    submitPlain: submitter(`${bin}/`),
    ended: (id: string) => until(id, ({ endedEpochMs }) => endedEpochMs),
    /** Waits until the job has ended at the other site, and fails as soon as it has a reason to stay. */
    async left(id: string) {
      const { native, sites, taskRows } = await until(
        id,
        (detail) => detail.endedEpochMs ?? detail.native?.staysBecause,
      )
      assert.equal(
        [native?.staysBecause, sites],
        [undefined, ['other.example']],
        JSON.stringify(taskRows),
      )
    },
    has: (name: string) => existsSync(join(directory, name)),
    read: (name: string) => readFileSync(join(directory, name), 'utf8'),
    /** Lets the home run what is left, and waits until no job or placeholder remains. */
    async drain() {
      await cluster.setFull(false)
      await eventually(async () => (assert.equal(await plain(syntax[scheduler].queue), ''), true))
    },
  }
}

export function departureSuite(
  scheduler: 'pbs' | 'lsf',
  open: (ctx: Context) => Promise<HomeCluster>,
) {
  const t = suite(`jobs that leave a home with ${scheduler}`)
  const own = syntax[scheduler]
  const index = scheduler === 'pbs' ? '$PBS_ARRAY_INDEX' : '$LSB_JOBINDEX'
  let user: Awaited<ReturnType<typeof openUser>>
  t.before(async (ctx) => void (user = await openUser(ctx, scheduler, await open(ctx))))
  t.before.each(() => user.setFull(true))

  t('[NATIVE-10] a chain leaves, and the plain dependents follow, also a late one', async () => {
    const parent = await user.submit('echo a >a', own.hold)
    const child = await user.submit('cat a a >b', own.after(parent))
    await user.submitPlain('cat b >>c', own.after(child))
    await user.plain(`${own.release} ${parent}`)
    for (const id of [parent, child]) await user.left(id)
    await user.drain()
    await user.submitPlain('cat a >>c', own.after(parent))
    await user.drain()
    assert.equal(user.read('c'), 'a\na\na\n')
  })

  t('[NATIVE-4] [NATIVE-16] an array with a limit leaves, and its dependent follows', async () => {
    const array = scheduler === 'pbs' ? own.array('1-4%3') : "-J 'a[1-4]%3'"
    const id = await user.submit(`echo ${index} >>part.${index}`, `${array} ${own.hold}`)
    await user.submitPlain('cat part.* >parts', own.after(id + own.whole))
    await user.plain(`${own.release} '${id}${own.whole || '[1-4]'}'`)
    await user.left(id)
    await user.drain()
    assert.equal(user.read('parts'), '1\n2\n3\n4\n')
  })

  t('[NATIVE-6] [NATIVE-16] the home runs only the task that has returned', async () => {
    const script = `echo ${index}$GRIDNODE_SITE >>run.${index}; [ ${index}$GRIDNODE_SITE != 2other.example ]`
    const id = await user.submit(script, own.array('1-2'))
    // The scheduler's reason soon replaces the detail that names the other site.
    await user.until(id, ({ keptRuns, native }) => keptRuns && native?.away === '1')
    await user.drain()
    assert.equal(
      [(await user.ended(id)).state, user.read('run.1'), user.read('run.2')],
      ['done', '1other.example\n', '2\n'],
    )
  })

  t(
    '[NATIVE-6] a job that is killed elsewhere for memory gets the result of its home',
    async () => {
      const script = 'head -c 200M /dev/zero | tail | { sleep ${GRIDNODE_SITE:+6}0; wc -c; } >size'
      const id = await user.submit(script, own.memory)
      const { native } = await user.until(id, (detail) => detail.native?.staysBecause)
      assert.match(native!.staysBecause!, /other.example.*memory/)
      await user.drain()
      assert.equal([(await user.ended(id)).state, user.read('size')], ['done', '209715200\n'])
    },
  )

  t(
    '[NATIVE-7] output goes into a directory, and an unwritable file keeps no placeholder',
    async () => {
      await user.run('mkdir logs')
      const id = await user.submit('echo text', '-o logs/')
      await user.left(id)
      // The daemon knows of the end before the copy-back, which the placeholder outlasts.
      await user.drain()
      await user.setFull(true)
      assert.equal(
        await user.run(`cat logs/${id}.${scheduler === 'pbs' ? '*.OU' : 'out'}`),
        'text\n',
      )
      const blocked = await user.submit('echo lost', `-o $PWD/taken ${own.hold}`)
      await user.run('mkdir taken')
      await user.plain(`${own.release} ${blocked}`)
      const { native } = await user.until(blocked, (detail) => detail.native?.staysBecause)
      assert.match(native!.staysBecause!, 'EISDIR')
      await user.run('rmdir taken')
      await user.drain()
    },
  )
  return { t, own, user: () => user }
}
