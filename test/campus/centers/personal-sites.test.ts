// Tests the setup of personal sites at the two centers. This process is the laptop, and logs in
// without ssh. The host requires an account, has another distribution, and keeps job data in the home.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { duplexOf } from '../../../cli/commands/remote/connect/duplex.ts'
import type { Prompts } from '../../../cli/commands/remote/connect/prompts.ts'
import { openRemoval, openRoster } from '../../../cli/commands/remote/connect/roster.ts'
import { runSite, type SiteSession } from '../../../cli/commands/remote/connect/site-session.ts'
import { openSwitchboard } from '../../../cli/commands/remote/connect/switchboard.ts'
import { messageOf } from '../../../node/system/failure.ts'
import { assert, eventually, suite } from '../../harness.ts'
import type { User } from '../campus.ts'
import { openCenters, type Centers } from './centers.ts'

const t = suite('centers: personal sites')

let centers: Centers
let north: User
let south: User
let log = ''
let connection: ReturnType<typeof connect>

t.before(async (ctx) => {
  centers = await openCenters(ctx, {
    variant: 'unfiltered',
    systems: 'unpublished',
    own: [],
    withoutDaemons: true,
  })
  north = centers.home.user('ada')
  south = centers.host.user('ada')
  for (const site of [centers.home, centers.host])
    await site.user('root').run("sed -i 's/ GRIDNODE_DIR=.*//' /etc/profile.d/site.sh")
  ctx.after(() => connection?.stop())
})

async function ask(text: string): Promise<string> {
  log += `${text}\n`
  if (/Account to charge/.test(text)) return 'guests'
  return /Further modules/.test(text) ? 'Solver' : text.startsWith('north') ? 'y' : 'no'
}

function connect(removal?: SiteSession['removal']) {
  log = ''
  const stopping = new AbortController()
  const shared = {
    removal,
    board: openSwitchboard(),
    roster: openRoster(['north', 'south']),
    prompts: { canAsk: true, ask } as Partial<Prompts> as Prompts,
    signal: stopping.signal,
  }
  const sessions = Object.entries({ north, south }).map(async ([host, { prefix }]) => {
    const argv = [...prefix.slice(1), 'bash', '-lc', 'gridnode start --attached']
    const child = spawn(prefix[0]!, argv, { stdio: ['pipe', 'pipe', 'inherit'] })
    const exited = once(child, 'exit')
    await once(child.stdout, 'data')
    const report = (_: string, message: string): void => void (log += `${host}: ${message}\n`)
    const settings = host === 'south' ? ['staging.directory=/home/ada/bulk'] : []
    const stream = duplexOf({ readable: child.stdout, writable: child.stdin })
    await runSite({ ...shared, host, name: host, settings, report }, stream).catch(
      (error: unknown) => report('', messageOf(error)),
    )
    stream.resume().end()
    await exited
  })
  const ended = Promise.all(sessions).then(() => undefined)
  return { ended, stop: () => (stopping.abort(), ended) }
}

const shown = (pattern: RegExp) => eventually(() => (assert.match(log, pattern, log), true))
const script = (text: string): string => `#!/bin/bash\n#SBATCH -t 2 --mem 200\nset -e\n${text}\n`

t('[SETUP-4] [SETUP-5] a full cluster does not delay the setup', async () => {
  await centers.fillHome()
  connection = connect()
  await shown(/north: packing the system/)
  await shown(/north: the system is packed[^]*north: next: .* ~\/.gridnode\/bin\/sbatch/)
  await shown(/specify your project[^]*south: (\d) of \1 test jobs passed/)
  assert.match(log, /north: A job that loads modules.*\nLicenses/)
  assert.match(north.read('.gridnode/gridnode.toml'), /^licensed_modules = \["Solver",.*"vasp"/m)
  assert.match(south.read('.gridnode/gridnode.toml'), /^export_software = \[\]/m)
  await shown(/north: the test jobs are queued/)
  assert.match(await north.run('realpath .gridnode/system-layer'), /^\/scratch\//)
})

t("[ROOT-3] a job with a module runs at a host whose job files are in the job's home", async () => {
  north.write('res/in.json', '{"a": 7}')
  north.write(
    'proj/job.sh',
    script(`module load jq; cd $HOME/proj; source ~/.bashrc
    echo $GRIDNODE_SITE $(jq .a ~/res/in.json) $(test -e $GRIDNODE_VIEW_OF || echo covered) >~/res/1
    srun -o ~/res/2 echo step; srun -o ~/res/3.%t echo task; srun -o 4 echo relative`),
  )
  north.write('.bashrc', ':\n')
  const job = await north.run('~/.gridnode/bin/sbatch --parsable job.sh', { cwd: 'proj' })
  await eventually(async () => {
    assert.ok(
      north.exists('res/3.0') && north.exists('proj/4'),
      await north.run(`gridnode status ${job}`),
    )
    return true
  })
  assert.equal(
    await north.run('cat res/[123]* proj/4 | xargs'),
    'south 7 covered step task relative\n',
  )
})

t('[ROOT-3] such a job also finds its read-only inputs', async () => {
  north.write('linked/table', 'rows\n'.repeat(2 ** 18))
  north.write(
    'linked/job.sh',
    script('source ~/.bashrc; head -n1 table ~/res/in.json; readlink table'),
  )
  const out = await north.run(
    'gridnode logs $(gridnode submit -qw --sites south --in table,readonly job.sh)',
    {
      cwd: 'linked',
    },
  )
  assert.match(out, /rows[^]*\/.gridnode\/inputs\//)
})

t('[SETUP-7] results return after the laptop was off and the home was full', async () => {
  north.write('slow/job.sh', script('sleep 20; echo $GRIDNODE_SITE >>result'))
  await north.run('~/.gridnode/bin/sbatch -M south job.sh', { cwd: 'slow' })
  await eventually(() => south.run('squeue -h -u ada -t R'))
  await connection.stop()
  assert.match(
    (await north.attempt('gridnode status')).err,
    "'gridnode sites connect' on your laptop",
  )
  await connect(openRemoval(['north', 'south'], false)).ended
  assert.match(log, /north: nothing was removed.*unfinished jobs/)
  assert.match(log, /south: nothing was removed.*from north/)
  await centers.home.user('root').run('mount -o remount,size=100m /home/ada')
  await north.attempt('cat /dev/zero >filler')
  connection = connect()
  await shown(/north: warning: .*quota is full; delete/)
  await north.run('rm filler')
  // As with `>>`, the file exists before it has content.
  assert.equal(await eventually(() => north.read('slow/result')), 'south\n')
})

t("[SETUP-6] a forced removal cancels the tasks, and leaves only the user's files", async () => {
  await north.run("~/.gridnode/bin/sbatch -M south -t 9 --wrap 'sleep 500'", { cwd: 'slow' })
  await eventually(() => south.run('squeue -h -u ada -t R'))
  await connection.stop()
  south.write('bulk/spool/mine', '')
  await connect(openRemoval(['north', 'south'], true)).ended
  assert.equal(
    await south.run('squeue -h -u ada -t R,PD; find bulk | xargs'),
    'bulk bulk/spool bulk/spool/mine\n',
  )
  assert.equal(await north.run('squeue -h -u ada'), '')
  for (const user of [north, south])
    assert.equal(await user.run("find ~ $SCRATCH -name '*gridnode*'"), '', log)
})
