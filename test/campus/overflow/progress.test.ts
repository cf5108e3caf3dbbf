// Tests that `status` and Slurm's comment show the long transfers of a forwarded job.
// group: overflow-to-slurm

import { assert, eventually, type Context } from '../../harness.ts'
import { slurmGroup as group } from './groups.ts'
import { jobShows } from './queue-view.ts'
import { configure } from './shared-campus.ts'

const t = group.suite('campus: progress of transfers')

const run = async (command: string) => (await group.home().user('ada').run(command)).trim()
const throttle = (ctx: Context) => configure(ctx, group.home(), 'network.bandwidth', '"1MiB"')
const comment = (id: string) => run(`squeue -h -t all -j ${id} -o %k`)
const submit = (prepare: string, script: string) =>
  run(`cd $(mktemp -d ~/XXX); ${prepare}
    sbatch --parsable -p grid -t 9 --mem 500M --comment own --wrap '${script}'`)

async function shows(id: string, phase: string): Promise<void> {
  const text = `${phase}: [\\w. ]+ of [\\d.]+ .iB, \\w+ left`
  await jobShows(group.home(), id, new RegExp(`^own; gridnode: transfer: ${text}$`), ['Comment'])
  assert.match(await run(`gridnode status ${id}`), new RegExp(`transfer +${text}`))
}

t.alone(
  '[PROGRESS-3] a job that starts at its home during a transfer has its own comment',
  async (ctx) => {
    await throttle(ctx)
    const id = await submit('head -c 100M /dev/urandom >in.bin', 'wc -c in.bin; sleep 500')
    await shows(id, 'sending files to south.example')
    // Without slurmdbd, slurmctld refuses this change at random.
    await eventually(() => run(`scontrol update job ${id} Partition=main && echo moved`))
    await jobShows(group.home(), id, /^own$/, ['Comment'])
    await run(`scancel ${id}`)
  },
)

t.alone('[PROGRESS-1] the return of results is shown until it ends', async (ctx) => {
  const lift = await throttle(ctx)
  const id = await submit(':', 'head -c 100M /dev/urandom >out.bin')
  await shows(id, 'copying results from south.example')
  await lift()
  await jobShows(group.home(), id, /^COMPLETED/)
  assert.match(await comment(id), /^own; gridnode: ran at south.example/)
  assert.ok(!(await run(`gridnode status ${id}`)).includes('transfer '))
})

t.alone('[PROGRESS-2] the agent reports how far it has read the inputs', async () => {
  const id = await submit('truncate -s 3G in.bin', 'wc -c in.bin')
  // The agent runs a tenth of the time, as on a slow file system.
  const brake = `while [ ! -e seen ]; do agent=$(cat /run/gridnode-overflow/users/$UID/agent)
    kill -STOP $agent; sleep 0.9; kill -CONT $agent; sleep 0.1; done`
  await Promise.all([
    run(brake),
    shows(id, 'reading files').then(() => run(`scancel ${id}; touch seen`)),
  ])
})
