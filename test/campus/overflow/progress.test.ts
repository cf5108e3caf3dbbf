// Tests that `status` and Slurm's comment show the long transfers of a forwarded job.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type CampusSite } from '../campus.ts'
import { setUpOverflow } from './overflow-site.ts'
import { homeFrom } from './slurm-host.ts'

let home: CampusSite
const t = suite('campus: progress of transfers')
t.before(async (ctx) => {
  home = (await openCampus(ctx, { sites: { north: homeFrom(7_001), south: {} } })).site('north')
  await setUpOverflow(home)
  await configure('/^\\[network\\]/a bandwidth = "1MiB"')
})

const run = async (command: string) => (await home.user('ada').run(command)).trim()
const configure = (edit: string) =>
  home.user('gridnode').run(`sed -i '${edit}' /srv/gridnode/gridnode.toml && gridnode admin reload`)
const comment = (id: string) => run(`squeue -h -t all -j ${id} -o %k`)
const submit = (prepare: string, script: string) =>
  run(`cd $(mktemp -d ~/XXX); ${prepare}
    sbatch --parsable -p grid -t 9 --mem 500M --comment own --wrap '${script}'`)

async function shows(id: string, phase: string): Promise<void> {
  const text = `${phase}: [\\w. ]+ of [\\d.]+ .iB, \\w+ left`
  await eventually(async () => {
    assert.match(await comment(id), new RegExp(`^own; gridnode: transfer: ${text}$`))
    return true
  })
  assert.match(await run(`gridnode status ${id}`), new RegExp(`transfer +${text}`))
}

t('[PROGRESS-2] the agent reports how far it has read the inputs', async () => {
  const id = await submit('truncate -s 3G in.bin', 'wc -c in.bin')
  // The agent runs a tenth of the time, as on a slow file system.
  const brake = `while [ ! -e seen ]; do agent=$(cat /run/gridnode-overflow/users/$UID/agent)
    kill -STOP $agent; sleep 0.9; kill -CONT $agent; sleep 0.1; done`
  await Promise.all([
    run(brake),
    shows(id, 'reading files').then(() => run(`scancel ${id}; touch seen`)),
  ])
})

t('[PROGRESS-3] a job that starts at its home during a transfer has its own comment', async () => {
  const id = await submit('head -c 100M /dev/urandom >in.bin', 'wc -c in.bin; sleep 500')
  await shows(id, 'sending files to south.example')
  // Without slurmdbd, slurmctld refuses this change at random.
  await eventually(() => run(`scontrol update job ${id} Partition=main && echo moved`))
  await eventually(async () => (await comment(id)) === 'own')
  await run(`scancel ${id}`)
})

t('[PROGRESS-1] the return of results is shown until it ends', async () => {
  const id = await submit(':', 'head -c 100M /dev/urandom >out.bin')
  await shows(id, 'copying results from south.example')
  await configure('/^bandwidth/d')
  await eventually(async () => (await run(`squeue -h -j ${id}`)) === '')
  assert.match(await comment(id), /^own; gridnode: ran at south.example/)
  assert.ok(!(await run(`gridnode status ${id}`)).includes('transfer '))
})
